//! `shoal recover --keep-history`: lets a directory start again that was refused as a copy.

use serde::Serialize;
use shoal_mesh::host::data_dir::DataDir;
use shoal_mesh::host::{DiskOptions, memory_bytes, open_disk, open_store};
use shoal_runtime::HistoryVerdict;

use super::{RecoverArgs, confirm};
use crate::failure::Failure;
use crate::home::Home;
use crate::interrupt::say;
use crate::stdout;
use crate::terminal::printable;

const LOST: &str = "every write that the other history has acknowledged since the copy was made";

#[derive(Serialize)]
struct Report {
    peer: String,
    /// Whether the directory was refused before this command.
    refused: bool,
    /// The member that knows the other history, if that was recorded.
    witness: Option<String>,
    lost: Option<&'static str>,
    changed: bool,
}

pub(super) fn run(args: &RecoverArgs) -> Result<(), Failure> {
    let home = Home::locate(args.target.dir.as_deref())?;
    let dir = home.dir().display();
    if !home.has_identity() {
        return Err(Failure::request(format!("no peer has run in '{dir}'"), "name the refused directory with --dir"));
    }
    if home.running_peer().is_some() {
        let hint = "name the directory of the refused peer with --dir";
        return Err(Failure::request(format!("the peer in '{dir}' runs, so it is not refused"), hint));
    }
    let disk = open_disk(home.dir(), DiskOptions::default())?;
    let peer = shoal_net::peer_id(&DataDir(home.dir()).identity()?);
    let store = open_store(disk, peer, memory_bytes())?;
    let verdict = HistoryVerdict::read(&*store, peer)?;
    let outcome = match &verdict {
        None => format!("'{dir}' is not refused, so nothing was changed"),
        Some(verdict) if args.dry_run => costs(&home, verdict),
        Some(verdict) => {
            say(printable(&costs(&home, verdict)));
            if !args.yes {
                confirm("Type 'yes' to keep the history of this directory: ")?;
            }
            HistoryVerdict::lift(&*store)?;
            store.register_checkpoint()?;
            format!("this history is kept; start the peer with: shoal up -d{}", home.dir_option())
        }
    };
    if !args.json {
        return stdout::line(printable(&outcome));
    }
    let refused = verdict.is_some();
    stdout::json(&Report {
        peer: peer.to_string(),
        refused,
        witness: verdict.and_then(|verdict| verdict.witness),
        lost: refused.then_some(LOST),
        changed: refused && !args.dry_run,
    })
}

fn costs(home: &Home, verdict: &HistoryVerdict) -> String {
    format!(
        "kept:      the history in '{}'\n\
         given up:  the history of {}, which has seen another state of this peer\n\
         lost:      {LOST}\n\
         Stop all peers of the other history first, or this one is refused again. Their directories are not changed.\n\
         If only this peer was copied or rolled back, delete its file 'identity' instead: that loses nothing.",
        home.dir().display(),
        verdict.witness.as_deref().unwrap_or("the member that refused it"),
    )
}

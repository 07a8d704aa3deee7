//! `shoal recover --keep-history`: lets a directory start again that was refused as a copy, or given up by one.

use serde::Serialize;
use shoal_mesh::host::data_dir::DataDir;
use shoal_mesh::host::{DiskOptions, memory_bytes, open_disk, open_store};
use shoal_runtime::{HistoryVerdict, excluding_recovery, forget_recovery};
use shoal_types::RecoveryRecord;

use super::{RecoverArgs, confirm};
use crate::failure::Failure;
use crate::home::Home;
use crate::interrupt::say;
use crate::stdout;
use crate::terminal::printable;

const LOST: &str = "every write that the other history has acknowledged since the two have parted";

#[derive(Serialize)]
struct Report {
    peer: String,
    /// Whether the directory was refused before this command.
    refused: bool,
    /// The member that knows the other history, if that was recorded.
    witness: Option<String>,
    /// The survivors of a recovery that has gone on without this peer.
    survivors: Vec<String>,
    lost: Option<&'static str>,
    changed: bool,
}

pub(super) fn run(args: &RecoverArgs) -> Result<(), Failure> {
    let home = Home::locate(args.target.dir.as_deref())?;
    let dir = home.dir().display();
    if !home.has_identity() {
        return Err(Failure::request(format!("no peer has run in '{dir}'"), "name the refused directory with --dir"));
    }
    if home.running_peer().is_some() || home.library_peer().is_some_and(|peer| peer.is_running) {
        let hint =
            "name the directory of the refused peer with --dir; if a recovery has frozen this one, stop it first";
        return Err(Failure::request(format!("the peer in '{dir}' runs, so it is not refused"), hint));
    }
    let disk = open_disk(home.dir(), DiskOptions::default())?;
    let peer = shoal_net::peer_id(&DataDir(home.dir()).identity()?);
    let store = open_store(disk, peer, memory_bytes())?;
    let verdict = HistoryVerdict::read(&*store, peer)?;
    let recovery = excluding_recovery(&*store, peer)?;
    let warning = match &recovery {
        Some(record) => Some(costs_after_recovery(&home, record)),
        None => verdict.as_ref().map(|verdict| costs(&home, verdict)),
    };
    let refused = warning.is_some();
    let outcome = match warning {
        None => format!("'{dir}' is not refused, so nothing was changed"),
        Some(warning) if args.dry_run => warning,
        Some(warning) => {
            say(printable(&warning));
            if !args.yes {
                confirm("Type 'yes' to keep the history of this directory: ")?;
            }
            HistoryVerdict::lift(&*store)?;
            forget_recovery(&*store, peer)?;
            store.register_checkpoint()?;
            match home.library_peer() {
                Some(_) => "this history is kept; start the Rust program again".to_owned(),
                None => format!("this history is kept; start the peer with: shoal up -d{}", home.dir_option()),
            }
        }
    };
    if !args.json {
        return stdout::line(printable(&outcome));
    }
    stdout::json(&Report {
        peer: peer.to_string(),
        refused,
        witness: verdict.and_then(|verdict| verdict.witness),
        survivors: recovery.as_ref().map(survivors).unwrap_or_default(),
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

fn costs_after_recovery(home: &Home, record: &RecoveryRecord) -> String {
    format!(
        "kept:      the history in '{}'\n\
         given up:  the history in which 'shoal recover' has left only {}\n\
         lost:      {LOST}\n\
         Stop all peers of the other history first, or this one is given up again. Their directories are not changed.\n\
         To keep the recovered mesh instead, move this directory away, and join with an empty one: shoal up --invite",
        home.dir().display(),
        survivors(record).join(", "),
    )
}

fn survivors(record: &RecoveryRecord) -> Vec<String> {
    record.layout.members.iter().map(|member| member.name.clone()).collect()
}

mod keep_history;

use std::io::IsTerminal;

use clap::Args;
use shoal_gateway::Client;
use shoal_gateway::view::{RecoveryMemberView, RecoveryProgressView, RecoveryView};

use crate::failure::Failure;
use crate::interrupt::say;
use crate::target::Target;
use crate::terminal::printable;
use crate::{stdout, transfer, units};

/// Damaged objects that are named in the text.
const SHOWN_MAX: usize = 10;

/// Let the survivors go on after too many members are lost for good.
///
/// A mesh without its quorum waits for the missing members. If they can be started again, do that:
/// it loses nothing. This command gives them up for ever. It says what may be lost, and asks before
/// it changes anything. Start all survivors first, and run it on one of them or on a guest. If it is
/// interrupted, run it again.
#[derive(Debug, Args)]
#[command(
    after_help = "A member that was given up stops when it meets a survivor. It rejoins with an empty data directory.

Examples:
  shoal recover --dry-run                     what would be lost
  shoal recover                               asks, then gives up all members that are gone
  shoal recover --lost peer-2 peer-3 --yes    only if exactly these are gone
  shoal recover --keep-history --dir DIR      this directory was refused as a copy, and is the original"
)]
pub struct RecoverArgs {
    /// The lost members, by name or by the beginning of an id; by default all that are gone.
    #[arg(long, value_name = "MEMBER", num_args = 1..)]
    lost: Vec<String>,

    /// Let a stopped peer start again that was refused as a copy or a rollback, or that a copy of the mesh has given
    /// up. This picks the history in its data directory, and gives up what the other history has written.
    #[arg(long, conflicts_with_all = ["lost", "peer"])]
    keep_history: bool,

    /// Say what may be lost, and change nothing.
    #[arg(long)]
    dry_run: bool,

    /// Do not ask.
    #[arg(long, short, conflicts_with = "dry_run")]
    yes: bool,

    /// As one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl RecoverArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        if self.keep_history {
            return keep_history::run(&self);
        }
        let client = self.target.client_of_peer()?;
        let preview = watch(&client, &self.lost, false).await?;
        match (self.json, self.dry_run) {
            (true, true) => return stdout::json(&preview),
            (false, true) => return stdout::line(costs(&preview)),
            (_, false) => say(printable(&costs(&preview))),
        }
        if !self.yes {
            confirm("This cannot be undone. Type 'yes' to give them up: ")?;
        }
        // By id, so that nobody is given up who has gone since the question.
        let lost: Vec<String> = preview.lost.into_iter().map(|member| member.id).collect();
        let report = watch(&client, &lost, true).await?;
        if self.json {
            return stdout::json(&report);
        }
        stdout::line(format_args!(
            "recovered: the mesh goes on with {}; follow the repair of its copies with: shoal health",
            names(&report.survivors)
        ))
    }
}

async fn watch(client: &Client, lost: &[String], confirm: bool) -> Result<RecoveryView, Failure> {
    let work = client.recover(lost, confirm).await?;
    let (bar, done) = (transfer::status_line(), if confirm { "recovered" } else { "looked at" });
    let show =
        |so_far: &RecoveryProgressView| bar.set_message(format!("{} objects {done}", units::count(so_far.objects)));
    let report = work.report(show).await;
    bar.finish_and_clear();
    Ok(report?)
}

fn confirm(question: &str) -> Result<(), Failure> {
    if !std::io::stdin().is_terminal() {
        return Err(Failure::usage("nothing was changed: there is no terminal to ask at", "confirm with --yes"));
    }
    eprint!("{question}");
    let mut answer = String::new();
    match std::io::stdin().read_line(&mut answer) {
        Ok(_) if answer.trim().eq_ignore_ascii_case("yes") => Ok(()),
        _ => Err(Failure::request("not confirmed: nothing was changed", "")),
    }
}

fn costs(view: &RecoveryView) -> String {
    let mut lines = vec![
        format!("given up:   {}", names(&view.lost)),
        format!("survivors:  {}", names(&view.survivors)),
        format!("names that no survivor keeps:                 {}", share(view.names_lost_share)),
        format!("names that may fall back to an older version: {}", share(view.names_outdated_share)),
        format!(
            "objects with chunks that no survivor holds:   {} of {}",
            units::count(view.damaged),
            units::count(view.objects)
        ),
    ];
    let shown = view.damaged_names.len().min(SHOWN_MAX);
    lines.extend(view.damaged_names[..shown].iter().map(|name| format!("  {name}")));
    if view.damaged > shown as u64 {
        lines.push(format!("  and {} more", units::count(view.damaged - shown as u64)));
    }
    lines.join("\n")
}

fn names(members: &[RecoveryMemberView]) -> String {
    let name = |member: &RecoveryMemberView| format!("{} ({:.8})", member.name, member.id);
    if members.is_empty() { "nobody".into() } else { members.iter().map(name).collect::<Vec<_>>().join(", ") }
}

/// A share that is not zero never shows as zero.
fn share(share: f64) -> String {
    match share * 100.0 {
        percent if percent <= 0.0 => "none".into(),
        percent if percent < 0.1 => "less than 0.1 %".into(),
        percent if percent >= 100.0 => "all".into(),
        percent => format!("about {percent:.1} %"),
    }
}

mod report;

use clap::Args;
use shoal_gateway::view::{HealthProgressView, HealthView, MemberHealthView};
use shoal_types::Health;

use crate::failure::Failure;
use crate::interrupt::interruptible;
use crate::target::Target;
use crate::{stdout, transfer, units};

/// Tell whether everything in the mesh has all of its copies.
///
/// Lists all names and asks the owners of every chunk whether they have it. Only this finds chunks
/// that have no copy left. It reads no data, and costs each member one small call for some
/// thousands of chunks. --quick adds up the peers' own counts at once, and cannot see lost data.
/// 'shoal scrub' checks the bytes of the copies. If a bucket now wants more copies than when its
/// objects were put, a full check has them made, which takes a few minutes.
#[derive(Debug, Args)]
#[command(
    after_help = "Exits with 0 when everything is at full replication: all copies are there, as many as there are \
members to hold them, on members that are there and whose disks work. Exits with 4 when not, with 3 when that cannot be told.

Examples:
  shoal health
  shoal health --quick              every few seconds, from a monitor
  shoal health --json | jq '.lost'
  until shoal health; do sleep 5; done"
)]
pub struct HealthArgs {
    /// Believe what the peers count themselves, and look at no names.
    #[arg(long)]
    quick: bool,

    /// As one JSON object.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl HealthArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        let bar = transfer::status_line();
        let work = async {
            let look = client.health(self.quick).await?;
            let report = look.report(|so_far: &HealthProgressView| {
                let (names, chunks) = (units::count(so_far.names), units::count(so_far.chunks));
                bar.set_message(format!("{names} names, {chunks} chunks looked at"));
            });
            Ok::<_, Failure>(report.await?)
        };
        let report = interruptible(work, async || {}).await;
        bar.finish_and_clear();
        let report = report?;
        if self.json {
            stdout::json(&report)?;
        } else {
            print(&report)?;
        }
        if report.full { Ok(()) } else { Err(Failure::copies()) }
    }
}

fn print(health: &HealthView) -> Result<(), Failure> {
    stdout::line(report::verdict(health))?;
    report::details(health).iter().try_for_each(stdout::line)?;
    stdout::line("")?;
    let rows: Vec<Vec<String>> = health.members.iter().map(row).collect();
    stdout::table(
        &["NAME", "STATE", "DISK", "FREE", "CHUNKS", "HELD", "MISSING", "BAD COPIES", "LAST SCRUB (UTC)"],
        &rows,
    )?;
    let notices = [report::notices(health), report::stalled_work(health)].concat();
    if !notices.is_empty() {
        stdout::line("")?;
    }
    notices.iter().try_for_each(|notice| stdout::line(format_args!("! {notice}")))
}

fn row(member: &MemberHealthView) -> Vec<String> {
    let condition = &member.condition;
    let or_dash = |text: Option<String>| text.unwrap_or_else(|| "-".into());
    vec![
        member.name.clone(),
        match (member.away, member.state) {
            (true, Health::Alive) => "silent".into(),
            (true, _) => "away".into(),
            (false, state) => state.as_str().into(),
        },
        or_dash(condition.disk.map(|disk| disk.as_str().into())),
        or_dash(condition.free_bytes.map(units::bytes)),
        or_dash(condition.chunks.map(units::count)),
        or_dash(condition.chunk_bytes.map(units::bytes)),
        units::count(member.copies_missing),
        or_dash(condition.bad_copies.map(units::count)),
        match (condition.disk, condition.last_scrub) {
            (None, _) => "-".into(),
            (Some(_), None) => "not yet".into(),
            (Some(_), Some(last)) => units::time(last.ended_ms),
        },
    ]
}

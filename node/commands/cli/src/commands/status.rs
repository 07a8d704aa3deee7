use std::io::IsTerminal;
use std::time::Duration;

use clap::Args;
use serde::Serialize;
use shoal_gateway::view::{LayoutView, MemberView, StatusView};
use shoal_gateway::{Client, ClientError};
use shoal_types::Garbage;

use crate::failure::Failure;
use crate::interrupt::interruptible;
use crate::target::Target;
use crate::{rebalance_status, stdout, units};

/// Show the mesh as one of its peers sees it.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal status
  shoal status --watch                    again every second, until interrupted
  shoal status --peer 127.0.0.1:7481
  shoal status --json | jq '.members[] | select(.state != \"alive\")'")]
pub struct StatusArgs {
    /// As one JSON object; with --watch one line for each look.
    #[arg(long)]
    json: bool,

    /// Again every so many seconds, until interrupted.
    #[arg(long, value_name = "SECONDS", num_args = 0..=1, default_missing_value = "1")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=3600))]
    watch: Option<u32>,

    #[command(flatten)]
    target: Target,
}

#[derive(Serialize)]
struct Report {
    #[serde(flatten)]
    status: StatusView,
    /// What waits to be freed on the answering peer's disk.
    garbage: Option<Garbage>,
}

impl Report {
    async fn of(client: &Client) -> Result<Self, ClientError> {
        let status = client.status().await?;
        Ok(Self { status, garbage: client.garbage_here().await.ok().flatten() })
    }
}

impl StatusArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client()?;
        let Some(seconds) = self.watch else {
            let status = Report::of(&client).await?;
            return if self.json { stdout::json(&status) } else { print(&status) };
        };
        let watching = async {
            loop {
                match Report::of(&client).await {
                    Ok(status) if self.json => stdout::json_line(&status)?,
                    Ok(status) => {
                        clear()?;
                        print(&status)?;
                    }
                    // Keep watching: the peer may come back.
                    Err(error) => eprintln!("{error}"),
                }
                tokio::time::sleep(Duration::from_secs(seconds.into())).await;
            }
        };
        interruptible(watching, async || {}).await
    }
}

/// Clears the screen of a terminal. In a file, the pages follow each other.
fn clear() -> Result<(), Failure> {
    if std::io::stdout().is_terminal() { stdout::text("\x1b[H\x1b[2J") } else { Ok(()) }
}

fn print(Report { status, garbage }: &Report) -> Result<(), Failure> {
    stdout::line(format_args!("mesh    {}", status.mesh.as_deref().unwrap_or("none yet")))?;
    if let Some(layout) = &status.layout {
        stdout::line(format_args!("layout  {}", describe_layout(layout)))?;
    }
    let guests: Vec<u64> = status.members.iter().filter(|it| it.guest).map(|it| u64::from(it.slots)).collect();
    if !guests.is_empty() {
        let slots = units::counted(guests.iter().sum(), "slot", "slots");
        stdout::line(format_args!("guests  {}, with {slots}", guests.len()))?;
    }
    stdout::line(format_args!(
        "here    {}, {}; {} free",
        units::counted(status.chunks, "chunk", "chunks"),
        units::bytes(status.chunk_bytes),
        units::bytes(status.disk_free_bytes)
    ))?;
    if let Some(garbage) = garbage.filter(|garbage| garbage.chunks > 0) {
        stdout::line(format_args!("garbage {} of that waits to be freed; now: shoal gc", units::bytes(garbage.bytes)))?;
    }
    if let Some(cache) = status.remote_cache {
        let (used, most) = (units::bytes(cache.bytes), units::bytes(cache.bytes_max));
        stdout::line(format_args!("cache   {used} of remote files here, of at most {most}"))?;
    }
    if let Some(programs) = peers_running_programs(&status.members) {
        stdout::line(format_args!("runs    programs on {programs}"))?;
    }
    if let Some(moving) = &status.moving {
        stdout::line(format_args!("moving  {}", rebalance_status::describe(moving, status.moving_here.as_ref())))?;
    }
    for (name, url) in status.this().into_iter().flat_map(|this| &this.faces) {
        stdout::line(format_args!("{name:<7} {url}"))?;
    }
    stdout::line("")?;
    let rows: Vec<_> = status.members.iter().map(row).collect();
    stdout::table(
        &["", "NAME", "ID", "STATE", "SINCE", "DATA", "ZONE", "WEIGHT", "VERSION", "GATEWAY", "ADDRESS"],
        &rows,
    )?;
    if !status.notices.is_empty() {
        stdout::line("")?;
    }
    status.notices.iter().try_for_each(|notice| stdout::line(format_args!("! {notice}")))
}

/// Formats `version 5, 3 members, 3 copies of each chunk`. Says so if there are too few members for
/// the copies.
fn describe_layout(layout: &LayoutView) -> String {
    let members = units::counted(layout.members.len() as u64, "member", "members");
    let holders = layout.members.iter().filter(|member| member.weight > 0).count() as u64;
    let wanted = u64::from(layout.replicas);
    let copies = match holders < wanted {
        true => format!("{holders} of {wanted} copies of each chunk until there are more"),
        false => format!("{} of each chunk", units::counted(wanted, "copy", "copies")),
    };
    let moving = if layout.joint { ", data is moving" } else { "" };
    format!("version {}, {members}, {copies}{moving}", layout.version)
}

/// Names the peers that run programs, or says `all peers`. `None` if none does.
pub(super) fn peers_running_programs(members: &[MemberView]) -> Option<String> {
    /// Above this many, the peers are counted instead of named.
    const NAMED_MAX: usize = 8;
    let names: Vec<&str> =
        members.iter().filter(|member| member.runs_programs).map(|member| member.name.as_str()).collect();
    match names.len() {
        0 => None,
        count if count == members.len() => Some("all peers".into()),
        count if count > NAMED_MAX => Some(units::counted(count as u64, "peer", "peers")),
        _ => Some(names.join(", ")),
    }
}

fn row(member: &MemberView) -> Vec<String> {
    vec![
        if member.is_self { "*" } else { "" }.into(),
        member.name.clone(),
        member.id.get(..8).unwrap_or(&member.id).into(),
        if member.stopped { "stopped" } else { member.state.as_str() }.into(),
        units::age(member.since_seconds),
        match (member.in_layout, member.guest) {
            (true, _) => format!("{:.1} %", member.share * 100.0),
            (false, true) => "guest".into(),
            (false, false) => "-".into(),
        },
        member.zone.clone(),
        member.weight.to_string(),
        if member.version.is_empty() { "-".into() } else { member.version.clone() },
        // A gateway on another machine is unreachable from here.
        member.gateway.clone().filter(|_| member.pid.is_some()).unwrap_or_else(|| "-".into()),
        member.addresses.first().cloned().unwrap_or_else(|| "-".into()),
    ]
}

#[cfg(test)]
mod tests {
    use shoal_gateway::view::LayoutMemberView;

    use super::*;

    #[test]
    fn copies_that_nobody_is_there_to_hold_are_not_told_as_there() {
        let member = |n: u32| LayoutMemberView { id: n.to_string(), name: n.to_string(), zone: "z".into(), weight: n };
        let layout = |weights: &[u32]| {
            let members = weights.iter().map(|weight| member(*weight)).collect();
            describe_layout(&LayoutView { version: 5, joint: false, replicas: 3, members })
        };
        assert_eq!(layout(&[1, 2, 3]), "version 5, 3 members, 3 copies of each chunk");
        let two = "version 5, 3 members, 2 of 3 copies of each chunk until there are more";
        assert_eq!(layout(&[1, 2, 0]), two);
    }
}

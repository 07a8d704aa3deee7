use clap::Args;
use shoal_gateway::view::StatusView;
use shoal_types::{Error, Health, RoleChange};

use crate::await_layout;
use crate::failure::Failure;
use crate::stdout;
use crate::target::Target;

/// Take a peer out of the mesh: it hands its data over, and then stops.
#[derive(Debug, Args)]
#[command(after_help = "Started again with shoal up, the peer joins as a newcomer.

Examples:
  shoal leave                 the peer of this machine
  shoal leave office-3        that one
  shoal leave --lost old-1    a dead member that will not come back
  shoal leave --cancel        no, it stays")]
pub struct LeaveArgs {
    /// A name, or the beginning of an id; by default the peer that is asked.
    #[arg(value_name = "MEMBER", default_value = "self")]
    member: String,

    /// Cancel the leave, if the peer has not gone yet.
    #[arg(long)]
    cancel: bool,

    /// Remove a dead member, also if the mesh then bears fewer failures.
    #[arg(long, conflicts_with = "cancel")]
    lost: bool,

    /// Do not wait until it has gone.
    #[arg(long, conflicts_with = "cancel")]
    no_wait: bool,

    #[command(flatten)]
    target: Target,
}

impl LeaveArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client_of_peer()?;
        let before = client.status().await?;
        let who = only_absent_named(&before, &self.member).filter(|_| self.lost).unwrap_or(&self.member);
        let leaving = await_layout::find_member(&before, who).map(|member| (member.id.clone(), member.name.clone()));
        if self.lost {
            client.remove_lost(who).await?;
        } else {
            client
                .change_role(&self.member, &RoleChange { leaves: Some(!self.cancel), ..RoleChange::default() })
                .await?;
        }
        let (Some((id, name)), false) = (leaving, self.cancel || self.no_wait) else {
            return Ok(());
        };
        if before.members.iter().any(|member| member.id == id && member.guest) {
            return stdout::line(format_args!("{name} stops: a guest has no data to hand over"));
        }
        let is_self = await_layout::find_member(&before, "self").is_some_and(|member| member.id == id);
        // If the peer that is asked leaves, it stops answering instead of reporting that it has left.
        let has_left = |status: &StatusView| !is_self && await_layout::find_layout_member(status, &id).is_none();
        let is_back = |status: &StatusView| {
            self.lost && await_layout::find_member(status, &id).is_some_and(|member| member.state == Health::Alive)
        };
        match await_layout::until(&client, |status| has_left(status) || is_back(status)).await {
            Ok(status) if is_back(&status) => {
                return Err(Error::invalid(
                    format!("{name} has come back"),
                    "to take it out: shoal leave, without --lost",
                )
                .into());
            }
            Ok(_) if self.lost => return stdout::line(format_args!("{name} is no member any more")),
            Ok(_) => {}
            // The peer accepted the leave and has stopped, which is the goal.
            Err(Failure::Message { .. })
                if is_self && client.status().await.is_err_and(|error| await_layout::is_gone(&error)) => {}
            Err(failure) => return Err(failure),
        }
        stdout::line(format_args!("{name} has left: others keep its data"))
    }
}

/// The id of the one absent member with this name. A machine that was set up anew has the name of the lost one.
fn only_absent_named<'a>(status: &'a StatusView, name: &str) -> Option<&'a str> {
    let named = status.members.iter().filter(|member| member.name == name);
    let mut absent = named.filter(|member| matches!(member.state, Health::Dead | Health::Leaving));
    absent.next().filter(|_| absent.next().is_none()).map(|member| member.id.as_str())
}

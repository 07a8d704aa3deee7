use clap::Args;
use shoal_types::RoleChange;

use crate::await_layout;
use crate::failure::Failure;
use crate::stdout;
use crate::target::Target;

/// Change a member's share of the data.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal weight 200              this machine's peer keeps twice the usual share
  shoal weight 0 office-3       that one none: its data moves to the others
  shoal weight 100 --no-wait")]
pub struct WeightArgs {
    /// Its share relative to the others'; 100 is the usual one, 0 holds none.
    #[arg(value_parser = clap::value_parser!(u32).range(0..=i64::from(RoleChange::WEIGHT_MAX)))]
    weight: u32,

    /// A name, or the beginning of an id; by default the peer that is asked.
    #[arg(value_name = "MEMBER", default_value = "self")]
    member: String,

    /// Do not wait until the data has moved.
    #[arg(long)]
    no_wait: bool,

    #[command(flatten)]
    target: Target,
}

impl WeightArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let client = self.target.client_of_peer()?;
        let change = RoleChange { weight: Some(self.weight), ..RoleChange::default() };
        client.change_role(&self.member, &change).await?;
        if self.no_wait {
            return Ok(());
        }
        let status = await_layout::until(&client, |status| {
            await_layout::find_layout_member(status, &self.member).is_some_and(|member| member.weight == self.weight)
        })
        .await?;
        let layout = status.layout.iter();
        let (holders, copies) = layout.fold((0, 0), |_, layout| {
            let holders = layout.members.iter().filter(|member| member.weight > 0).count();
            (holders, layout.replicas as usize)
        });
        // With no more members than copies, weights cannot change the shares.
        let why = match holders {
            _ if self.weight == 0 || holders > copies => "",
            1 => ": nobody else holds any",
            _ => ": each member holds a copy of everything until there are more members than copies",
        };
        await_layout::find_member(&status, &self.member).map_or(Ok(()), |member| {
            stdout::line(format_args!("{} has {:.1} % of the data{why}", member.name, member.share * 100.0))
        })
    }
}

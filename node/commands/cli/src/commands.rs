//! One file per command: its options, its examples, and its code.

pub(crate) mod actor;
mod append;
mod backup;
mod bucket;
mod cat;
mod cp;
mod credentials;
mod dev;
mod doctor;
mod down;
mod du;
mod find;
mod gc;
mod get;
mod health;
mod invite;
mod job;
mod key;
mod leave;
mod login;
mod ls;
mod mv;
mod placement;
mod put;
mod recover;
mod restore;
mod rm;
mod scrub;
mod secret;
mod settings;
mod stat;
mod status;
mod streams;
mod tail;
mod weight;
mod zone;

use clap::Subcommand;

pub use self::actor::ActorArgs;
pub use self::append::EngineParsers;
pub use self::credentials::CredentialsArgs;
pub use self::dev::{DevArgs, run_spark_program};
pub use self::down::DownArgs;
pub use self::job::JobCommand;
pub use self::key::KeyArgs;
pub use self::login::LoginCommand;
pub use self::secret::SecretArgs;
use crate::CommandFuture;

/// The commands that inspect a mesh or change its members.
#[derive(Debug, Subcommand)]
pub enum MeshCommand {
    Status(status::StatusArgs),
    Health(health::HealthArgs),
    Scrub(scrub::ScrubArgs),
    Gc(gc::GcArgs),
    Doctor(doctor::DoctorArgs),
    Invite(invite::InviteArgs),
    Leave(leave::LeaveArgs),
    Weight(weight::WeightArgs),
    Zone(zone::ZoneArgs),
    Placement(placement::PlacementArgs),
    Settings(settings::SettingsArgs),
    Recover(recover::RecoverArgs),
    Backup(backup::BackupArgs),
    Restore(restore::RestoreArgs),
}

impl MeshCommand {
    pub fn run(self) -> CommandFuture {
        match self {
            Self::Status(args) => Box::pin(args.run()),
            Self::Health(args) => Box::pin(args.run()),
            Self::Scrub(args) => Box::pin(args.run()),
            Self::Gc(args) => Box::pin(args.run()),
            Self::Doctor(args) => Box::pin(args.run()),
            Self::Invite(args) => Box::pin(args.run()),
            Self::Leave(args) => Box::pin(args.run()),
            Self::Weight(args) => Box::pin(args.run()),
            Self::Zone(args) => Box::pin(args.run()),
            Self::Placement(args) => Box::pin(args.run()),
            Self::Settings(args) => Box::pin(args.run()),
            Self::Recover(args) => Box::pin(args.run()),
            Self::Backup(args) => Box::pin(args.run()),
            Self::Restore(args) => Box::pin(args.run()),
        }
    }
}

/// The commands that read and write objects, buckets and streams.
#[derive(Debug, Subcommand)]
pub enum ObjectCommand {
    Put(put::PutArgs),
    Append(append::AppendArgs),
    Get(get::GetArgs),
    Cat(cat::CatArgs),
    Cp(cp::CpArgs),
    Mv(mv::MvArgs),
    Ls(ls::LsArgs),
    Stat(stat::StatArgs),
    Find(find::FindArgs),
    Du(du::DuArgs),
    Rm(rm::RmArgs),
    Bucket(bucket::BucketArgs),
    Tail(tail::TailArgs),
    Streams(streams::StreamsArgs),
}

impl ObjectCommand {
    pub fn run(self, parsers: EngineParsers) -> CommandFuture {
        match self {
            Self::Put(args) => Box::pin(args.run()),
            Self::Append(args) => Box::pin(args.run(parsers)),
            Self::Get(args) => Box::pin(args.run()),
            Self::Cat(args) => Box::pin(args.run()),
            Self::Cp(args) => Box::pin(args.run()),
            Self::Mv(args) => Box::pin(args.run()),
            Self::Ls(args) => Box::pin(args.run()),
            Self::Stat(args) => Box::pin(args.run()),
            Self::Find(args) => Box::pin(args.run()),
            Self::Du(args) => Box::pin(args.run()),
            Self::Rm(args) => Box::pin(args.run()),
            Self::Bucket(args) => Box::pin(args.run()),
            Self::Tail(args) => Box::pin(args.run()),
            Self::Streams(args) => Box::pin(args.run()),
        }
    }
}

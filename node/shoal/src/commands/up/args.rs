//! The options of `shoal up`.

use std::net::SocketAddr;
use std::path::PathBuf;

use clap::Args;
use shoal_cli::home::{ALLOW_REMOTE_VAR, DIR_VAR};
use shoal_cli::spot_notice::SpotOptions;
use shoal_cli::units::parse_bytes;

use super::kept_options::KeptArgs;
use super::{faces, offer, ports};

/// Run a peer. One alone is a whole mesh; others join it.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal up                                          the first peer, or one again, until Ctrl-C
  shoal up -d                                       in the background; prints a line for others
  shoal up -d --invite                              another machine: asks for that line
  SHOAL_SECRET=… shoal up --join 192.168.1.5:7400   the same with the secret from 'shoal secret'
  shoal up --guest --invite                         computes while it is on, and keeps no data
  shoal up --zone rack-2 --weight 200               twice the usual share of the data
  shoal up --https 0.0.0.0:7443                     also serves other machines: see 'shoal login'
  shoal up --s3 127.0.0.1:9000                      also serves S3: see 'shoal key new'
  shoal up --allow-exec                             also runs programs: see 'shoal run'
  shoal up --allow-exec --gpus 2 --label site=lab   for programs that ask for these
  shoal up --allow-remote s3://lake                 also reads and writes that bucket
  shoal up --drain                                  hands its data over before it stops
  shoal up --spot-notice aws                        hands it over when the machine is reclaimed
  shoal up --dir /data/shoal --gateway 127.0.0.1:0
  shoal up --show-options                           the options that it keeps from earlier starts
  shoal up --forget allow-exec                      as before, but runs no programs

A peer starts again as it was started: its directory keeps the options, until they are given anew or dropped.

The mesh's secret comes from --secret-file, --invite, SHOAL_SECRET, SHOAL_INVITE or the data directory, in that \
order, and is drawn at the first start. On a local network peers with the same secret find each other by themselves.

It outlives its terminal. Ctrl-C ends it, and so does kill.")]
pub(crate) struct UpArgs {
    /// Run in the background. The command returns once the peer is ready, and prints an invite for other machines.
    /// 'shoal down' stops the peer; its log is in its data directory.
    #[arg(short, long, conflicts_with = "parent")]
    pub(crate) detach: bool,

    /// Where the peer keeps its identity and data [default: ~/.local/share/shoal].
    #[arg(long, env = DIR_VAR, value_name = "DIR")]
    pub(super) dir: Option<PathBuf>,

    /// Where it listens for other peers; port 0 takes any free one [default: port 7400 of all addresses, IPv6
    /// too, or the next port where that is taken].
    #[arg(long, value_name = "ADDR", value_parser = ports::parse_address)]
    pub(super) listen: Option<SocketAddr>,

    /// Open no port for other peers. It dials those that listen, and reaches the rest through them.
    #[arg(long, conflicts_with_all = ["listen", "advertise"])]
    pub(super) no_listen: bool,

    /// Another address at which peers reach it, for example outside of a NAT.
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_host_and_port)]
    pub(super) advertise: Vec<String>,

    /// A peer of the mesh to join.
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_host_and_port)]
    pub(super) join: Vec<String>,

    /// Join by what 'shoal invite' printed: the line itself, a file that holds it, or - for standard input.
    /// Without a value it is asked for. With --detach the command fails, and changes nothing, unless it joins that mesh.
    /// [env: SHOAL_INVITE]
    #[arg(long, value_name = "INVITE", num_args = 0..=1, default_missing_value = "-")]
    pub(super) invite: Option<String>,

    /// Form a new mesh at once, rather than look for one first.
    #[arg(long, conflicts_with_all = ["join", "invite"])]
    pub(super) new: bool,

    /// The peer's name [default: as it was, at first the host's name].
    #[arg(long)]
    pub(super) name: Option<String>,

    /// Peers that may fail together: replicas go to different zones while there are enough [default: as it
    /// was, at first the host's name].
    #[arg(long)]
    pub(super) zone: Option<String>,

    /// Its share of the data relative to the others'; 0 holds none [default: as it was, at first 100].
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=1_000_000))]
    pub(super) weight: Option<u32>,

    /// Only compute: take jobs and tasks, keep no data and have no vote. The mesh does not miss a guest that sleeps
    /// or goes. It has the mesh's secret, and is trusted like any peer.
    #[arg(long, conflicts_with_all = ["new", "weight", "replicas"])]
    pub(super) guest: bool,

    /// Where its HTTP gateway listens, on loopback; port 0 takes any free one [default: 127.0.0.1:7480, or the next
    /// port where that is taken].
    #[arg(long, value_name = "ADDR", value_parser = ports::parse_address)]
    pub(super) gateway: Option<SocketAddr>,

    /// Neither look for peers on the local network nor be found there.
    #[arg(long)]
    pub(super) no_mdns: bool,

    /// A file that holds the mesh's secret.
    #[arg(long, value_name = "FILE")]
    pub(super) secret_file: Option<PathBuf>,

    /// Copies of each chunk in a mesh that this peer forms, capped by the number of peers. The peer
    /// does not join a mesh with another number [default: those of the mesh; 3 in a new one].
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=7))]
    pub(super) replicas: Option<u32>,

    /// Tasks that run at once [default: one per core, and one per 384 MiB of memory].
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=4096))]
    pub(super) slots: Option<u32>,

    /// Memory for this peer's tasks, results and caches. Lower it if other programs share the
    /// machine [default: the machine's].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    pub(super) memory: Option<u64>,

    /// Memory for this peer's share of the files that queries read from URLs. 0 keeps none
    /// [default: a sixteenth of the memory beyond 512 MiB].
    #[arg(long, value_name = "SIZE", value_parser = super::parse_cache_bytes)]
    pub(super) remote_cache: Option<u64>,

    /// Memory for the answers of repeated queries. With 0 the peer keeps none, and computes each query that it takes
    /// [default: SHOAL_ANSWER_CACHE, or 1/128 of the memory, up to 1 GiB].
    #[arg(long, value_name = "SIZE", value_parser = super::parse_cache_bytes)]
    pub(super) answer_cache: Option<u64>,

    /// When asked to stop, leave the mesh first: hand the data over to others. A second signal stops at once.
    #[arg(long)]
    pub(super) drain: bool,

    #[command(flatten)]
    pub(super) spot: SpotOptions,

    /// Write large chunks past the page cache (O_DIRECT), for fast disks that hold far more than
    /// memory. It takes less CPU time, but the first read of a chunk comes from the disk.
    #[arg(long)]
    pub(super) direct_io: bool,

    /// Let everybody who can use the mesh run programs on this machine, as the user who starts the peer: see
    /// 'shoal run'. That is keys with --exec, and with --local-access all every account of a peer's machine.
    #[arg(long)]
    pub(super) allow_exec: bool,

    /// Let everybody who can use the mesh read and write URLs through this peer, with its credentials: those below
    /// these prefixes, or all. Sources and sinks need it for their brokers: kafka://HOST:PORT. Link-local and
    /// metadata addresses are never fetched.
    #[arg(long, env = ALLOW_REMOTE_VAR, value_name = "PREFIX", num_args = 0.., value_delimiter = ',')]
    #[arg(default_missing_value = "*")]
    pub(super) allow_remote: Vec<String>,

    /// Where there are no keys for a cloud's store, use the machine's role or managed identity. The peer then asks
    /// the cloud's metadata service for tokens. [env: SHOAL_INSTANCE_ROLE=1]
    #[arg(long)]
    pub(super) instance_role: bool,

    /// Sync nothing to disk, to measure what that costs: a power cut takes what was acknowledged.
    #[arg(long, hide = true)]
    pub(super) unsynced: bool,

    /// This is the process in the background.
    #[arg(long, hide = true)]
    pub(super) detached: bool,

    /// The process with which this one ends.
    #[arg(long, hide = true, value_name = "PID")]
    pub(super) parent: Option<u32>,

    #[command(flatten)]
    pub(super) faces: faces::FaceArgs,

    #[command(flatten)]
    pub(super) offer: offer::OfferArgs,

    #[command(flatten)]
    pub(super) kept: KeptArgs,
}

/// Checks the form `HOST:PORT`, without connecting.
fn parse_host_and_port(text: &str) -> Result<String, String> {
    match text.rsplit_once(':') {
        Some((host, port)) if !host.is_empty() && port.parse::<u16>().is_ok_and(|port| port > 0) => Ok(text.into()),
        _ => Err("HOST:PORT is wanted, for example 192.168.1.5:7400".into()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_address_to_join_has_a_host_and_a_port() {
        for good in ["192.168.1.5:7400", "host.example:1", "[::1]:7400"] {
            assert!(parse_host_and_port(good).is_ok(), "{good}");
        }
        for bad in ["host", ":7400", "host:", "host:0", "host:70000"] {
            assert!(parse_host_and_port(bad).is_err(), "{bad}");
        }
    }
}

mod addresses;
mod certificates;
mod detach;
mod faces;
mod kept_options;
mod offer;
pub(super) mod ports;

use std::ffi::OsString;
use std::io::{self, BufRead, IsTerminal, Read};
use std::net::{Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use shoal_cli::browser;
use shoal_cli::failure::Failure;
use shoal_cli::home::{ALLOW_REMOTE_VAR, DIR_VAR, Home, PeerFile, SECRET_VAR};
use shoal_cli::interrupt::{Interrupts, say};
use shoal_cli::invite::{self, Invite};
use shoal_cli::login_file::LoginFile;
use shoal_cli::spot_notice::SpotOptions;
use shoal_cli::traces::Collector;
use shoal_cli::units::parse_bytes;
use shoal_engine::EngineConfig;
use shoal_gateway::{Gateway, LocalAccess};
use shoal_host::{
    DiskOptions, Network, Parts, RunningPeer, cores, end_programs, end_with_parent, engine_config, host_name,
    leave_session, memory_bytes, open_disk, open_store, programs_with, slots, this_machine,
};
use shoal_remote::{Allowed, RemoteConfig};
use shoal_runtime::{Peer, StopReason, ready_guest, ready_layout, remembered_name, remembered_secrets};
use shoal_types::{Layout, PeerInfo, RoleChange, SecretText};
use tokio::signal::unix::{SignalKind, signal};

use self::kept_options::{KeptArgs, KeptOptions};

/// How long requests in flight may take when the peer stops. Slower ones are cut off, and their
/// clients ask another peer.
const REQUESTS_TIME_MAX: Duration = Duration::from_secs(1);

/// The time limit for stopping, after which the process exits anyway. Acknowledged writes are
/// already on disk.
const STOP_TIME_MAX: Duration = Duration::from_secs(15);

/// The environment variable that may hold an invite.
const INVITE_VAR: &str = "SHOAL_INVITE";

/// A peer with less memory returns freed pages to the system after [`PURGE_MS`]. Others keep them
/// longer, which is faster.
const MEMORY_SHORT_BYTES: u64 = 2 << 30;

/// The allocator's delay before it returns freed memory, in ms. It is read at process start, so
/// setting it takes a restart.
const PURGE_VAR: &str = "MIMALLOC_PURGE_DELAY";

/// Long enough for the next batch to use the pages of the last one.
const PURGE_MS: &str = "100";

/// The default ports: for other peers, and for the gateway.
const PEERS_PORT: u16 = 7400;
const GATEWAY_PORT: u16 = 7480;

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
  shoal up --allow-exec --local-access owner        also runs programs: see 'shoal run'
  shoal up --allow-exec --gpus 2 --label site=lab   for programs that ask for these
  shoal up --allow-remote s3://lake                 also reads and writes that bucket
  shoal up --drain                                  hands its data over before it stops
  shoal up --spot-notice aws                        hands it over when the machine is reclaimed
  shoal up --dir /data/shoal --gateway 127.0.0.1:0
  shoal up --show-options                           the options that it keeps from earlier starts
  shoal up --forget allow-exec                      as before, but runs no programs

A peer starts again as it was started: its directory keeps the options, until they are given anew or dropped.

The mesh's secret comes from SHOAL_SECRET, --secret-file, an invite or the data directory, and is drawn at \
the first start. On a local network peers with the same secret find each other by themselves.

It outlives its terminal. Ctrl-C ends it, and so does kill.")]
pub(crate) struct UpArgs {
    /// Run in the background. The command returns once the peer is ready, and prints an invite for other machines.
    /// 'shoal down' stops the peer; its log is in its data directory.
    #[arg(short, long, conflicts_with = "parent")]
    pub(crate) detach: bool,

    /// Where the peer keeps its identity and data [default: ~/.local/share/shoal].
    #[arg(long, env = DIR_VAR, value_name = "DIR")]
    dir: Option<PathBuf>,

    /// Where it listens for other peers; port 0 takes any free one [default: 0.0.0.0:7400, or the next port where
    /// that is taken].
    #[arg(long, value_name = "ADDR", value_parser = ports::parse_address)]
    listen: Option<SocketAddr>,

    /// Open no port for other peers. It dials those that listen, and reaches the rest through them.
    #[arg(long, conflicts_with_all = ["listen", "advertise"])]
    no_listen: bool,

    /// Another address at which peers reach it, for example outside of a NAT.
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_host_and_port)]
    advertise: Vec<String>,

    /// A peer of the mesh to join.
    #[arg(long, value_name = "HOST:PORT", value_parser = parse_host_and_port)]
    join: Vec<String>,

    /// Join by what 'shoal invite' printed: the line itself, a file that holds it, or - for standard input.
    /// Without a value it is asked for.
    #[arg(long, env = INVITE_VAR, hide_env_values = true, value_name = "INVITE", num_args = 0..=1)]
    #[arg(default_missing_value = "-")]
    invite: Option<String>,

    /// Form a new mesh at once, rather than look for one first.
    #[arg(long, conflicts_with_all = ["join", "invite"])]
    new: bool,

    /// The peer's name [default: as it was, at first the host's name].
    #[arg(long)]
    name: Option<String>,

    /// Peers that may fail together: replicas go to different zones while there are enough [default: as it
    /// was, at first the host's name].
    #[arg(long)]
    zone: Option<String>,

    /// Its share of the data relative to the others'; 0 holds none [default: as it was, at first 100].
    #[arg(long, value_parser = clap::value_parser!(u32).range(0..=1_000_000))]
    weight: Option<u32>,

    /// Only compute: take jobs and tasks, keep no data and have no vote. The mesh does not miss a guest that sleeps
    /// or goes. It has the mesh's secret, and is trusted like any peer.
    #[arg(long, conflicts_with_all = ["new", "weight", "replicas"])]
    guest: bool,

    /// Where its HTTP gateway listens, on loopback; port 0 takes any free one [default: 127.0.0.1:7480, or the next
    /// port where that is taken].
    #[arg(long, value_name = "ADDR", value_parser = ports::parse_address)]
    gateway: Option<SocketAddr>,

    /// Neither look for peers on the local network nor be found there.
    #[arg(long)]
    no_mdns: bool,

    /// A file that holds the mesh's secret.
    #[arg(long, value_name = "FILE")]
    secret_file: Option<PathBuf>,

    /// Copies of each chunk in a mesh that this peer forms, capped by the number of peers. The peer
    /// does not join a mesh with another number [default: those of the mesh; 3 in a new one].
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=7))]
    replicas: Option<u32>,

    /// Tasks that run at once [default: one per core, and one per 384 MiB of memory].
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=4096))]
    slots: Option<u32>,

    /// Memory for this peer's tasks, results and caches. Lower it if other programs share the
    /// machine [default: the machine's].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    memory: Option<u64>,

    /// Memory for this peer's share of the files that queries read from URLs. 0 keeps none
    /// [default: a sixteenth of the memory beyond 512 MiB].
    #[arg(long, value_name = "SIZE", value_parser = parse_bytes)]
    remote_cache: Option<u64>,

    /// When asked to stop, leave the mesh first: hand the data over to others. A second signal stops at once.
    #[arg(long)]
    drain: bool,

    #[command(flatten)]
    spot: SpotOptions,

    /// Write large chunks past the page cache (O_DIRECT), for fast disks that hold far more than
    /// memory. It takes less CPU time, but the first read of a chunk comes from the disk.
    #[arg(long)]
    direct_io: bool,

    /// Let everybody who can use the mesh run programs on this machine, as the user who starts the peer: see
    /// 'shoal run'. That is keys with --exec, and without --local-access owner every account of a peer's machine.
    #[arg(long)]
    allow_exec: bool,

    /// Let everybody who can use the mesh read and write URLs through this peer, with its credentials: those below
    /// these prefixes, or all. Sources and sinks need it for their brokers: kafka://HOST:PORT. Link-local and
    /// metadata addresses are never fetched.
    #[arg(long, env = ALLOW_REMOTE_VAR, value_name = "PREFIX", num_args = 0.., value_delimiter = ',')]
    #[arg(default_missing_value = "*")]
    allow_remote: Vec<String>,

    /// Where there are no keys for a cloud's store, use the machine's role or managed identity. The peer then asks
    /// the cloud's metadata service for tokens. [env: SHOAL_INSTANCE_ROLE=1]
    #[arg(long)]
    instance_role: bool,

    /// Sync nothing to disk, to measure what that costs: a power cut takes what was acknowledged.
    #[arg(long, hide = true)]
    unsynced: bool,

    /// This is the process in the background.
    #[arg(long, hide = true)]
    detached: bool,

    /// The process with which this one ends.
    #[arg(long, hide = true, value_name = "PID")]
    parent: Option<u32>,

    #[command(flatten)]
    faces: faces::FaceArgs,

    #[command(flatten)]
    offer: offer::OfferArgs,

    #[command(flatten)]
    kept: KeptArgs,
}

impl UpArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let home = Home::locate(self.dir.as_deref())?;
        let (args, options) = KeptOptions::apply(std::env::args_os().skip(1).collect(), &home)?;
        if args.kept.show_options { options.show(&args.kept) } else { args.start(&options).await }
    }

    async fn start(self, options: &KeptOptions) -> Result<(), Failure> {
        let allowed = Allowed::parse(&self.allow_remote).map_err(|error| Failure::usage(&error, error.hint()))?;
        if self.allow_exec && self.faces.local_access == LocalAccess::All && self.parent.is_none() {
            say("warning: every account of this machine can run programs as this user, and so read the mesh's secret");
            say("hint: --local-access owner asks other accounts for a key");
        }
        let (home, memory) = (Home::locate(self.dir.as_deref())?, self.memory.unwrap_or_else(memory_bytes));
        let offer = self.offer.offer(self.allow_exec, &home, memory)?;
        if self.detach {
            return detach::run(&self, options).await;
        }
        if memory < MEMORY_SHORT_BYTES && std::env::var_os(PURGE_VAR).is_none() {
            let error = restart(std::env::args_os().skip(1), PURGE_VAR, PURGE_MS);
            tracing::warn!(%error, "memory that is free is given back late");
        }
        if self.detached {
            leave_session()?;
        }
        if let Some(parent) = self.parent {
            end_with_parent(parent)?;
        }
        let invite = self.invite.as_deref().map(read_invite).transpose()?;
        options.announce();
        let join: Vec<String> =
            self.join.iter().chain(invite.iter().flat_map(|invite| &invite.addresses)).cloned().collect();
        let spot_watch = self.spot.watch()?;
        // Listen early, so that a signal during the start ends the peer cleanly.
        let mut interrupts = Interrupts::listen()?;
        outlive_terminal()?;
        home.create()?;
        // Open the disk first: its lock ensures that no other process is this peer.
        if self.unsynced {
            say("warning: nothing is synced to disk: a power cut takes what was acknowledged");
        }
        let disk = open_disk(home.dir(), DiskOptions { synced: !self.unsynced, direct: self.direct_io })?;
        let identity = home.identity()?;
        let peer = shoal_net::peer_id(&identity);
        let store = open_store(disk, peer, memory)?;
        ready_layout(&*store, peer, home.legacy_replicas()?.unwrap_or(Layout::REPLICAS), self.replicas)?;
        home.remove_legacy_replicas()?;
        if self.guest {
            ready_guest(&*store, peer)?;
        }
        let gateway = self.gateway.unwrap_or_else(|| ports::first_free(Ipv4Addr::LOCALHOST.into(), GATEWAY_PORT));
        let gateway = Gateway::bind(gateway).await?;
        let faces = self.faces.bind().await?;
        let is_given = invite.is_some() || self.secret_file.is_some() || std::env::var_os(SECRET_VAR).is_some();
        let is_drawn = !is_given && home.stored_secret()?.is_none();
        let secret = home.secret(self.secret_file.as_deref(), invite.as_ref(), self.guest || !join.is_empty())?;
        let secrets = remembered_secrets(&*store, SecretText::new(secret))?;
        home.store_secret(&secrets.current)?;
        let listen = self.listen.unwrap_or_else(|| ports::first_free(Ipv4Addr::UNSPECIFIED.into(), PEERS_PORT));
        let name = self.name.clone().or(remembered_name(&*store)?).unwrap_or_else(host_name);
        let slots = self.slots.unwrap_or_else(|| slots(cores(), memory));
        let programs = self.allow_exec.then(|| programs_with(&home.programs(), offer)).transpose()?;
        let mut parts = Parts {
            network: Network::Mesh {
                identity,
                secrets: secrets.clone(),
                listen: if self.no_listen { Vec::new() } else { vec![listen] },
                advertise: self.advertise.clone(),
                mdns: !self.no_mdns,
            },
            store,
            engine: EngineConfig { programs, ..engine_config(slots as usize, home.spill(), memory) },
            memory_bytes: memory,
            files: None,
            info: PeerInfo {
                name: name.clone(),
                slots,
                gateway: Some(gateway.address().to_string()),
                replicas: self.replicas,
                ..this_machine(peer)
            },
            role: RoleChange { zone: self.zone.clone(), weight: self.weight, leaves: None },
            join,
            form: self.new,
        };
        if self.guest {
            parts.info = parts.info.into_guest();
        }
        let mut remote = RemoteConfig::new(allowed);
        remote.instance_role |= self.instance_role;
        let running = tokio::select! {
            running = RunningPeer::start_with_remote(parts, remote) => running.inspect_err(|_| {
                // A secret generated for a failed start would keep the peer from joining a mesh later.
                if is_drawn {
                    home.forget_secret();
                }
            })?,
            signal = interrupts.next() => return Err(Failure::signalled(signal)),
        };
        if self.parent.is_none() {
            options.store(&home);
        }
        if let Some(bytes) = self.remote_cache {
            running.peer.limit_remote_cache(bytes);
        }
        if let Some(collector) = Collector::from_env() {
            collector.export_jobs(&running.peer);
        }
        let serving = gateway.serve_api(&faces.api, running.peer.clone());
        let faces = faces.serve(&running, &home);
        let announced = PeerFile {
            pid: std::process::id(),
            id: peer.to_string(),
            name,
            gateway: serving.address().to_string(),
            listen: running.addresses.clone(),
            faces: faces.publish(&running.peer, &running.addresses),
        };
        home.write_peer_file(&announced)?;
        // Logs are stored and shared, so the invite is shown only on a terminal.
        let invite = if std::io::stderr().is_terminal() { home.invite(&announced)? } else { None };
        say(greeting(&announced, &home, self.parent.is_some() || self.detached, invite).trim_end());

        tokio::spawn(keep_secrets(running.peer.clone(), home.clone()));
        tokio::spawn(shoal_cli::neighbours::keep_neighbours(running.peer.clone(), home.clone()));
        if let Some(watch) = spot_watch {
            tokio::spawn(watch.leave_on_notice(running.peer.clone()));
        }
        let stopped = running.peer.clone();
        let reason = tokio::select! {
            reason = stopped.stopped() => reason,
            never = addresses::follow(&running, &faces, &home, announced) => match never {},
            signal = interrupts.next() => {
                say("stopping; once more to end at once");
                interrupts.end_at_next(signal);
                if self.drain && !self.guest { drain(&running.peer).await } else { StopReason::Asked }
            }
        };
        home.remove_peer_file();
        let stop = async {
            // Before the connections go: a job whose reader is dropped would be cancelled.
            running.peer.hand_over_jobs();
            tokio::join!(serving.stop(REQUESTS_TIME_MAX), faces.stop(REQUESTS_TIME_MAX));
            running.stop().await;
        };
        if tokio::time::timeout(STOP_TIME_MAX, stop).await.is_err() {
            say("warning: not everything stopped in time; the process ends all the same");
        }
        if self.allow_exec {
            end_programs(&home.programs());
        }
        match reason {
            StopReason::Asked => Ok(()),
            StopReason::Left if self.guest => Ok(()),
            StopReason::Left => {
                say("left the mesh: others keep the data");
                Ok(())
            }
            StopReason::Refused(why) => Err(why.into()),
            StopReason::Failed(why) => Err(Failure::mesh(format!("the peer stopped: {why}"), "")),
        }
    }
}

/// Stores the mesh's secret for `shoal secret` whenever it changes.
async fn keep_secrets(peer: Peer, home: Home) {
    loop {
        let (seen, secrets) = peer.secrets();
        if let Err(Failure::Message { message, .. }) = home.store_secret(&secrets.current) {
            tracing::warn!(message, "the new secret is not where 'shoal secret' looks");
        }
        peer.secrets_after(seen).await;
    }
}

/// Reads the invite from the argument, a file or stdin.
///
/// An invite on the command line is visible to all users in the process list, so the process
/// restarts without it.
fn read_invite(given: &str) -> Result<Invite, Failure> {
    let on_command_line = std::env::var_os(INVITE_VAR).is_none() && given.starts_with(invite::PREFIX);
    if on_command_line {
        return Err(restart_without_invite(given));
    }
    let text = match given {
        text if text.starts_with(invite::PREFIX) => text.to_owned(),
        "-" => read_line()?,
        file => invite::read_file(file.as_ref())?,
    };
    text.parse().map_err(|error| Failure::usage(format!("that is no invite: {error}"), ""))
}

/// Reads one line from stdin, with a prompt on a terminal.
fn read_line() -> Result<String, Failure> {
    if std::io::stdin().is_terminal() {
        eprint!("the line that 'shoal invite' printed: ");
    }
    let mut line = String::new();
    let bytes = std::io::stdin().take(invite::TEXT_BYTES_MAX as u64 + 1);
    std::io::BufReader::new(bytes)
        .read_line(&mut line)
        .map_err(|error| Failure::request(format!("cannot read the invite: {error}"), ""))?;
    Ok(line)
}

/// Replaces this process by the same program, with `arguments` and one more environment variable.
/// Returns only on failure.
fn restart(arguments: impl IntoIterator<Item = OsString>, variable: &str, value: &str) -> io::Error {
    match std::env::current_exe() {
        Ok(program) => std::process::Command::new(program).args(arguments).env(variable, value).exec(),
        Err(error) => error,
    }
}

/// Restarts the command with the invite in its environment. Returns only on failure.
fn restart_without_invite(invite: &str) -> Failure {
    let arguments = without_invite(std::env::args_os().skip(1).collect(), invite);
    let error = restart(arguments, INVITE_VAR, invite);
    Failure::request(
        format!("cannot start without the invite in the list of processes: {error}"),
        "give the invite by SHOAL_INVITE, or paste it when asked",
    )
}

/// Removes the invite from a command's arguments.
fn without_invite(arguments: Vec<OsString>, invite: &str) -> Vec<OsString> {
    let is_invite = |argument: &OsString| {
        let text = argument.to_string_lossy();
        text == invite || text == "--invite" || text.strip_prefix("--invite=") == Some(invite)
    };
    arguments.into_iter().filter(|argument| !is_invite(argument)).collect()
}

/// Leaves the mesh and waits until other peers hold the data. A peer that cannot leave stops and
/// keeps its data.
async fn drain(peer: &Peer) -> StopReason {
    let leave = RoleChange { leaves: Some(true), ..RoleChange::default() };
    match peer.change_role(peer.id(), leave).await {
        Ok(()) => {
            say("leaving the mesh: others take over the data");
            peer.stopped().await
        }
        Err(error) => {
            say(format!("warning: it does not leave the mesh, its data stays here: {error}"));
            StopReason::Asked
        }
    }
}

/// Ignores SIGHUP, so that the peer survives its terminal.
fn outlive_terminal() -> Result<(), Failure> {
    let mut hangups = signal(SignalKind::hangup())
        .map_err(|error| Failure::request(format!("cannot listen for signals: {error}"), ""))?;
    tokio::spawn(async move {
        while hangups.recv().await.is_some() {
            tracing::info!("the terminal is closed; the peer goes on");
        }
    });
    Ok(())
}

/// The message after a start: the peer's addresses, and how to join it.
fn greeting(peer: &PeerFile, home: &Home, quiet: bool, invite: Option<String>) -> String {
    let mut text = describe_peer(peer, home);
    if quiet || peer.listen.is_empty() {
        return text;
    }
    match invite {
        Some(invite) => {
            text += "another machine joins with this, which holds the mesh's secret:\n";
            text += &format!("  shoal up --invite {invite}\n");
        }
        None => {
            text += &format!("another machine joins by what this prints:\n  shoal invite{}\n", home.dir_option());
        }
    }
    text
}

/// Formats the peer's name, addresses and data directory.
fn describe_peer(peer: &PeerFile, home: &Home) -> String {
    let faces: String = peer.faces.iter().map(|(name, url)| format!("  {name:<8} {url}\n")).collect();
    let is_elsewhere = LoginFile::locate().is_some_and(|file| file.path().exists());
    let login = if is_elsewhere { "commands ask the mesh of 'shoal login' until: shoal logout\n" } else { "" };
    format!(
        "peer {} ({}) is up\n  gateway  http://{}\n  page     {}\n{faces}  peers    {}\n  data     {}\n{login}",
        peer.name,
        peer.id.get(..8).unwrap_or(&peer.id),
        peer.gateway,
        browser::page(&peer.gateway),
        if peer.listen.is_empty() { "dials out only".into() } else { peer.listen.join(", ") },
        home.dir().display(),
    )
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

    #[test]
    fn the_greeting_tells_how_to_join_and_not_the_secret_where_it_may_be_kept() {
        let dir = tempfile::tempdir().unwrap();
        let home = Home::locate(Some(dir.path())).unwrap();
        let secret = home.secret(None, None, false).unwrap();
        let peer = PeerFile {
            pid: 1,
            id: "abcdefghijkl".into(),
            name: "n".into(),
            gateway: "127.0.0.1:7480".into(),
            listen: vec!["192.168.1.5:7400".into()],
            faces: Default::default(),
        };
        let invite = home.invite(&peer).unwrap().unwrap();
        let text = greeting(&peer, &home, false, None);
        assert!(text.contains(&format!("shoal invite --dir {}", dir.path().display())), "{text}");
        assert!(!text.contains(&secret) && !text.contains(&invite), "{text}");
        let text = greeting(&peer, &home, false, Some(invite.clone()));
        assert!(text.contains(&format!("shoal up --invite {invite}\n")), "{text}");
    }
}

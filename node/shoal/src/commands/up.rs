mod addresses;
mod args;
mod certificates;
mod detach;
mod faces;
mod founding;
mod given_invite;
mod greeting;
mod kept_options;
mod offer;
pub(super) mod ports;

use std::io::IsTerminal;
use std::net::Ipv4Addr;
use std::time::Duration;

use shoal_cli::failure::Failure;
use shoal_cli::home::{ANSWER_CACHE_VAR, Home, PeerFile};
use shoal_cli::interrupt::{Interrupts, say};
use shoal_cli::traces::Collector;
use shoal_cli::units::parse_bytes;
use shoal_gateway::{Gateway, LocalAccess};
use shoal_host::{
    DiskOptions, LocalPrograms, Network, Parts, RunningPeer, cores, end_programs, end_with_parent, engine_config,
    host_name, leave_session, memory_bytes, open_disk, slots, this_machine,
};
use shoal_mesh::host::data_dir::DataDir;
use shoal_mesh::host::{PeerStore, listening_addresses, remember_options, wait_until_joined};
use shoal_remote::{Allowed, RemoteConfig};
use shoal_runtime::{Peer, StopReason, ready_layout, remembered_layout, remembered_name, remembered_secrets};
use shoal_types::{PeerInfo, RoleChange, SecretText};
use tokio::signal::unix::{SignalKind, signal};

pub(crate) use self::args::UpArgs;
use self::greeting::greeting;
use self::kept_options::KeptOptions;

/// How long requests in flight may take when the peer stops. Slower ones are cut off, and their
/// clients ask another peer.
const REQUESTS_TIME_MAX: Duration = Duration::from_secs(1);

/// The time limit for stopping, after which the process exits anyway. Acknowledged writes are
/// already on disk.
const STOP_TIME_MAX: Duration = Duration::from_secs(15);

/// The default port of the gateway.
const GATEWAY_PORT: u16 = 7480;

/// A size, or 0 for no cache.
fn parse_cache_bytes(text: &str) -> Result<u64, String> {
    if text.trim() == "0" { Ok(0) } else { parse_bytes(text) }
}

impl UpArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let home = Home::locate(self.dir.as_deref())?;
        let (args, options) = KeptOptions::apply(std::env::args_os().skip(1).collect(), &home)?;
        if args.kept.show_options { options.show(&args.kept) } else { args.start(&options).await }
    }

    /// The variable is no option, so that it is not kept: it is often set for one measurement.
    fn answer_cache(&self) -> Result<Option<u64>, Failure> {
        let text = std::env::var(ANSWER_CACHE_VAR).ok().filter(|text| !text.is_empty());
        let default = text.as_deref().map(parse_cache_bytes).transpose();
        let wrong = |error| Failure::usage(format!("{ANSWER_CACHE_VAR}: {error}"), "give a size such as 64MiB, or 0");
        Ok(self.answer_cache.or(default.map_err(wrong)?))
    }

    async fn start(self, options: &KeptOptions) -> Result<(), Failure> {
        let allowed = Allowed::parse(&self.allow_remote).map_err(|error| Failure::usage(&error, error.hint()))?;
        if self.allow_exec && self.faces.local_access == LocalAccess::All && self.parent.is_none() {
            say("warning: every account of this machine can run programs as this user, and so read the mesh's secret");
            say("hint: with --local-access owner, which is the default, other accounts need a key");
        }
        let (home, memory) = (Home::locate(self.dir.as_deref())?, self.memory.unwrap_or_else(memory_bytes));
        let mut offer = self.offer.offer(self.allow_exec, &home, memory)?;
        let answer_cache = self.answer_cache()?;
        if self.detach {
            return detach::run(&self, options).await;
        }
        crate::allocator::set_purge_delay(memory);
        crate::allocator::limit_pages_per_thread();
        #[cfg(target_os = "linux")]
        crate::allocator::limit_huge_pages(memory);
        if self.detached {
            leave_session()?;
        }
        if let Some(parent) = self.parent {
            end_with_parent(parent)?;
        }
        let invite = self.read_invite()?;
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
        if join.is_empty() && !self.new && !self.guest {
            DataDir(home.dir()).require_registers()?;
        }
        // Read first: the given file may be the directory's own, which opening the store would restore.
        let given_secret = self.given_secret(invite.as_ref())?;
        let mut own = PeerStore::open(home.dir(), disk, memory, !join.is_empty())?;
        ready_layout(&*own.store, own.peer, self.replicas)?;
        let reserved = (!self.no_listen).then(|| listening_addresses(self.listen));
        let listen = reserved.as_ref().map(|reserved| reserved.value.clone()).unwrap_or_default();
        let mut is_newcomer = false;
        if let Some(invite) = &invite {
            (own, is_newcomer) = tokio::select! {
                accepted = self.accept_invite(invite, own, &listen) => accepted?,
                signal = interrupts.next() => return Err(Failure::signalled(signal)),
            };
        }
        let PeerStore { identity, peer, store, .. } = if self.guest { own.into_guest()? } else { own };
        let started_without_mesh = remembered_layout(&*store)?.is_none();
        let reserved_gateway = ports::first_free(self.gateway, Ipv4Addr::LOCALHOST.into(), GATEWAY_PORT);
        let gateway = Gateway::bind(reserved_gateway.value).await?;
        drop(reserved_gateway);
        let faces = self.faces.bind().await?;
        let secret_before = home.stored_secret()?;
        let is_drawn = given_secret.is_none() && secret_before.is_none();
        let secret = home.secret(given_secret, self.guest || !join.is_empty())?;
        let secrets = remembered_secrets(&*store, SecretText::new(secret))?;
        home.store_secret(&secrets.current)?;
        let name = self.name.clone().or(remembered_name(&*store)?).unwrap_or_else(host_name);
        let slots = self.slots.unwrap_or_else(|| slots(cores(), memory));
        offer.gateway = Some((peer, gateway.address()));
        if faces.api.loopback_access().token().is_some() {
            // Programs have another home directory.
            let folder = shoal_gateway::tokens_folder().map(|folder| folder.display().to_string());
            offer.variables.extend(folder.map(|folder| (shoal_gateway::TOKENS_VAR.to_owned(), folder)));
        }
        let programs = self.allow_exec.then(|| LocalPrograms::new(&home.programs(), offer)).transpose()?;
        let mut parts = Parts {
            network: Network::Mesh {
                identity,
                secrets: secrets.clone(),
                listen,
                advertise: self.advertise.clone(),
                mdns: !self.no_mdns,
            },
            store: store.clone(),
            engine: engine_config(slots as usize, home.spill(), memory),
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
            // No other peer knows a secret that was just drawn.
            form: self.new || is_drawn,
        };
        if self.guest {
            parts.info = parts.info.into_guest();
        }
        let mut remote = RemoteConfig::new(allowed);
        remote.instance_role = self.instance_role || (remote.instance_role && !self.kept.forgets("instance-role"));
        let running = tokio::select! {
            running = RunningPeer::start(parts, remote, programs) => running.inspect_err(|_| {
                // A secret generated for a failed start would keep the peer from joining a mesh later.
                if is_drawn {
                    home.forget_secret();
                }
            })?,
            signal = interrupts.next() => return Err(Failure::signalled(signal)),
        };
        drop(reserved);
        if is_newcomer
            && self.detached
            && let Err(error) = wait_until_joined(&running.peer, invite.as_ref(), false).await
        {
            running.stop().await;
            match secret_before {
                Some(secret) => home.store_secret(&SecretText::new(secret))?,
                None => home.forget_secret(),
            }
            return Err(given_invite::not_joined(error));
        }
        if self.parent.is_none() {
            options.store(&home);
            if let Err(error) = remember_options(DataDir(home.dir()), &*store) {
                tracing::warn!(%error, "a scrub cannot restore the kept options");
            }
        }
        drop(store);
        if let Some(bytes) = answer_cache {
            running.peer.limit_answer_cache(bytes);
        }
        if let Some(bytes) = self.remote_cache {
            running.peer.limit_remote_cache(bytes);
        }
        if let Some(collector) = Collector::from_env() {
            collector.export_jobs(&running.peer);
        }
        let serving = gateway.serve(&faces.api, running.peer.clone())?;
        let faces = faces.serve(&running, &home);
        let announced = PeerFile {
            pid: std::process::id(),
            id: peer.to_string(),
            name,
            gateway: serving.address().to_string(),
            listen: running.addresses.clone(),
            faces: faces.publish(&running.peer, &running.addresses),
            started_without_mesh,
        };
        home.write_peer_file(&announced)?;
        // Logs are stored and shared, so the invite is shown only on a terminal.
        let invite = if std::io::stderr().is_terminal() { home.invite(&announced)? } else { None };
        say(greeting(&announced, &home, self.parent.is_some() || self.detached, invite).trim_end());

        if started_without_mesh && self.parent.is_none() {
            tokio::spawn(founding::announce(running.peer.clone(), home.clone()));
        }
        running.peer.spawn_supervised("secret file", home.clone(), keep_secrets);
        running.peer.spawn_supervised("neighbours", home.clone(), shoal_cli::neighbours::keep_neighbours);
        if let Some(watch) = spot_watch {
            running.peer.spawn_essential("spot notice", watch.leave_on_notice(running.peer.clone()));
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

//! Starts a worker process, and checks that it is the program that was shipped.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use shoal_ports::Program;
use shoal_programs::{ClaimedGpus, LocalPrograms};
use shoal_tasks::worker::{Channel, Link, PID_VARIABLE, Setup, Side, VERSION};
use shoal_types::{Error, Executable, JobId, ProgramLimits, Result};
use tokio::runtime::Handle;
use tokio::sync::{SetOnce, oneshot};
use tokio_util::sync::CancellationToken;
use tracing::Instrument;

use super::supervise::Supervisor;
use super::{Worker, WorkerState};
use crate::callbacks::Callbacks;
use crate::death::{SHIP_FIRST, quote};
use crate::executables::ExecutableFile;

/// The time that a program has from its start to its call of `ship`.
const HANDSHAKE_TIME_MAX: Duration = Duration::from_secs(20);

/// The pauses before further starts, after a failure that may pass.
const RESTART_PAUSES_MS: [u64; 2] = [50, 500];

/// A worker's only argument, as a format of `printf`. It is not UTF-8, so `std::env::args` panics with this text. Code
/// that reads the command line would otherwise silently use its defaults.
const UNREADABLE_ARGUMENT: &str = r"a worker cannot read std::env::args; pass the value as the input of the job \377";

/// Everything that a worker is started with.
pub(crate) struct WorkerSpec<'a> {
    pub(crate) programs: &'a LocalPrograms,
    pub(crate) executable: Executable,
    pub(crate) file: Arc<ExecutableFile>,
    pub(crate) setup: Setup,
    pub(crate) gpus: ClaimedGpus,
    pub(crate) memory_bytes_max: u64,
    pub(crate) callbacks: Callbacks,
    /// Kills all workers of the peer.
    pub(crate) stop: &'a CancellationToken,
}

impl WorkerSpec<'_> {
    pub(crate) async fn start(&self) -> Result<Arc<Worker>> {
        let program = &self.setup.shipment.program;
        let mut pauses_ms = RESTART_PAUSES_MS.into_iter();
        loop {
            let (worker, handshake) = self.spawn()?;
            let Ok(outcome) = tokio::time::timeout(HANDSHAKE_TIME_MAX, self.shake_hands(handshake)).await else {
                let seconds = HANDSHAKE_TIME_MAX.as_secs();
                let output = quote(&worker.state.log.last_words());
                let what = format!("'{program}' was not ready as a worker within {seconds} s{output}");
                return Err(Error::invalid(what, SHIP_FIRST));
            };
            if outcome != Err(Error::Cancelled) {
                return outcome.map(|()| Arc::new(worker));
            }
            // A worker that has closed the channel of its handshake is about to exit.
            let death = tokio::time::timeout(HANDSHAKE_TIME_MAX, worker.state.death.wait()).await;
            let death = death.map_err(|_| Error::invalid(format!("'{program}' broke off its start"), SHIP_FIRST))?;
            match pauses_ms.next().filter(|_| death.may_start_later() && !self.stop.is_cancelled()) {
                Some(pause_ms) => tokio::time::sleep(Duration::from_millis(pause_ms)).await,
                None => return Err(death.start_error(program)),
            }
        }
    }

    fn spawn(&self) -> Result<(Worker, oneshot::Receiver<Channel>)> {
        let process = self.programs.start_resident(self.program(), &self.gpus)?;
        let connect = || Link::start(Side::Peer, process.socket().try_clone()?, process.socket().try_clone()?);
        let (link, incoming) = connect().map_err(|error| {
            Error::invalid(format!("cannot connect to a worker: {error}"), "raise the limits on open files and threads")
        })?;
        let state = Arc::new(WorkerState {
            link,
            log: process.log().clone(),
            calls: Mutex::default(),
            kill: self.stop.child_token(),
            death: SetOnce::new(),
        });
        let (handshake, first_channel) = oneshot::channel();
        let supervisor = Supervisor {
            state: state.clone(),
            process,
            incoming,
            handshake,
            callbacks: self.callbacks.clone(),
            memory_bytes_max: self.memory_bytes_max,
        };
        tokio::spawn(supervisor.run().in_current_span());
        Ok((Worker { state, runtime: Handle::current(), _executable: self.file.clone() }, first_channel))
    }

    fn program(&self) -> Program {
        let path = self.file.0.to_string_lossy().replace('\'', r"'\''");
        Program {
            job: JobId::from_bytes(Default::default()),
            command: format!("export {PID_VARIABLE}=$$; exec '{path}' \"$(printf '{UNREADABLE_ARGUMENT}')\""),
            files: Vec::new(),
            limits: ProgramLimits { memory_bytes: self.memory_bytes_max, ..ProgramLimits::default() },
            environment: self.setup.shipment.variables.clone().into_iter().collect(),
            role: "worker".into(),
            reads: String::new(),
        }
    }

    async fn shake_hands(&self, first_channel: oneshot::Receiver<Channel>) -> Result<()> {
        let shipment = &self.setup.shipment;
        let channel = first_channel.await.map_err(|_| Error::Cancelled)?;
        let version = channel.receive().await?;
        if version != VERSION {
            let version = String::from_utf8_lossy(&version);
            let what = format!("'{}' is built with {version:.80}, and the peer has {VERSION}", shipment.program);
            return Err(Error::invalid(what, "build the program with the release of the peers"));
        }
        channel.send_value(&self.setup).await?;
        shipment.check_registry(&self.executable, channel.receive_value().await?)
    }
}

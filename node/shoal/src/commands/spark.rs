mod classic;
mod submit;

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use clap::{Args, Subcommand};
use shoal_cli::commands::{DevArgs, run_spark_program};
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::{Interrupts, say};
use shoal_cli::stdout;
use shoal_host::Embedded;
use shoal_listener::{Listener, LoopbackAccess, Protocol};

use self::classic::{ClassicPackage, share_python, use_python};
use self::submit::SubmitArgs;
use super::up::ports;

/// The port that Spark's clients assume.
const USUAL_PORT: u16 = 15002;

/// Run Spark programs on local files, with no mesh and no JVM.
///
/// It serves Spark Connect to your account on this machine. Paths are those of this machine, and tables are folders
/// below the working directory. For a mesh there is 'shoal up --spark'. A Python program that it starts may be written
/// for classic Spark, with a master, a SparkContext and RDDs.
#[derive(Debug, Args)]
#[command(args_conflicts_with_subcommands = true, disable_help_subcommand = true, subcommand_value_name = "ACTION")]
#[command(after_help = "Examples:
  shoal spark -- python job.py               one program; it finds the address in SPARK_REMOTE
  shoal spark submit --name etl job.py       with the options of spark-submit
  shoal spark                                until Ctrl-C; prints sc://127.0.0.1:15002
  shoal spark --listen 127.0.0.1:0           on a free port

In Python, after 'pip install pyspark-client':
  spark = SparkSession.builder.remote(\"sc://127.0.0.1:15002\").getOrCreate()")]
pub(crate) struct SparkArgs {
    /// Where to listen, on loopback [default: 127.0.0.1:15002; with a command, a free port].
    #[arg(long, value_name = "ADDR", value_parser = ports::parse_address)]
    listen: Option<SocketAddr>,

    /// A command to run. The service ends with it, and passes its exit code on.
    #[arg(last = true, value_name = "COMMAND")]
    command: Vec<String>,

    #[command(subcommand)]
    action: Option<Action>,
}

#[derive(Debug, Subcommand)]
enum Action {
    Submit(Box<SubmitArgs>),
}

/// A command, and what it is started with.
#[derive(Default)]
struct Launch {
    command: Vec<String>,
    /// The address of a peer. Without one, this process serves local files.
    remote: Option<String>,
    /// The Python of the workers, if a setting names it.
    worker_python: Option<PathBuf>,
    /// Further entries of `PYTHONPATH`.
    libraries: Vec<String>,
    environment: Vec<(&'static str, String)>,
    /// Messages to print before the program starts.
    notes: Vec<String>,
}

impl SparkArgs {
    pub(crate) async fn run(mut self) -> Result<(), Failure> {
        let mut launch = match self.action.take() {
            Some(Action::Submit(args)) => args.launch()?,
            None => Launch { command: self.command.clone(), ..Launch::default() },
        };
        if let Some(remote) = launch.remote.take() {
            return launch.run(remote, &mut Interrupts::listen()?).await;
        }
        if let Some(python) = &launch.worker_python {
            use_python(python)?;
        } else if let Some(program) = launch.command.first() {
            share_python(program)?;
        }
        let mut interrupts = Interrupts::listen()?;
        let listener = self.bind(if launch.command.is_empty() { USUAL_PORT } else { 0 }).await?;
        // A client reads files and runs Python as this process's user, so other accounts are kept out.
        let access = LoopbackAccess::owner();
        let token = access.token().map(|token| format!("/;x-shoal={}", token.reveal())).unwrap_or_default();
        let url = format!("sc://{}{token}", listener.address());
        let embedded = Embedded::start().await?;
        let router = shoal_spark::router(
            embedded.running.peer.clone(),
            access,
            embedded.running.connector(),
            embedded.running.programs(),
        );
        let _serving =
            listener.serve_over(Protocol::Http2, router, shoal_spark::limits(), embedded.running.peer.client_budget());
        launch.environment.push(("SHOAL_SPARK_LOCAL", url.clone()));
        let folder = std::env::current_dir().ok().and_then(|folder| folder.into_os_string().into_string().ok());
        launch.environment.extend(folder.map(|folder| ("SHOAL_SPARK_FOLDER", folder)));
        launch.run(url, &mut interrupts).await
    }

    async fn bind(&self, port: u16) -> Result<Listener, Failure> {
        let address = self.listen.unwrap_or((Ipv4Addr::LOCALHOST, port).into());
        if !address.ip().is_loopback() {
            let hint = format!("other machines need a peer, with keys and TLS: shoal up --spark {address}");
            return Err(Failure::usage("shoal spark serves your files, and so listens on loopback only", hint));
        }
        Listener::bind(address, None).await.map_err(|error| {
            let is_taken = error.kind() == ErrorKind::AddrInUse;
            let hint = if is_taken { "take a free port: --listen 127.0.0.1:0" } else { "" };
            Failure::request(format!("cannot listen on {address}: {error}"), hint)
        })
    }
}

impl Launch {
    /// Without a command, it prints the address and waits for a signal.
    async fn run(mut self, url: String, interrupts: &mut Interrupts) -> Result<(), Failure> {
        let Some((program, args)) = self.command.split_first() else {
            stdout::line(url)?;
            interrupts.next().await;
            return Ok(());
        };
        self.notes.iter().for_each(say);
        let package = ClassicPackage::unpack()?;
        self.environment.push(package.python_path(self.libraries));
        run_spark_program(program, args, url, self.environment, interrupts).await
    }
}

/// Runs `shoal dev --spark`, whose command may be written for classic Spark too.
pub(crate) async fn run_dev(mut args: DevArgs) -> Result<(), Failure> {
    let Some(program) = args.command.first() else { return args.run(shoal_host::memory_bytes()).await };
    share_python(program)?;
    let package = ClassicPackage::unpack()?;
    args.environment.push(package.python_path(Vec::new()));
    args.run(shoal_host::memory_bytes()).await
}

use std::io::ErrorKind;
use std::net::{Ipv4Addr, SocketAddr};

use clap::Args;
use shoal_cli::commands::run_spark_program;
use shoal_cli::failure::Failure;
use shoal_cli::interrupt::{Interrupts, say};
use shoal_cli::stdout;
use shoal_host::Embedded;
use shoal_listener::{Listener, Protocol, can_identify_accounts};
use shoal_spark::LoopbackAccess;

use super::up::ports;

/// The port that Spark's clients assume.
const USUAL_PORT: u16 = 15002;

/// Run Spark programs on local files, with no mesh and no JVM.
///
/// It serves Spark Connect to your account on this machine. Paths are those of this machine, and tables are folders
/// below the working directory. For a mesh there is 'shoal up --spark'.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal spark -- python job.py               one program; it finds the address in SPARK_REMOTE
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
}

impl SparkArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let mut interrupts = Interrupts::listen()?;
        let listener = self.bind().await?;
        let url = format!("sc://{}", listener.address());
        let embedded = Embedded::start().await?;
        let router = shoal_spark::router(embedded.running.peer.clone(), loopback_access());
        let _serving = listener.serve_over(Protocol::Http2, router, shoal_spark::limits());
        if let Some((program, args)) = self.command.split_first() {
            return run_spark_program(program, args, url, &mut interrupts).await;
        }
        stdout::line(url)?;
        interrupts.next().await;
        Ok(())
    }

    async fn bind(&self) -> Result<Listener, Failure> {
        let port = if self.command.is_empty() { USUAL_PORT } else { 0 };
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

/// A client reads files and runs Python as this process's user. So other accounts are kept out, where that can be done.
fn loopback_access() -> LoopbackAccess {
    if can_identify_accounts() {
        return LoopbackAccess::Owner;
    }
    say("warning: this system does not tell who connects, so every account of this machine can act as you here");
    LoopbackAccess::All
}

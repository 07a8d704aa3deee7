mod command;
mod own_store;
mod slots;
mod variables;

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;

use self::variables::Variables;
use crate::CommandFuture;
use crate::browser;
use crate::failure::Failure;
use crate::interrupt::Interrupts;
use crate::local_mesh::{Child, LocalMesh, MeshOptions};
use crate::stdout;

/// The interval between checks that all peers still run.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Run several peers on this machine, to try things. They end with this command.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal dev -n 5                                 until Ctrl-C
  shoal dev -n 5 --dir /tmp/mesh                 the same peers and data at the next start
  shoal dev --allow-exec                         peers that also run programs
  shoal dev --s3 -- aws s3 mb s3://trips         any S3 client, with a key
  shoal dev -n 3 --spark -- python job.py        a Spark program, on three peers
  shoal dev --postgres -- dbt build              any client of PostgreSQL
  shoal dev -n 3 -- sh -c 'shoal put data/ d/ && shoal sql \"SELECT count(*) FROM '\\''d/*.csv'\\''\"'

COMMAND finds the first peer in SHOAL_PEER, and all gateways in SHOAL_DEV_PEERS, separated by commas. \
With --s3 it gets AWS_ENDPOINT_URL, a region and an admin key, and s3:// in a query means this mesh; with --webhdfs, SHOAL_WEBHDFS and HADOOP_USER_NAME; \
with --spark, SPARK_REMOTE; with --postgres, PGHOST, PGPORT, PGUSER and PGDATABASE. \
Its exit code becomes that of this command.")]
pub struct DevArgs {
    /// How many peers.
    #[arg(short = 'n', long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=256))]
    pub peers: u16,

    /// Where the peers keep their data; by default a temporary directory.
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    /// Copies of each chunk [default: those of the mesh in DIR; 3 in a new one].
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=7))]
    replicas: Option<u32>,

    /// Tasks that run at once on each peer [default: the cores are shared out].
    #[arg(long, value_parser = clap::value_parser!(u32).range(1..=4096))]
    slots: Option<u32>,

    /// Let the peers run programs: see 'shoal run'.
    #[arg(long)]
    allow_exec: bool,

    /// The GPUs that each peer offers to programs. All offer the same ones.
    #[arg(long, value_name = "N", requires = "allow_exec", value_parser = clap::value_parser!(u16).range(0..=1024))]
    gpus: Option<u16>,

    /// A label of each peer, which programs can ask for.
    #[arg(long, value_name = "NAME=VALUE", requires = "allow_exec")]
    #[arg(value_parser = shoal_types::ProgramNeeds::parse_label)]
    label: Vec<(String, String)>,

    /// A variable that programs get too, such as LD_LIBRARY_PATH.
    #[arg(long, value_name = "NAME", requires = "allow_exec")]
    pass_env: Vec<String>,

    /// Let the peers serve S3.
    #[arg(long)]
    s3: bool,

    /// Let the peers serve WebHDFS.
    #[arg(long)]
    webhdfs: bool,

    /// Let the peers serve Spark Connect. Python functions and RDDs also need --allow-exec.
    #[arg(long)]
    pub spark: bool,

    /// Let the peers serve PostgreSQL's protocol.
    #[arg(long)]
    postgres: bool,

    /// Seconds to wait for the peers to be one mesh [default: 60 and 2 per peer].
    #[arg(long, value_name = "SECONDS")]
    timeout: Option<u64>,

    /// A command to run once the mesh is there; the peers end with it.
    #[arg(last = true, value_name = "COMMAND")]
    pub command: Vec<String>,

    /// Further variables for the command.
    #[arg(skip)]
    pub environment: Vec<(&'static str, String)>,
}

impl DevArgs {
    pub fn run(self, machine_memory_bytes: u64) -> CommandFuture {
        Box::pin(self.execute(machine_memory_bytes))
    }

    async fn execute(self, machine_memory_bytes: u64) -> Result<(), Failure> {
        let mut interrupts = Interrupts::listen()?;
        let gpus = self.gpus.iter().map(|gpus| format!("--gpus={gpus}"));
        let labels = self.label.iter().map(|(name, value)| format!("--label={name}={value}"));
        let variables = self.pass_env.iter().map(|name| format!("--pass-env={name}"));
        let options = MeshOptions {
            peers: self.peers,
            dir: self.dir.clone(),
            replicas: self.replicas,
            slots: self.slots,
            answer_cache_bytes: None,
            allow_exec: self.allow_exec,
            offer: gpus.chain(labels).chain(variables).collect(),
            timeout: self.timeout.map(Duration::from_secs),
            ..MeshOptions::default()
        };
        let faces = [("s3", self.s3), ("webhdfs", self.webhdfs), ("spark", self.spark), ("postgres", self.postgres)];
        let faces: Vec<_> = faces.into_iter().filter_map(|(face, is_wanted)| is_wanted.then_some(face)).collect();
        // Dropping the mesh kills the peers, on any return path.
        let mut mesh = tokio::select! {
            mesh = LocalMesh::start(&options, &faces, machine_memory_bytes) => mesh?,
            signal = interrupts.next() => return Err(Failure::signalled(signal)),
        };
        let outcome = self.run_with(&mut mesh, &mut interrupts).await;
        if self.dir.is_none() {
            slots::release(&mesh.gateways()).await;
        }
        mesh.stop().await;
        outcome
    }

    async fn run_with(&self, mesh: &mut LocalMesh, interrupts: &mut Interrupts) -> Result<(), Failure> {
        let (gateways, mut variables) = (mesh.gateways(), Variables::of(mesh).await?);
        let children = &mut mesh.children;
        if let Some((program, args)) = self.command.split_first() {
            variables.set.extend(self.environment.iter().cloned());
            return command::run(program, args, &variables, interrupts).await;
        }
        print(children)?;
        eprintln!("\nask any of them, for example: SHOAL_PEER={} shoal status", gateways[0]);
        if self.s3 || self.webhdfs || self.spark || self.postgres {
            eprintln!("for other clients, in another shell:\n{}", variables.for_shell());
        }
        eprintln!("watch them in a browser: {}\nCtrl-C ends all", browser::page(&gateways[0]));
        loop {
            tokio::select! {
                _ = interrupts.next() => return Ok(()),
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }
            for child in children.iter_mut() {
                if let Some(how) = child.poll_exit()? {
                    eprintln!("{} ({how}) is gone; it is not started again", child.name());
                }
            }
            if children.iter().all(Child::is_dead) {
                return Err(Failure::mesh("all peers are gone", ""));
            }
        }
    }
}

/// Runs a command whose Spark sessions go to `url`. A non-zero exit code is passed on as a failure.
pub async fn run_spark_program(
    program: &str,
    args: &[String],
    url: String,
    environment: Vec<(&'static str, String)>,
    interrupts: &mut Interrupts,
) -> Result<(), Failure> {
    let mut variables = Variables { set: environment, ..Variables::default() };
    variables.add_spark(&[url]);
    command::run(program, args, &variables, interrupts).await
}

fn print(children: &[Child]) -> Result<(), Failure> {
    let rows: Vec<_> = children
        .iter()
        .map(|child| {
            let text = |value: Option<String>| value.unwrap_or_else(|| "-".into());
            let pid = child.pid().map(|pid| pid.to_string());
            vec![child.name().into(), text(pid), text(child.gateway()), text(child.address()), child.log_file()]
        })
        .collect();
    stdout::table(&["NAME", "PID", "GATEWAY", "LISTENS", "LOG"], &rows)
}

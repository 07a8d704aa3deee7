//! A shipping program for tests. It reads one command per line, and prints one line for each.

use std::hint::black_box;
use std::mem::ManuallyDrop;
use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use shoal_mesh::{Actor, ActorContext, Dataset, Function, Mesh, Pipeline, Result, Sources, Tasks, this_mesh};

const EDITION: Function<(), u8> = Function::new("edition");
const VARIABLE: Function<String, Option<String>> = Function::new("variable");
const WAIT: Function<PathBuf, u8> = Function::new("wait");
const ADD: Function<String, Vec<u8>> = Function::new("add");
const ABORT: Function<(), ()> = Function::new("abort");
const QUERY: Pipeline<String, u64> = Pipeline::new("query");
const NESTED_QUERY: Function<String, u64> = Function::new("nested query");
const LINES: Pipeline<PathBuf, (String, u64)> = Pipeline::new("lines");

/// A test edits this program by changing the last character in a copy of the executable.
static EDITION_MARK: [u8; 24] = *b"edition of the probe = 1";

/// Lists the edition that has run each change.
#[derive(Default, Serialize, Deserialize)]
struct Log {
    editions: Vec<u8>,
    gate: PathBuf,
}

#[derive(Serialize, Deserialize)]
enum Entry {
    Add,
    Read,
    Abort,
    /// Sends `Add` to `logs/copy` from the first alarm after the gate has opened.
    CopyAfter(PathBuf),
}

impl Actor for Log {
    const CLASS: &'static str = "log";
    type Message = Entry;
    type Reply = Vec<u8>;

    fn handle(&mut self, entry: Entry, context: &mut ActorContext) -> Vec<u8> {
        match entry {
            Entry::Add => self.editions.push(edition()),
            Entry::Read => {}
            Entry::Abort => abort(()),
            Entry::CopyAfter(gate) => {
                self.gate = gate;
                context.set_alarm(Duration::ZERO);
            }
        }
        self.editions.clone()
    }

    fn alarm(&mut self, context: &mut ActorContext) {
        match self.gate.join("open").exists() {
            true => context.send::<Self>("logs/copy", Entry::Add),
            false => context.set_alarm(Duration::from_secs(1)),
        }
    }
}

fn tasks() -> Tasks {
    Tasks::new()
        .env("UNIT", "km")
        .function(VARIABLE, |name| std::env::var(name).ok())
        .function(EDITION, |()| edition())
        .function(WAIT, wait_at)
        .function(ADD, |name| this_mesh()?.call_actor::<Log>(&name, Entry::Add))
        .function(ABORT, abort)
        .pipeline(LINES, count_lines)
        .pipeline(QUERY, |from, sql| from.sql::<u64>(sql))
        .function(NESTED_QUERY, |sql| this_mesh()?.run(QUERY, sql).map(|rows| rows.iter().sum::<u64>()))
        .actor::<Log>()
}

fn edition() -> u8 {
    black_box(&EDITION_MARK)[23] - b'0'
}

fn abort((): ()) {
    std::process::abort();
}

/// Creates a file with the name of this worker's peer in a folder, and waits until that has the file `open`.
fn wait_at(gate: PathBuf) -> u8 {
    let executable = std::env::current_exe().unwrap_or_default();
    let peer = executable.iter().rfind(|part| part.as_encoded_bytes().starts_with(b"peer-"));
    println!("waiting at the gate");
    // The test notices a missing file.
    _ = std::fs::write(gate.join(peer.unwrap_or("submitter".as_ref())), "");
    while gate.exists() && !gate.join("open").exists() {
        std::thread::sleep(Duration::from_millis(50));
    }
    edition()
}

fn count_lines(from: &Sources, gate: PathBuf) -> Dataset<(String, u64)> {
    let lines = from.counter("lines");
    from.lines("texts/")
        .repartition(12)
        .map_async(2, async move |line| {
            // Workers have tokio's timers and sockets.
            tokio::time::sleep(Duration::from_millis(1)).await;
            drop(tokio::net::UnixStream::pair());
            lines.increment();
            (line, u64::from(wait_at(gate.clone())))
        })
        .reduce_by_key(|a, b| a + b)
}

#[tokio::main(flavor = "multi_thread", worker_threads = 2)]
async fn main() -> std::result::Result<(), Box<dyn std::error::Error>> {
    let shipped = shoal_mesh::ship(tasks);
    let tasks = if std::env::args().any(|argument| argument == "--without-tasks") { Tasks::new() } else { shipped };
    let peer = Mesh::builder().invite(std::env::var("SHOAL_INVITE")?).guest().listen(([127, 0, 0, 1], 0));
    let mesh = peer.tasks(tasks).start().await?;
    for line in std::io::stdin().lines() {
        match run_command(&mesh, &line?).await {
            Ok(answer) => println!("{answer}"),
            Err(error) => println!("error: {:?}", format!("{error}; {}", error.hint())),
        }
    }
    mesh.stop().await;
    Ok(())
}

async fn run_command(mesh: &Mesh, line: &str) -> Result<String> {
    let (command, argument) = line.split_once(' ').unwrap_or((line, ""));
    let call =
        async |name: &str, entry| Result::<_>::Ok(format!("{:?}", mesh.named_actor::<Log>(name)?.call(entry).await?));
    Ok(match command {
        "editions" => format!("{:?}", mesh.run(EDITION, [(); 4]).await?),
        "variable" => format!("{:?}", mesh.call(VARIABLE, argument.to_owned()).await?),
        "on-gpu" => {
            let job = mesh.submit(VARIABLE, ["CUDA_VISIBLE_DEVICES".to_owned()]).label("site", argument).gpus(1);
            format!("{:?}", job.await?.await?)
        }
        "attach" => {
            ManuallyDrop::new(mesh.submit(WAIT, [PathBuf::from(argument)]).store_in("late/").await?).id().to_string()
        }
        "wait-for-peers" => mesh.wait_for_peers(argument.parse().unwrap_or(1)).await.map(|()| "done".into())?,
        "abort" => format!("{:?}", mesh.run(ABORT, [()]).await?),
        "count" => {
            let (mut counts, counters) = mesh.run_counted(LINES, PathBuf::from(argument)).await?;
            counts.sort();
            format!("{counts:?} {counters:?}")
        }
        "detach" => mesh.submit(WAIT, vec![PathBuf::from(argument); 8]).detached().await?.id().to_string(),
        "store" => mesh.submit(NESTED_QUERY, [argument.to_owned()]).store_in("sums/").await?.await?.len().to_string(),
        "follow" => match argument.parse() {
            Ok(job) => format!("{:?}", mesh.follow(WAIT, job).await?),
            Err(error) => format!("error: {error}"),
        },
        "add" => call(argument, Entry::Add).await?,
        "add-from-task" => format!("{:?}", mesh.call(ADD, argument.to_owned()).await?),
        "read" => call(argument, Entry::Read).await?,
        "abort-actor" => call(argument, Entry::Abort).await?,
        "copy-after" => call("logs/timer", Entry::CopyAfter(argument.into())).await?,
        _ => format!("error: there is no command '{command}'"),
    })
}

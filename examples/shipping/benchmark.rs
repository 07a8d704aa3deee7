//! Measures what code shipping costs on three local peers with one slot each.
//!
//! ```text
//! cargo run --release -p shipping --bin shipping-benchmark -- target/release/shoal [MEGABYTES [RUNS]]
//! ```
//!
//! Each new build goes to a new mesh, which has no chunk of it. The word counts alternate between a mesh of `shoal up`
//! and a mesh of this program. In both, a guest that runs no tasks submits them.

use std::fmt::Write;
use std::io::{BufRead, BufReader};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use shoal_mesh::{Dataset, Function, Mesh, MeshBuilder, Pipeline, Sources, Tasks};
use tempfile::TempDir;

type Result<T> = std::result::Result<T, Box<dyn std::error::Error>>;

const USAGE: &str = "usage: shipping-benchmark SHOAL_BINARY [MEGABYTES [RUNS]]";

const SQUARE: Function<u64, u64> = Function::new("square");
const WORDS: Pipeline<(), (String, u64)> = Pipeline::new("words");

const PEERS: usize = 3;
const FILE_MEGABYTES: usize = 8;
const DISTINCT_WORDS: u64 = 50_000;

/// How long the peers may take to form a mesh.
const START_TIME_MAX: Duration = Duration::from_secs(60);

/// The processes of a mesh, which are killed when this is dropped.
struct Peers {
    processes: Vec<Child>,
    invite: String,
    dir: TempDir,
}

fn tasks() -> Tasks {
    Tasks::new().function(SQUARE, |number| number * number).pipeline(WORDS, count_words)
}

fn count_words(from: &Sources, (): ()) -> Dataset<(String, u64)> {
    from.lines("texts/")
        .flat_map(|line| line.split_whitespace().map(|word| (word.to_owned(), 1)).collect::<Vec<_>>())
        .reduce_by_key(|a, b| a + b)
}

#[tokio::main]
async fn main() -> Result<()> {
    let shipped = shoal_mesh::ship(tasks);
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let invite = std::env::var("SHOAL_INVITE").unwrap_or_default();
    match arguments.iter().map(String::as_str).collect::<Vec<_>>()[..] {
        ["--submit"] => {
            let mesh = local_peer(&invite).guest().tasks(shipped).start().await?;
            println!("{}", mesh.call(SQUARE, 7).await?);
            mesh.stop().await;
        }
        ["--serve", dir] => {
            let mesh = local_peer(&invite).dir(dir).slots(1).tasks(tasks()).start().await?;
            println!("{}", mesh.invite()?);
            mesh.serve().await?;
        }
        [shoal, ref numbers @ ..] if !shoal.starts_with('-') && numbers.len() <= 2 => {
            let megabytes = numbers.first().map_or(Ok(256), |text| text.parse::<usize>())?.max(1);
            let runs = numbers.get(1).map_or(Ok(5), |text| text.parse::<usize>())?.max(1);
            measure_starts(shoal, runs).await?;
            measure_word_counts(shoal, shipped, megabytes, runs).await?;
        }
        _ => return Err(USAGE.into()),
    }
    Ok(())
}

async fn measure_starts(shoal: &str, runs: usize) -> Result<()> {
    let mut new = Vec::new();
    let mut unchanged = Vec::new();
    for _ in 0..runs {
        let peers = Peers::of_shoal(shoal).await?;
        peers.join(Tasks::new()).await?.stop().await;
        new.push(peers.time_first_result()?);
        unchanged.push(peers.time_first_result()?);
    }
    report("start to first result, new build", new);
    report("start to first result, unchanged", unchanged);
    Ok(())
}

async fn measure_word_counts(shoal: &str, shipped: Tasks, megabytes: usize, runs: usize) -> Result<()> {
    let peers = [Peers::of_shoal(shoal).await?, Peers::of_this_program()?];
    let meshes = [peers[0].join(shipped).await?, peers[1].join(Tasks::new()).await?];
    for start in (0..megabytes).step_by(FILE_MEGABYTES) {
        let text = generate_text(start as u64, FILE_MEGABYTES.min(megabytes - start) * 1_000_000)?;
        for mesh in &meshes {
            mesh.put_bytes(&format!("texts/{start}.txt"), text.clone()).await?;
        }
    }
    // This also warms up both sides.
    if meshes[0].run(WORDS, ()).await? != meshes[1].run(WORDS, ()).await? {
        return Err("the shipped counts differ from the in-process counts".into());
    }
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..runs {
        for (mesh, times) in meshes.iter().zip(&mut times) {
            let began = Instant::now();
            mesh.run(WORDS, ()).await?;
            times.push(began.elapsed().as_secs_f64());
        }
    }
    let [shipped, in_process] = times;
    let shipped = report(&format!("word count of {megabytes} MB, shipped"), shipped);
    let in_process = report(&format!("word count of {megabytes} MB, in-process"), in_process);
    println!("{:36} {:6.2}", "shipped over in-process", shipped / in_process);
    for mesh in meshes {
        mesh.stop().await;
    }
    Ok(())
}

/// Generates lines of ten words, of which a few are frequent and most are rare.
fn generate_text(mut state: u64, bytes: usize) -> Result<String> {
    let mut text = String::new();
    while text.len() < bytes {
        for _ in 0..10 {
            state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
            let uniform = (state >> 33) % DISTINCT_WORDS;
            write!(text, "w{} ", uniform.pow(3) / DISTINCT_WORDS.pow(2))?;
        }
        text.push('\n');
    }
    Ok(text)
}

/// Prints the median and the range, and returns the median.
fn report(figure: &str, mut seconds: Vec<f64>) -> f64 {
    seconds.sort_by(f64::total_cmp);
    let median = seconds[seconds.len() / 2];
    println!("{figure:36} {median:6.2} s ({:.2} to {:.2})", seconds[0], seconds[seconds.len() - 1]);
    median
}

fn local_peer(invite: &str) -> MeshBuilder {
    let builder = Mesh::builder().listen(([127, 0, 0, 1], 0));
    if invite.is_empty() { builder } else { builder.invite(invite) }
}

fn first_line(process: &mut Child) -> Result<String> {
    let line = process.stdout.as_mut().and_then(|output| BufReader::new(output).lines().next());
    Ok(line.ok_or("a process has ended without output")??)
}

impl Peers {
    fn new() -> Result<Self> {
        Ok(Self { processes: Vec::new(), invite: String::new(), dir: TempDir::new()? })
    }

    async fn of_shoal(shoal: &str) -> Result<Self> {
        let mut peers = Self::new()?;
        let began = Instant::now();
        for number in 0..PEERS {
            let dir = peers.dir.path().join(number.to_string());
            let mut up = Command::new(shoal);
            up.args(["up", "--allow-exec", "--no-mdns", "--slots=1", "--listen=127.0.0.1:0", "--gateway=127.0.0.1:0"]);
            up.arg("--dir").arg(&dir).env_remove("SHOAL_SECRET").env_remove("SHOAL_INVITE");
            match number {
                0 => up.arg("--new"),
                _ => up.env("SHOAL_INVITE", &peers.invite),
            };
            peers.processes.push(up.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
            while peers.invite.is_empty() {
                tokio::time::sleep(Duration::from_millis(100)).await;
                let output = Command::new(shoal).args(["invite", "--dir"]).arg(&dir).output()?;
                if began.elapsed() > START_TIME_MAX {
                    return Err(String::from_utf8_lossy(&output.stderr).into());
                }
                peers.invite = String::from_utf8(output.stdout)?.trim().to_owned();
            }
        }
        Ok(peers)
    }

    fn of_this_program() -> Result<Self> {
        let mut peers = Self::new()?;
        for number in 0..PEERS {
            let dir = peers.dir.path().join(number.to_string());
            peers.processes.push(peers.this_program()?.arg("--serve").arg(dir).spawn()?);
            peers.invite = first_line(&mut peers.processes[number])?;
        }
        Ok(peers)
    }

    async fn join(&self, tasks: Tasks) -> Result<Mesh> {
        let mesh = local_peer(&self.invite).guest().tasks(tasks).start().await?;
        tokio::time::timeout(START_TIME_MAX, mesh.wait_for_peers(PEERS + 1)).await??;
        Ok(mesh)
    }

    fn time_first_result(&self) -> Result<f64> {
        let began = Instant::now();
        let mut program = self.this_program()?.arg("--submit").spawn()?;
        let result = first_line(&mut program);
        let seconds = began.elapsed().as_secs_f64();
        program.wait()?;
        if result? == "49" { Ok(seconds) } else { Err("the first result is wrong".into()) }
    }

    fn this_program(&self) -> Result<Command> {
        let mut command = Command::new(std::env::current_exe()?);
        command.env("SHOAL_INVITE", &self.invite).stdout(Stdio::piped());
        Ok(command)
    }
}

impl Drop for Peers {
    fn drop(&mut self) {
        for process in &mut self.processes {
            // A peer that has already ended needs neither.
            _ = process.kill();
            _ = process.wait();
        }
    }
}

//! `shoal bench tasks`: Rust tasks on peers of `shoal-mesh`, beside rayon.

use std::collections::HashMap;
use std::path::PathBuf;
use std::time::Instant;

use bytes::Bytes;
use clap::Args;
use rayon::prelude::*;
use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use shoal_host::cores;
use shoal_mesh::{Chunk, Function, MapReduce, Mesh, Tasks};

use crate::options::OutputOptions;
use crate::sample_text;
use crate::statistics::median;

const WORDS: MapReduce<String, u64> = MapReduce::new("words");
const EMPTY: Function<(), ()> = Function::new("empty");

/// Rayon gets the text in pieces of a chunk's length.
const PIECE_BYTES: usize = 16 << 20;

/// Tasks in Rust: a word count beside the same function on rayon, and empty tasks a second.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench tasks
  shoal bench tasks --mb 1024 --peers 2 --json")]
pub(super) struct TasksArgs {
    /// Megabytes of text.
    #[arg(long, default_value_t = 256, value_parser = clap::value_parser!(u16).range(1..=16_384))]
    mb: u16,

    /// Peers, all in this process. They share its cores.
    #[arg(long, default_value_t = 1, value_parser = clap::value_parser!(u16).range(1..=16))]
    peers: u16,

    /// Empty tasks in one job.
    #[arg(long, default_value_t = 4_000, value_parser = clap::value_parser!(u16).range(1..=4_096))]
    tasks: u16,

    /// Counted runs, after one that is not counted; the median is shown.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=100))]
    runs: u16,

    /// Where the text comes from; by default text that is on every machine, over and over.
    #[arg(long, value_name = "DIR")]
    text: Option<PathBuf>,

    #[command(flatten)]
    output: OutputOptions,
}

#[derive(Debug, Serialize)]
struct Report {
    megabytes: f64,
    peers: u16,
    cores: usize,
    runs: u16,
    mesh_seconds: f64,
    rayon_seconds: f64,
    /// The mesh's time divided by rayon's. Below 1, the mesh is faster.
    ratio: f64,
    distinct_words: usize,
    /// Whether both gave the same counts.
    equal: bool,
    empty_tasks_per_second: f64,
}

impl TasksArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let peers = self.start_peers().await?;
        let outcome = self.measure(&peers[0]).await;
        futures::future::join_all(peers.into_iter().map(Mesh::stop)).await;
        self.output.print(&outcome?, Report::print)
    }

    async fn start_peers(&self) -> Result<Vec<Mesh>, Failure> {
        let count = |chunk: &Chunk| chunk.text().map(count_words);
        let tasks = Tasks::new().map_reduce(WORDS, count, |a, b| a + b).function(EMPTY, |()| ());
        let slots = cores().div_ceil(usize::from(self.peers)) as u32;
        let peer = Mesh::builder().tasks(tasks).temporary().listen(([127, 0, 0, 1], 0)).slots(slots);
        let mut peers = vec![peer.clone().start().await?];
        for _ in 1..self.peers {
            peers.push(peer.clone().invite(peers[0].invite()?).start().await?);
        }
        peers[0].wait_for_peers(peers.len()).await?;
        Ok(peers)
    }

    async fn measure(&self, mesh: &Mesh) -> Result<Report, Failure> {
        let text = Bytes::from(sample_text::collect_in_background(self.text.clone(), self.mb).await?);
        mesh.put_bytes("text/bench.txt", text.clone()).await?;
        let (mut ours, mut theirs, mut empty) = (Vec::new(), Vec::new(), Vec::new());
        let (mut distinct_words, mut equal) = (0, true);
        for _ in 0..=self.runs {
            let started = Instant::now();
            let counts = mesh.run(WORDS, "text/").await?;
            ours.push(started.elapsed().as_secs_f64());
            let (text, started) = (text.clone(), Instant::now());
            let expected = tokio::task::spawn_blocking(move || count_with_rayon(&text)).await;
            theirs.push(started.elapsed().as_secs_f64());
            equal &= counts == expected.map_err(|error| Failure::request(error, ""))?;
            distinct_words = counts.len();
            let started = Instant::now();
            mesh.run(EMPTY, vec![(); usize::from(self.tasks)]).await?;
            empty.push(started.elapsed().as_secs_f64());
        }
        let [mesh_seconds, rayon_seconds, empty_seconds] =
            [ours, theirs, empty].map(|times| median(times[1..].to_vec()));
        Ok(Report {
            megabytes: text.len() as f64 / 1e6,
            peers: self.peers,
            cores: cores(),
            runs: self.runs,
            mesh_seconds,
            rayon_seconds,
            ratio: mesh_seconds / rayon_seconds,
            distinct_words,
            equal,
            empty_tasks_per_second: f64::from(self.tasks) / empty_seconds,
        })
    }
}

impl Report {
    fn print(&self) -> Result<(), Failure> {
        eprintln!(
            "word count of {:.0} MB, {} distinct words, {} peers, {} cores, median of {} runs, equal: {}",
            self.megabytes, self.distinct_words, self.peers, self.cores, self.runs, self.equal
        );
        eprintln!("rayon has the text in memory; the peers have it in their caches, as far as it fits");
        let row = |who: &str, seconds: f64, empty: String| {
            vec![who.into(), format!("{seconds:.3}"), format!("{:.2}", seconds / self.rayon_seconds), empty]
        };
        let mesh = row("mesh", self.mesh_seconds, format!("{:.0}", self.empty_tasks_per_second));
        stdout::table(
            &["WHO", "SECONDS", "RATIO", "EMPTY_TASKS_PER_S"],
            &[mesh, row("rayon", self.rayon_seconds, "-".into())],
        )
    }
}

/// The function that both sides run on each piece.
fn count_words(text: &str) -> HashMap<String, u64> {
    let mut counts = HashMap::<&str, u64>::new();
    text.split_ascii_whitespace().for_each(|word| *counts.entry(word).or_default() += 1);
    counts.into_iter().map(|(word, count)| (word.to_owned(), count)).collect()
}

/// The baseline. Its counts are sorted, as the mesh's are.
fn count_with_rayon(mut text: &[u8]) -> Vec<(String, u64)> {
    let mut pieces = Vec::new();
    while !text.is_empty() {
        let line_end = text.iter().skip(PIECE_BYTES).position(|byte| *byte == b'\n');
        let (piece, rest) = text.split_at(line_end.map_or(text.len(), |at| PIECE_BYTES + at + 1));
        pieces.push(piece);
        text = rest;
    }
    let add = |mut all: HashMap<String, u64>, more: HashMap<String, u64>| {
        more.into_iter().for_each(|(word, count)| *all.entry(word).or_default() += count);
        all
    };
    let counts = pieces.into_par_iter().map(|piece| count_words(str::from_utf8(piece).unwrap_or_default()));
    let mut counts = Vec::from_iter(counts.reduce_with(add).unwrap_or_default());
    counts.par_sort_unstable();
    counts
}

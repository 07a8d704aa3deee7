//! A model over texts and the calls of an actor, beside Ray. Python programs measure them.

use std::path::Path;

use clap::{ArgGroup, Args, ValueEnum};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use shoal_host::cores;
use tokio::process::Command;

use super::output;
use crate::bench_mesh::temporary_dir;

const EMBEDDING: &str = include_str!("embedding.py");
const ACTOR_CALLS: &str = include_str!("actor_calls.py");
const GRAPHS: &str = include_str!("graphs.py");
const LOCAL_RAY: &str = include_str!("local_ray.py");

const HINT: &str = "beside shoal, --embed needs: pip install onnxruntime 'tokenizers~=1.0' huggingface_hub; \
                    and --versus ray: pip install 'ray[data]==2.61.0' aiohttp";

#[derive(Debug, Args)]
#[command(group(ArgGroup::new("workloads").multiple(true)))]
pub(super) struct ModelOptions {
    /// Also embed so many texts with a small model from Hugging Face, and again with reuse after 1 % more.
    #[arg(long, value_name = "TEXTS", requires = "python", group = "workloads")]
    #[arg(value_parser = clap::value_parser!(u32).range(100..=1_000_000))]
    embed: Option<u32>,

    /// Also count the calls of an actor a second: one by one, and pipelined.
    #[arg(long, requires = "python", group = "workloads")]
    actors: bool,

    /// Also time a tree sum of so many MiB, a graph of 100 small tasks for each, and the calls of a named actor.
    #[arg(long, value_name = "MIB", requires = "python", group = "workloads")]
    #[arg(value_parser = clap::value_parser!(u32).range(1..=65_536))]
    graphs: Option<u32>,

    /// What to compare --embed, --actors and --graphs with.
    #[arg(long, value_enum, requires = "workloads")]
    versus: Option<Baseline>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Baseline {
    /// Ray on this machine.
    Ray,
}

#[derive(Debug, Default, Serialize)]
pub(super) struct ModelReport {
    #[serde(skip_serializing_if = "Option::is_none")]
    embedding: Option<Embedding>,
    #[serde(skip_serializing_if = "Option::is_none")]
    actors: Option<Vec<ActorRates>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    graphs: Option<Vec<GraphFigure>>,
}

#[derive(Debug, Serialize, Deserialize)]
struct GraphFigure {
    /// It ends with the unit.
    what: String,
    mesh: f64,
    ray: Option<f64>,
}

#[derive(Debug, Serialize, Deserialize)]
struct Embedding {
    texts: u64,
    times: Vec<EmbeddingTime>,
    /// The time of the second run with reuse, divided by that of the first.
    second_run_ratio: f64,
    /// The rows that the second run did not compute.
    reused_rows: u64,
}

#[derive(Debug, Serialize, Deserialize)]
struct EmbeddingTime {
    who: String,
    seconds: f64,
    /// The time divided by the plain loop's.
    ratio: f64,
    /// Whether the vectors agree with the plain loop's.
    equal: bool,
}

#[derive(Debug, Serialize, Deserialize)]
struct ActorRates {
    who: String,
    one_by_one_per_second: f64,
    pipelined_per_second: f64,
    /// Whether each call returned the right count.
    equal: bool,
}

impl ModelOptions {
    pub(super) async fn measure(&self, python: &Path, gateway: &str, runs: u16) -> Result<ModelReport, Failure> {
        let mut settings = json!({ "gateway": gateway, "cores": cores(), "runs": runs, "ray": self.versus.is_some() });
        let mut report = ModelReport::default();
        if self.actors {
            report.actors = Some(run(python, ACTOR_CALLS, &settings).await?);
        }
        if let Some(mb) = self.graphs {
            let mut settings = settings.clone();
            settings["mb"] = mb.into();
            report.graphs = Some(run(python, GRAPHS, &settings).await?);
        }
        if let Some(texts) = self.embed {
            settings["texts"] = texts.into();
            report.embedding = Some(run(python, EMBEDDING, &settings).await?);
        }
        Ok(report)
    }
}

impl ModelReport {
    pub(super) fn print(&self) -> Result<(), Failure> {
        let yes = |is_equal: bool| String::from(if is_equal { "yes" } else { "NO" });
        if let Some(Embedding { texts, times, second_run_ratio, reused_rows }) = &self.embedding {
            let percent = 100.0 * second_run_ratio;
            eprintln!("\n{texts} texts; the second run reused {reused_rows}, and took {percent:.1} % of the first");
            eprintln!("cached for all: the model's files, the packages and the input; loading the model is counted");
            let row = |it: &EmbeddingTime| {
                vec![it.who.clone(), format!("{:.2}", it.seconds), format!("{:.2}", it.ratio), yes(it.equal)]
            };
            stdout::table(&["EMBEDDING", "SECONDS", "RATIO", "EQUAL"], &times.iter().map(row).collect::<Vec<_>>())?;
        }
        if let Some(rates) = &self.actors {
            eprintln!("\ncalls of one actor a second");
            let row = |it: &ActorRates| {
                let (single, pipelined) = (it.one_by_one_per_second, it.pipelined_per_second);
                vec![it.who.clone(), format!("{single:.0}"), format!("{pipelined:.0}"), yes(it.equal)]
            };
            stdout::table(&["ACTOR", "ONE_BY_ONE", "PIPELINED", "EQUAL"], &rates.iter().map(row).collect::<Vec<_>>())?;
        }
        if let Some(figures) = &self.graphs {
            eprintln!("\ngraphs and named actors; the processes of both sides are running, and results are checked");
            let shown = |figure: Option<f64>| figure.map_or_else(|| "-".into(), |it| format!("{it:.2}"));
            let row = |it: &GraphFigure| {
                vec![it.what.clone(), shown(Some(it.mesh)), shown(it.ray), shown(it.ray.map(|ray| it.mesh / ray))]
            };
            stdout::table(&["WHAT", "MESH", "RAY", "RATIO"], &figures.iter().map(row).collect::<Vec<_>>())?;
        }
        Ok(())
    }
}

/// Runs a program, and reads the JSON in its last line: Ray may print before that.
async fn run<T: DeserializeOwned>(python: &Path, program: &str, settings: &Value) -> Result<T, Failure> {
    let dir = temporary_dir()?;
    for (name, text) in [("main.py", program), ("local_ray.py", LOCAL_RAY)] {
        std::fs::write(dir.path().join(name), text)
            .map_err(|error| Failure::request(format!("cannot write {name}: {error}"), "name a place in TMPDIR"))?;
    }
    let printed = output(Command::new(python).arg(dir.path().join("main.py")).arg(settings.to_string())).await;
    let printed = printed.map_err(|_| Failure::request("Python has failed: what it said is above", HINT))?;
    let printed = String::from_utf8_lossy(&printed);
    serde_json::from_str(printed.lines().next_back().unwrap_or_default())
        .map_err(|_| Failure::request(format!("no figures, but '{printed}'"), ""))
}

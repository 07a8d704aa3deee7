//! A word count and PageRank by RDDs: on a mesh, and on Spark in local mode.

use std::process::Stdio;

use serde::{Deserialize, Serialize};
use shoal_cli::failure::Failure;
use shoal_cli::stdout;
use tokio::process::Command;

use super::{Baseline, HINT, SparkArgs};

const PROGRAM: &str = include_str!("rdd_programs.py");

#[derive(Debug, Serialize)]
pub(super) struct RddTimes {
    program: String,
    seconds: f64,
    spark_seconds: Option<f64>,
    /// Whether Spark's answer is the same.
    equal: Option<bool>,
}

#[derive(Deserialize)]
struct Measured {
    program: String,
    seconds: f64,
    digest: String,
}

/// The mesh is that of a `shoal dev`, which also gives the program its `SparkContext`.
pub(super) async fn measure(args: &SparkArgs) -> Result<Vec<RddTimes>, Failure> {
    let binary = std::env::current_exe().map_err(|error| Failure::request(error.to_string(), ""))?;
    let program = ["-c", PROGRAM, &args.sf.to_string(), &args.runs.to_string()].map(str::to_owned);
    let options = args.mesh.mesh_options();
    let mut dev = Command::new(&binary);
    dev.env(shoal_cli::home::ANSWER_CACHE_VAR, "0");
    dev.args(["dev", "--spark", "--allow-exec", &format!("--peers={}", options.peers)]);
    dev.args(options.slots.map(|slots| format!("--slots={slots}")));
    dev.args(options.replicas.map(|replicas| format!("--replicas={replicas}")));
    let ours = run(dev.arg("--").arg(&args.python).args(&program).arg(&binary)).await?;
    let theirs = match args.versus.iter().any(|baseline| matches!(baseline, Baseline::Spark)) {
        true => run(Command::new(&args.python).args(&program).env_remove("SPARK_REMOTE")).await?,
        false => Vec::new(),
    };
    let compare = |Measured { program, seconds, digest }| {
        let spark = theirs.iter().find(|it| it.program == program);
        let (spark_seconds, equal) = spark.map(|spark| (spark.seconds, spark.digest == digest)).unzip();
        RddTimes { program, seconds, spark_seconds, equal }
    };
    Ok(ours.into_iter().map(compare).collect())
}

async fn run(command: &mut Command) -> Result<Vec<Measured>, Failure> {
    let failed = |error: std::io::Error| Failure::request(format!("cannot run the programs of RDDs: {error}"), HINT);
    let output = command.stdout(Stdio::piped()).spawn().map_err(failed)?.wait_with_output().await.map_err(failed)?;
    serde_json::from_slice(&output.stdout)
        .map_err(|_| Failure::request("the programs of RDDs have failed: what they said is above", HINT))
}

pub(super) fn print(times: &[RddTimes]) -> Result<(), Failure> {
    let row = |it: &RddTimes| {
        let numbers = [Some(it.seconds), it.spark_seconds, it.spark_seconds.map(|spark| it.seconds / spark)];
        let [ours, spark, ratio] = numbers.map(|number| number.map_or(String::new(), |it| format!("{it:.2}")));
        let equal = it.equal.map_or("", |is_equal| if is_equal { "yes" } else { "NO" });
        vec![it.program.clone(), ours, spark, ratio, equal.into()]
    };
    stdout::table(&["RDDS", "SHOAL_S", "SPARK_S", "SHOAL/SPARK", "EQUAL"], &times.iter().map(row).collect::<Vec<_>>())
}

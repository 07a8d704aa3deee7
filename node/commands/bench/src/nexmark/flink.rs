//! Fetches Flink with Maven, and runs the queries in one JVM.

use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::Path;

use anyhow::{Context, ensure};
use arrow::array::{ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, FieldRef};
use arrow::ipc::reader::StreamReader;
use shoal_cli::failure::Failure;
use shoal_host::cores;
use tokio::process::Command;

use super::events::{Push, SOURCE_NAMES};
use crate::versus::{PythonEngine, ResultSummary};

/// It lacks q12: Flink ends without the last windows of processing time.
const QUERIES: &str = include_str!("flink.sql");

const HINT: &str = "--flink needs java, javac and mvn on the PATH, of Java 17 or later";

pub(super) struct Flink(PythonEngine);

impl Flink {
    pub(super) async fn start(folder: &Path, pushes: &[Push]) -> Result<Self, Failure> {
        let failed = |error| Failure::request(format!("cannot prepare Flink: {error:#}"), HINT);
        let libraries = prepare(folder, pushes).await.map_err(failed)?;
        let mut java = Command::new("java");
        java.current_dir(folder).args(["-XX:+UseParallelGC", "-XX:MaxRAMPercentage=50", "-Djava.io.tmpdir=."]);
        java.args(["-cp", &format!(".:{libraries}"), "FlinkNexmark", ".", &cores().to_string()]);
        PythonEngine::of_command(&mut java, "Flink").map(Self).map_err(|failure| failure.hinting(HINT))
    }

    /// Runs a query twice, and returns the faster run: the JVM compiles during the first. `None` if Flink lacks it.
    pub(super) async fn run(&mut self, query: u32) -> Result<Option<ResultSummary>, Failure> {
        let heading = format!("-- q{query}\n");
        let Some(sql) = QUERIES.split(';').find_map(|it| it.trim().strip_prefix(&heading)) else { return Ok(None) };
        let mut ask = async || self.0.ask(sql).await.map_err(|failure| failure.hinting(HINT));
        Ok([ask().await?, ask().await?].into_iter().min_by(|one, other| one.seconds.total_cmp(&other.seconds)))
    }
}

/// Writes the events and the compiled program into a folder. Returns the class path of Flink.
async fn prepare(folder: &Path, pushes: &[Push]) -> anyhow::Result<String> {
    let run = async |program: &str, args: &[&str]| {
        let mut command = Command::new(program);
        let status = command.args(args).current_dir(folder).stdout(std::io::stderr()).kill_on_drop(true).status().await;
        ensure!(status.with_context(|| format!("cannot start {program}"))?.success(), "{program} has failed");
        Ok(())
    };
    fs::create_dir_all(folder)?;
    fs::write(folder.join("pom.xml"), include_str!("flink.xml"))?;
    fs::write(folder.join("FlinkNexmark.java"), include_str!("FlinkNexmark.java"))?;
    run("mvn", &["--quiet", "--batch-mode", "dependency:build-classpath", "-Dmdep.outputFile=libraries"]).await?;
    let libraries = fs::read_to_string(folder.join("libraries"))?;
    run("javac", &["-cp", &libraries, "FlinkNexmark.java"]).await?;
    for source in SOURCE_NAMES {
        write_events(pushes.iter().filter(|push| push.source == source), &folder.join(format!("{source}.tsv")))?;
    }
    Ok(libraries)
}

/// Writes Flink's type of the rows, then a line for each. Times are in µs, and no text has a tab.
fn write_events<'p>(pushes: impl Iterator<Item = &'p Push>, path: &Path) -> anyhow::Result<()> {
    let declare = |field: &FieldRef| match field.data_type() {
        DataType::Int64 => format!("`{}` BIGINT", field.name()),
        DataType::Utf8 => format!("`{}` STRING", field.name()),
        _ => format!("`{}` TIMESTAMP(3)", field.name()),
    };
    let as_text = |column: &ArrayRef| match column.data_type() {
        DataType::Utf8 => Ok(column.clone()),
        _ => cast(&cast(column, &DataType::Int64)?, &DataType::Utf8),
    };
    let mut file = BufWriter::new(File::create(path)?);
    for (number, push) in pushes.enumerate() {
        let batches = StreamReader::try_new(&push.arrow[..], None)?;
        if number == 0 {
            let columns: Vec<String> = batches.schema().fields().iter().map(declare).collect();
            writeln!(file, "ROW<{}> NOT NULL", columns.join(", "))?;
        }
        for batch in batches {
            let batch = batch?;
            let columns = batch.columns().iter().map(as_text).collect::<Result<Vec<_>, _>>()?;
            for row in 0..batch.num_rows() {
                let texts: Vec<&str> = columns.iter().map(|column| column.as_string::<i32>().value(row)).collect();
                writeln!(file, "{}", texts.join("\t"))?;
            }
        }
    }
    Ok(file.flush()?)
}

//! Writes and reads a table from a shipped pipeline, beside SQL and the `parquet` crate.

use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use arrow::array::AsArray;
use arrow::datatypes::{Float64Type, Int64Type};
use parquet::arrow::ProjectionMask;
use parquet::arrow::arrow_reader::ParquetRecordBatchReaderBuilder;
use rayon::prelude::*;
use serde::{Deserialize, Serialize};
use shoal_mesh::{Dataset, Mesh, Pipeline, Sources, Tasks};

use crate::measurement::Result;

const ROWS: u64 = 10_000_000;
const RUNS: usize = 5;
const START_TIME_MAX: Duration = Duration::from_secs(60);

/// The rows of [`sales`].
const CREATE_TABLE: &str = "CREATE OR REPLACE TABLE bench.by_sql AS SELECT n AS id, n * 7919 % 100000 AS units, \
                            CAST(n * 31 % 4000 AS DOUBLE) / 4 AS price, 'shop ' || n % 50 AS shop FROM range($1) AS t(n)";

/// The units and the prices. Every price is a multiple of a quarter, so the order of additions does not matter.
type Sums = (i64, f64);

#[derive(Serialize, Deserialize)]
struct Sale {
    id: i64,
    units: i64,
    price: f64,
    shop: String,
}

/// A peer of `shoal up`, which is killed when this is dropped.
struct StockPeer(Child);

pub(crate) fn tasks() -> Tasks {
    Tasks::new().add(sales).add(sums)
}

pub(crate) fn report(shoal: &Path, shipped: Tasks) -> Result<()> {
    let data = tempfile::tempdir()?;
    let (_peer, invite) = StockPeer::start(shoal, &data.path().join("peer"))?;
    tokio::runtime::Runtime::new()?.block_on(async {
        let mesh = Mesh::builder().listen(([127, 0, 0, 1], 0)).invite(invite).guest().tasks(shipped).start().await?;
        println!("\nA table of {ROWS} rows on one peer of shoal up. Seconds, the median of {RUNS} runs after a first:");
        compare(
            "write, over CREATE TABLE AS",
            async || Ok(mesh.submit(Pipeline::of(sales), ()).replace_table("bench.sales").await?.rows),
            async || Ok(mesh.execute(CREATE_TABLE, (ROWS,)).await.map(|_| ROWS)?),
        )
        .await?;
        // The table that SQL has written must give the same sums.
        mesh.execute("COPY bench.by_sql TO 'bench/files/' (FORMAT parquet)", ()).await?;
        let mut files = Vec::new();
        for name in mesh.list("bench/files/").await? {
            let path = data.path().join(format!("{}.parquet", files.len()));
            std::fs::write(&path, mesh.get(&name).await?)?;
            files.push(path);
        }
        compare(
            "sum two columns, over parquet and rayon",
            async || Ok(mesh.run(Pipeline::of(sums), ()).await?[0]),
            async || sum_files(&files),
        )
        .await?;
        mesh.stop().await;
        Ok(())
    })
}

fn sales(from: &Sources, (): ()) -> Dataset<Sale> {
    from.range(0..ROWS).map(|n| n as i64).map(|n| Sale {
        id: n,
        units: n * 7_919 % 100_000,
        price: (n * 31 % 4_000) as f64 / 4.0,
        shop: format!("shop {}", n % 50),
    })
}

fn sums(from: &Sources, (): ()) -> Dataset<Sums> {
    from.sql("SELECT units, price FROM bench.sales").reduce(add)
}

fn add(a: Sums, b: Sums) -> Sums {
    (a.0 + b.0, a.1 + b.1)
}

fn sum_files(files: &[PathBuf]) -> Result<Sums> {
    let open = |path: &Path| -> Result<_> { Ok(ParquetRecordBatchReaderBuilder::try_new(File::open(path)?)?) };
    let mut groups = Vec::new();
    for path in files {
        groups.extend((0..open(path)?.metadata().num_row_groups()).map(|group| (path, group)));
    }
    let sum_group = |(path, group): (&PathBuf, usize)| {
        let reader = open(path)?;
        let columns = ProjectionMask::columns(reader.parquet_schema(), ["units", "price"]);
        let mut sums = (0, 0.0);
        for batch in reader.with_projection(columns).with_row_groups(vec![group]).with_batch_size(8_192).build()? {
            let batch = batch?;
            let units = batch.column(0).as_primitive::<Int64Type>().values().iter().copied();
            let prices = batch.column(1).as_primitive::<Float64Type>().values().iter().copied();
            sums = units.zip(prices).fold(sums, add);
        }
        Ok(sums)
    };
    groups.into_par_iter().map(sum_group).try_reduce(|| (0, 0.0), |a, b| Ok(add(a, b)))
}

/// Runs both sides in turn, and checks that they agree.
async fn compare<T: PartialEq>(
    name: &str,
    ours: impl AsyncFn() -> Result<T>,
    theirs: impl AsyncFn() -> Result<T>,
) -> Result<()> {
    let mut times = [Vec::new(), Vec::new()];
    for _ in 0..=RUNS {
        let began = Instant::now();
        let answer = ours().await?;
        let between = Instant::now();
        if theirs().await? != answer {
            return Err(format!("{name}: the answers differ").into());
        }
        times[0].push(between - began);
        times[1].push(between.elapsed());
    }
    let [ours, theirs] = times.map(|mut times| {
        times[1..].sort();
        times[1 + RUNS / 2].as_secs_f64()
    });
    println!("  {name:40} {ours:.3} / {theirs:.3} = {:.2}", ours / theirs);
    Ok(())
}

impl StockPeer {
    /// Also returns its invite.
    fn start(shoal: &Path, dir: &Path) -> Result<(Self, String)> {
        let mut up = Command::new(shoal);
        up.args(["up", "--new", "--allow-exec", "--no-mdns", "--listen=127.0.0.1:0", "--gateway=127.0.0.1:0", "--dir"]);
        up.arg(dir).env_remove("SHOAL_SECRET").env_remove("SHOAL_INVITE");
        let peer = Self(up.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null()).spawn()?);
        let began = Instant::now();
        loop {
            let output = Command::new(shoal).args(["invite", "--dir"]).arg(dir).output()?;
            if output.status.success() {
                return Ok((peer, String::from_utf8(output.stdout)?.trim().to_owned()));
            }
            if began.elapsed() > START_TIME_MAX {
                return Err(String::from_utf8_lossy(&output.stderr).into());
            }
            std::thread::sleep(Duration::from_millis(100));
        }
    }
}

impl Drop for StockPeer {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

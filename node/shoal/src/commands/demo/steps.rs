//! The steps of the demo.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use arrow::array::RecordBatch;
use arrow::util::pretty::pretty_format_batches;
use futures::{StreamExt, stream};
use shoal_bench::sample_text;
use shoal_bench::tpch_data;
use shoal_cli::browser;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_cli::transfer::{Source, Upload, progress};
use shoal_cli::{stdout, units};
use shoal_gateway::Client;
use shoal_gateway::view::JobView;
use shoal_runtime::PutCondition;
use shoal_types::{JobOptions, ObjectName, Query};

use super::DemoArgs;
use super::query_run::QueryRun;

/// A join of four tables: orders and revenue by nation.
const JOIN: &str = "
  SELECT n.n_name AS nation, count(DISTINCT o.o_orderkey) AS orders,
         sum(l.l_extendedprice * (1 - l.l_discount)) AS revenue
  FROM 'tpch/nation.parquet' n
  JOIN 'tpch/customer.parquet' c ON c.c_nationkey = n.n_nationkey
  JOIN 'tpch/orders.parquet' o ON o.o_custkey = c.c_custkey
  JOIN 'tpch/lineitem.parquet' l ON l.l_orderkey = o.o_orderkey
  WHERE o.o_orderdate >= DATE '1994-01-01'
  GROUP BY n.n_name ORDER BY revenue DESC";

const WORDS: &str = "SELECT word, count(*) AS n FROM words('text/*.txt') GROUP BY word ORDER BY n DESC, word LIMIT 8";

/// Bytes of text for the word count.
const TEXT_BYTES: usize = 48 << 20;

/// The most attempts to kill a peer before the query ends.
const KILLS_MAX: usize = 3;

/// The interval between looks at the query that is to lose its coordinator.
const POLL_EVERY: Duration = Duration::from_millis(5);

/// Pauses with `--open`: for the page to load, and for the user to see the effect of the kill.
const LOADING: Duration = Duration::from_secs(2);
const LOOKING: Duration = Duration::from_secs(12);

/// Rows of an answer that are shown.
const ROWS_SHOWN: usize = 5;

pub(super) async fn run_demo(args: DemoArgs) -> Result<(), Failure> {
    let began = Instant::now();
    let options = MeshOptions { peers: args.peers, ..MeshOptions::default() };
    say(format!("\n1. A mesh of {} peers on this machine: real processes, real sockets.", args.peers))?;
    let mut mesh = shoal_bench::start_mesh(&options).await?;
    let outcome = run_steps(&args, &mut mesh).await;
    mesh.stop().await;
    outcome?;
    say(format!("\nAll of it took {}. Try it yourself: shoal dev -n 5", units::duration(ms(began))))
}

async fn run_steps(args: &DemoArgs, mesh: &mut LocalMesh) -> Result<(), Failure> {
    let client = mesh.client(0)?;
    let names = show_peers(&client).await?;
    let page = mesh.gateways().first().map(|gateway| browser::page(gateway)).unwrap_or_default();
    say(format!("   Watch them in a browser: {page}"))?;
    if args.open && !browser::open(&page) {
        say("   (no browser is found here: open that address yourself)")?;
    }
    say(format!(
        "\n2. Data in: TPC-H at scale {}, and text; each chunk on three peers before `put` returns.",
        args.sf
    ))?;
    load_data(args, mesh, &client).await?;

    say("\n3. A join of four tables, planned into stages, run where the chunks are.")?;
    let calm = QueryRun::of(&client, JOIN).await?;
    show(&calm)?;

    say("\n4. Word count over the text, the same way.")?;
    let words = QueryRun::of(&client, WORDS).await?;
    show(&words)?;

    pause(args, LOADING).await;
    say("\n5. The join again, detached. In the middle of it the peer that took it dies: kill -9.")?;
    query_with_kill(mesh, &client, &names, &calm).await?;
    pause(args, LOOKING).await;

    say("\n6. Nothing is lost: what the dead peer held is read from the other holders.")?;
    let peer = mesh.living_client()?;
    let again = QueryRun::of(&peer, WORDS).await?;
    check_same_answer(&words, &again)?;
    if args.open {
        say("\nThe mesh stays until you press Enter: its page has all that ran, under Jobs.")?;
        // A closed stdin ends the wait at once.
        let _ = tokio::task::spawn_blocking(|| std::io::stdin().read_line(&mut String::new())).await;
    }
    Ok(())
}

/// Pauses if the user is watching in a browser.
async fn pause(args: &DemoArgs, time: Duration) {
    if args.open {
        tokio::time::sleep(time).await;
    }
}

fn say(text: impl std::fmt::Display) -> Result<(), Failure> {
    stdout::line(text)
}

fn ms(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_millis()).unwrap_or(u64::MAX)
}

/// Prints the peers, and returns their names by id.
async fn show_peers(client: &Client) -> Result<BTreeMap<String, String>, Failure> {
    let status = client.status().await?;
    for member in &status.members {
        let pid = member.pid.map_or_else(String::new, |pid| format!("pid {pid}"));
        say(format!("   {:<8} {:<12} {}", member.name, pid, member.state.as_str()))?;
    }
    Ok(status.members.into_iter().map(|member| (member.id, member.name)).collect())
}

async fn load_data(args: &DemoArgs, mesh: &LocalMesh, client: &Client) -> Result<(), Failure> {
    let dir = mesh.dir().join("data");
    std::fs::create_dir_all(&dir).map_err(|error| Failure::file("make the directory", &dir, &error))?;
    let (made, sf, from) = (dir.clone(), args.sf, args.text.clone());
    // Small row groups, so that a little data has many chunks.
    let rows = ((250_000.0 * sf) as usize).clamp(5_000, tpch_data::ROW_GROUP_ROWS);
    let work = tokio::task::spawn_blocking(move || -> anyhow::Result<_> {
        let mut files = Vec::new();
        for table in tpch_data::TABLES {
            files.push((tpch_data::write(table, sf, &made, rows)?, format!("tpch/{table}.parquet")));
        }
        let (text, source) = sample_text::collect(from.as_deref(), TEXT_BYTES)?;
        let path = made.join("text.txt");
        std::fs::write(&path, &text)?;
        files.push((path, "text/text.txt".to_owned()));
        Ok((files, source))
    });
    let (files, source) = work
        .await
        .map_err(|error| Failure::request(format!("cannot make the data: {error}"), ""))?
        .map_err(|error| {
        Failure::request(format!("cannot make the data: {error:#}"), "name a directory with text: --text DIR")
    })?;
    let started = Instant::now();
    let total: u64 = files.iter().filter_map(|(path, _)| std::fs::metadata(path).ok()).map(|meta| meta.len()).sum();
    let puts = stream::iter(files).map(|(path, name)| async move {
        let name = ObjectName::new(name)?;
        let body = Upload::new(Source::File(path)).open(progress(None)).await?;
        Ok::<_, Failure>(client.put(&name, None, &PutCondition::Always, body).await?)
    });
    let mut puts = std::pin::pin!(puts.buffer_unordered(2));
    let mut objects = 0;
    while let Some(put) = puts.next().await {
        put?;
        objects += 1;
    }
    let status = client.status().await?;
    say(format!(
        "   {objects} objects, {} (text out of {}), in {}; this peer alone holds {} chunks",
        units::bytes(total),
        source.display(),
        units::duration(ms(started)),
        status.chunks
    ))
}

fn show(told: &QueryRun) -> Result<(), Failure> {
    say(indent(&table(&told.batches)?))?;
    say(format!("   {}", line(&told.job, told.ms)))
}

fn line(job: &JobView, ms: u128) -> String {
    let workers = job.stages.len();
    format!(
        "{} rows in {} ms; {workers} stages, {} tasks, {} of them run again; fingerprint {}",
        job.rows.unwrap_or(0),
        ms,
        job.tasks(),
        job.reruns(),
        job.fingerprint.as_deref().unwrap_or("-")
    )
}

fn table(batches: &[RecordBatch]) -> Result<String, Failure> {
    let mut left = ROWS_SHOWN;
    let shown: Vec<RecordBatch> = batches
        .iter()
        .map(|batch| {
            let rows = batch.num_rows().min(left);
            left -= rows;
            batch.slice(0, rows)
        })
        .collect();
    let table = pretty_format_batches(&shown).map_err(|error| Failure::request(error, ""))?;
    Ok(table.to_string())
}

fn indent(text: &str) -> String {
    text.lines().map(|line| format!("   {line}")).collect::<Vec<_>>().join("\n")
}

async fn query_with_kill(
    mesh: &mut LocalMesh,
    client: &Client,
    names: &BTreeMap<String, String>,
    calm: &QueryRun,
) -> Result<(), Failure> {
    let called = |id: &str| names.get(id).cloned().unwrap_or_else(|| id.chars().take(8).collect());
    for _ in 0..KILLS_MAX {
        let started = Instant::now();
        let detached = JobOptions { is_detached: true, ..JobOptions::default() };
        let id = client.sql(&Query::new(JOIN), &detached).await?.job().to_owned();
        let job = await_finished_tasks(client, &id).await?;
        let victim = called(&job.coordinator);
        if job.state.is_final() || !mesh.kill(&victim) {
            say("   (the query was over before the kill; once more)")?;
            continue;
        }
        say(format!("   {victim} was killed, with {} of {} tasks done.", job.tasks_done(), job.tasks()))?;
        let other = mesh.living_client()?;
        let told = QueryRun::read(other.job_result(&id).await?, started).await?;
        if told.job.coordinator == job.coordinator {
            say("   It had just stored the answer, and another peer gave it.")?;
        } else {
            say(format!("   {} took job {id} over, from the outputs that were left.", called(&told.job.coordinator)))?;
        }
        say(format!("   {}", line(&told.job, told.ms)))?;
        return check_same_answer(calm, &told);
    }
    Err(Failure::mesh("no kill came in the middle of the query", "try more data: --sf 1"))
}

/// Waits until a quarter of a job's tasks are done, or it has ended.
async fn await_finished_tasks(client: &Client, id: &str) -> Result<JobView, Failure> {
    loop {
        let job = client.job(id).await?;
        if job.state.is_final() || job.tasks_done() > job.tasks() / 4 {
            return Ok(job);
        }
        tokio::time::sleep(POLL_EVERY).await;
    }
}

fn check_same_answer(before: &QueryRun, after: &QueryRun) -> Result<(), Failure> {
    let same = before.job.fingerprint == after.job.fingerprint && before.batches_equal(after);
    if !same || before.job.fingerprint.is_none() {
        return Err(Failure::request("the two answers differ", "this must never happen: please report it"));
    }
    say("   The answer is the undisturbed one, to the last bit.")
}

//! Times the small queries and a binary COPY with psql, on a mesh or on PostgreSQL.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use shoal_cli::failure::Failure;
use tokio::process::Command;

use super::{Latency, QUERIES, TURN_RUNS};

/// Counted runs of the COPY, after one that warms up.
const COPY_RUNS: usize = 3;

#[derive(Clone, Copy)]
pub(super) enum Server {
    Mesh,
    /// It gets temporary tables, in memory, so nothing stays there.
    Postgres,
}

pub(super) struct PsqlRuns<'a> {
    pub runs: u32,
    pub copy_rows: u64,
    /// Where the script is written.
    pub dir: &'a Path,
}

impl PsqlRuns<'_> {
    /// Returns the latency of each of [`QUERIES`], and then that of the COPY.
    pub(super) async fn measure(&self, server: Server, url: &str) -> Result<Vec<(&'static str, Latency)>, Failure> {
        let failed =
            |why: String| Failure::request(format!("psql has failed: {why}"), "install psql, and try the URL with it");
        let script = self.dir.join("latency.sql");
        std::fs::write(&script, self.script(server)).map_err(|error| failed(error.to_string()))?;
        let mut psql = Command::new("psql");
        psql.args(["-X", "-v", "ON_ERROR_STOP=1", "-o", "/dev/null", "-d", url, "-f"]).arg(script).env("LC_ALL", "C");
        let output =
            psql.stdin(Stdio::null()).kill_on_drop(true).output().await.map_err(|error| failed(error.to_string()))?;
        let time = |line: &str| {
            let ms: f64 = line.strip_prefix("Time: ")?.split(' ').next()?.parse().ok()?;
            Duration::try_from_secs_f64(ms / 1e3).ok()
        };
        let mut times: Vec<_> = String::from_utf8_lossy(&output.stdout).lines().filter_map(time).collect();
        let each = (TURN_RUNS + self.runs) as usize;
        if !output.status.success() || times.len() != QUERIES.len() * each + 1 + COPY_RUNS {
            return Err(failed(String::from_utf8_lossy(&output.stderr).trim().to_owned()));
        }
        let (queries, copies) = times.split_at_mut(QUERIES.len() * each);
        let queries = queries.chunks_mut(each).map(|times| Latency::of(&mut times[TURN_RUNS as usize..]));
        Ok(QUERIES.iter().map(|it| it.0).zip(queries).chain([("binary COPY", Latency::of(&mut copies[1..]))]).collect())
    }

    fn script(&self, server: Server) -> String {
        let (start, create) = match server {
            Server::Mesh => ("", "CREATE TABLE"),
            Server::Postgres => ("SET temp_buffers = '1GB';", "CREATE TEMP TABLE"),
        };
        let mut script = format!(
            "{start}
            {create} nation AS SELECT n AS n_nationkey, n % 5 AS n_regionkey FROM generate_series(0, 24) AS t (n);
            {create} copied AS
                SELECT n::bigint AS id, (n % 1000)::int AS kind, n::float8 / 7 AS price, md5(n::text) AS word
                FROM generate_series(1, {}) AS t (n);
            \\timing on\n",
            self.copy_rows
        );
        for (_, sql) in QUERIES {
            script.extend((0..TURN_RUNS + self.runs).map(|run| sql.replace("{n}", &run.to_string()) + ";\n"));
        }
        script + &"COPY copied TO STDOUT (FORMAT binary);\n".repeat(1 + COPY_RUNS)
    }
}

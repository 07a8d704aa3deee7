//! Sessions: one pass over a click log gives a table for SQL, a folder of bad records, and a count of bots.

use serde::{Deserialize, Serialize};
use shoal_mesh::{Dataset, Mesh, Pipeline, Result, Sources};

#[derive(Serialize, Deserialize)]
pub(crate) struct Session {
    visitor: u64,
    first_second: u64,
    clicks: usize,
}

pub(crate) const SESSIONS: Pipeline<u64, Session> = Pipeline::new("sessions");

pub(crate) fn sessions(from: &Sources, pause_max: u64) -> Dataset<Session> {
    let bots = from.counter("clicks of bots");
    from.divert_errors("rejects/clicks/")
        .csv::<(u64, u64, bool)>("input/clicks/")
        .filter_map(move |(visitor, second, is_bot)| {
            bots.add(is_bot.into());
            (!is_bot).then_some((visitor, second))
        })
        .group_sorted_by(u64::cmp)
        .flat_map(move |(visitor, seconds)| {
            let session = |clicks: &[u64]| Session { visitor, first_second: clicks[0], clicks: clicks.len() };
            Vec::from_iter(Vec::from_iter(seconds).chunk_by(|one, next| next - one <= pause_max).map(session))
        })
}

/// Returns the counters, and then the number of sessions with each number of clicks.
pub(crate) async fn run(mesh: &Mesh, pause_max: u64) -> Result<Vec<(String, u64)>> {
    let written = mesh.submit(SESSIONS, pause_max).replace_table("web.sessions").await?;
    let sql = "SELECT clicks, count(*) FROM web.sessions GROUP BY clicks ORDER BY clicks";
    Ok(written.counters.into_iter().chain(mesh.sql(sql, ()).await?).collect())
}

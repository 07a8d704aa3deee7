use clap::Args;
use shoal_gateway::Client;
use shoal_gateway::view::OwnedStreamView;
use shoal_types::{LiveKind, ObjectName, ViewMode};

use crate::failure::Failure;
use crate::target::Target;
use crate::{object_name, stdout, units};

/// List the sources, materialized views and sinks, with their rows and lag.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal streams
  shoal streams --json
  shoal stat live/hot     all about one of them")]
pub struct StreamsArgs {
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl StreamsArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let streams = self.target.client()?.streams().await?;
        if self.json {
            return stdout::json(&streams);
        }
        if streams.is_empty() {
            eprintln!("there are none; begin with: shoal sql \"CREATE SOURCE live.bids (price BIGINT)\"");
            return Ok(());
        }
        let row = |owned: &OwnedStreamView| {
            let (stream, waiting) = (&owned.stream, owned.waits_for.as_ref().map(|input| format!("waits for {input}")));
            vec![
                stream.name.clone(),
                stream.kind.as_str().to_owned(),
                units::count(stream.rows),
                units::count(stream.behind_rows),
                units::duration(stream.lag_ms),
                units::count(stream.late_rows),
                units::count(owned.set_aside),
                stream.error.clone().or(waiting).unwrap_or_default(),
            ]
        };
        let rows: Vec<_> = streams.iter().map(row).collect();
        stdout::table(&["NAME", "KIND", "ROWS", "BEHIND", "LAG", "LATE", "ASIDE", "ERROR"], &rows)
    }
}

/// Finds the stream that a word names as SQL does, such as `live.bids`. Objects have no such names.
pub(super) async fn find_dotted(word: &str, target: &Target) -> Result<Option<(Client, ObjectName)>, Failure> {
    let Some(name) = object_name::parse_stream(word).ok().filter(|_| !word.contains('/')) else { return Ok(None) };
    let Ok(client) = target.client() else { return Ok(None) };
    Ok(is_stream(&client, &name).await?.then_some((client, name)))
}

/// Whether a stream has this name. Trouble in the mesh is no answer: the next request may reach another peer.
pub(super) async fn is_stream(client: &Client, name: &ObjectName) -> Result<bool, Failure> {
    match client.stream(name).await.map_err(Failure::from) {
        Err(failure) if failure.is_mesh_error() => Err(failure),
        answer => Ok(answer.is_ok()),
    }
}

/// The lines of `shoal stat`. Those without a value are not shown.
pub(super) async fn describe(client: &Client, owned: OwnedStreamView) -> Result<Vec<(&'static str, String)>, Failure> {
    let is_fed = owned.stream.kind == LiveKind::Source && owned.stream.connector.is_some();
    let behind = if is_fed { units::count(owned.stream.behind_rows) } else { String::new() };
    let OwnedStreamView {
        stream, owner, set_aside, set_aside_reason, unknown_fields, waits_for, retained_bytes, ..
    } = owned;
    let aside = set_aside_reason.map(|reason| {
        format!("{} in '{}.errors'; the last: {reason}", units::counted(set_aside, "record", "records"), stream.name)
    });
    let counted =
        |(field, values): (&String, &u64)| format!("{field:?} ({})", units::counted(*values, "value", "values"));
    let left_out: Vec<_> = unknown_fields.iter().map(counted).collect();
    let members = client.status().await?.members;
    let keeper = members.into_iter().find(|member| Some(&member.id) == stream.keeper.as_ref());
    let columns: Vec<_> = stream.columns.iter().map(|(name, kind)| format!("{name} {kind}")).collect();
    let mut lines = vec![
        ("name", stream.name),
        ("kind", stream.kind.to_string()),
        ("kept", stream.mode.map(mode_in_words).unwrap_or_default().to_owned()),
        ("because", stream.why_recomputed.unwrap_or_default()),
        ("columns", columns.join(", ")),
        ("connector", stream.connector.unwrap_or_default()),
        ("rows", format!("{} in {}", units::count(stream.rows), units::bytes(stream.bytes))),
    ];
    if stream.appends > stream.dropped_appends {
        lines.push(("appends", format!("{} to {}", stream.dropped_appends + 1, stream.appends)));
    }
    for input in &stream.inputs {
        let behind = units::counted(input.behind_rows, "row", "rows");
        lines.push(("reads", format!("{} up to append {}, {behind} behind", input.name, input.read)));
    }
    if stream.kind != LiveKind::Source || is_fed {
        lines.extend([("behind", behind), ("lag", units::duration(stream.lag_ms))]);
    }
    if stream.mode == Some(ViewMode::Closing) {
        lines.push(("late", units::counted(stream.late_rows, "row", "rows")));
    }
    let watermark = stream.watermark_us.and_then(arrow::temporal_conversions::timestamp_us_to_datetime);
    let position: Vec<_> = stream.position.iter().map(|(place, offset)| format!("{place}={offset}")).collect();
    lines.extend([
        ("watermark", watermark.map(|time| time.to_string()).unwrap_or_default()),
        ("waits for", waits_for.unwrap_or_default()),
        ("set aside", aside.unwrap_or_default()),
        ("left out", left_out.join(", ")),
        ("slot keeps", retained_bytes.map(units::bytes).unwrap_or_default()),
        ("position", position.join(" ")),
        ("readers", stream.readers.join(", ")),
        ("owner", owner.map(|name| format!("the key '{name}'")).unwrap_or_default()),
        ("keeper", keeper.map(|member| member.name).or(stream.keeper).unwrap_or_default()),
        ("error", stream.error.unwrap_or_default()),
        ("modified", format!("{} UTC", units::time(stream.modified_ms))),
        ("statement", stream.statement.trim().replace('\n', "\n          ")),
    ]);
    Ok(lines)
}

const fn mode_in_words(mode: ViewMode) -> &'static str {
    match mode {
        ViewMode::Recomputed => "not at all: each read runs the whole query",
        ViewMode::Merged => "as partial results, which each read merges",
        ViewMode::Appended => "as a log of its rows",
        ViewMode::Closing => "as a log of its closed windows",
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_peer_that_goes_away_has_not_said_that_there_is_no_stream() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let client = Client::new(&listener.local_addr().unwrap().to_string()).unwrap();
        tokio::spawn(async move { while listener.accept().await.is_ok() {} });
        let answer = is_stream(&client, &ObjectName::new("live/events").unwrap()).await;
        assert!(answer.is_err_and(|failure| failure.is_mesh_error()));
    }
}

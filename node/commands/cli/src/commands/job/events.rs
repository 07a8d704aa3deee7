//! Puts the events of a job into words.

use std::collections::BTreeMap;

use shoal_gateway::Client;
use shoal_gateway::view::{EventView, TimedEvent};

use crate::units;

/// The peers' names, by id.
pub(super) struct Names(BTreeMap<String, String>);

impl Names {
    /// Asks the peer for its members' names. Empty on an error, as the names are optional.
    pub(super) async fn of(client: &Client) -> Self {
        let members = client.status().await.map(|status| status.members).unwrap_or_default();
        Self(members.into_iter().map(|member| (member.id, member.name)).collect())
    }

    /// The peer's name, or the start of its id if it has left the mesh.
    pub(super) fn get<'a>(&'a self, peer: &'a str) -> &'a str {
        self.0.get(peer).map_or_else(|| peer.get(..8).unwrap_or(peer), String::as_str)
    }
}

/// Formats an event as one line.
pub(super) fn describe_event(event: &TimedEvent, names: &Names) -> String {
    let what = match &event.event {
        EventView::Planned { stages, tasks } => {
            let stages = units::counted((*stages).into(), "stage", "stages");
            format!("planned: {stages}, {}", units::counted((*tasks).into(), "task", "tasks"))
        }
        EventView::Started { attempt, peer } => format!("{attempt} started on {}", names.get(peer)),
        EventView::Finished { attempt, peer, rows, elapsed_ms } => {
            format!(
                "{attempt} finished on {}: {} in {}",
                names.get(peer),
                units::counted(*rows, "row", "rows"),
                units::duration(*elapsed_ms)
            )
        }
        EventView::AttemptFailed { attempt, peer, error } => {
            format!("{attempt} failed on {}: {}", names.get(peer), error.message)
        }
        EventView::PeerLost { peer, running, outputs } => format!(
            "{} was lost, and with it {} running tasks and {} outputs",
            names.get(peer),
            running.len(),
            outputs.len()
        ),
        EventView::Confined { peer, link_bytes_per_second } => format!(
            "kept on {}: exchanging rows at {} Mbit/s would take longer than other peers save",
            names.get(peer),
            link_bytes_per_second.div_ceil(125_000)
        ),
        EventView::Spread => "spread over all peers".into(),
        EventView::Ended { state, error: Some(error) } => {
            format!("{}: {}", state.shown_with(Some(error)), error.message)
        }
        EventView::Ended { state, error: None } => state.as_str().into(),
    };
    let time = units::time(event.at_ms);
    format!("{}.{:03}  {what}", time.get(11..).unwrap_or(&time), event.at_ms % 1000)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_is_told_in_words_with_its_time() {
        let event =
            EventView::Finished { attempt: "1.3#0".into(), peer: "abcdefghijkl".into(), rows: 5, elapsed_ms: 12 };
        let event = TimedEvent { at_ms: 1_772_373_909_007, event };
        let names = |known: &[(&str, &str)]| {
            Names(known.iter().map(|(id, name)| ((*id).to_owned(), (*name).to_owned())).collect())
        };
        let line = describe_event(&event, &names(&[("abcdefghijkl", "office-3")]));
        assert_eq!(line, "14:05:09.007  1.3#0 finished on office-3: 5 rows in 12 ms");
        assert!(describe_event(&event, &names(&[])).contains(" on abcdefgh: "), "one that has gone has no name");
    }
}

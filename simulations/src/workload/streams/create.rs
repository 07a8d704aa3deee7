//! Creates the sources, views and sinks that `ledger::streams` draws.

use shoal_runtime::Peer;
use shoal_types::{Error, LiveDefinition, LiveKind, LiveRef, ObjectName, Result, ViewMode, WatermarkRule};

use crate::ledger::streams::{DELAY_US, ERRORS, FED, FED_OUT, PUSHED, TOTALS, WINDOWS, WINDOWS_OUT};
use crate::world::World;

/// Short, so that sources fall idle and segments expire within a run.
const IDLE_MS: u64 = 3_000;
const RETENTION_MS: u64 = 20_000;

impl World {
    /// Faults strike meanwhile.
    pub(super) async fn create_streams(&self) {
        let plain = |kind| LiveDefinition { idle_ms: IDLE_MS, ..LiveDefinition::new(kind, "") };
        let watermark = Some(WatermarkRule { column: "time".into(), delay_us: DELAY_US });
        let source = LiveDefinition { watermark, ..plain(LiveKind::Source) };
        let view = |mode| LiveDefinition { mode: Some(mode), ..plain(LiveKind::View) };
        let connected = |topic: &str, definition: LiveDefinition| LiveDefinition {
            options: [("connector".into(), "broker".into()), ("topic".into(), topic.into())].into(),
            ..definition
        };
        let all = [
            (PUSHED, source.clone(), vec![]),
            (ERRORS, plain(LiveKind::Source), vec![]),
            (FED, connected(FED, LiveDefinition { retention_ms: Some(RETENTION_MS), ..source }), vec![]),
            (TOTALS, view(ViewMode::Merged), vec![PUSHED, FED]),
            (WINDOWS, view(ViewMode::Closing), vec![PUSHED]),
            (WINDOWS_OUT, connected(WINDOWS, plain(LiveKind::Sink)), vec![WINDOWS]),
            (FED_OUT, connected(FED, plain(LiveKind::Sink)), vec![FED]),
        ];
        let mut random = self.random(&[614]);
        for (name, definition, inputs) in all {
            let request = move |peer| create(peer, name, definition.clone(), inputs.clone());
            self.insist("a creation", &mut random, request).await;
        }
    }
}

pub(super) async fn create(
    peer: Peer,
    name: &'static str,
    mut definition: LiveDefinition,
    inputs: Vec<&'static str>,
) -> Result<bool> {
    for input in inputs {
        let name = ObjectName::new(input)?;
        let live = peer.live_value(name.clone()).await?.ok_or_else(|| Error::not_found(input, ""))?;
        definition.inputs.push(LiveRef { name, id: live.id });
    }
    peer.create_live(ObjectName::new(name)?, definition).await
}

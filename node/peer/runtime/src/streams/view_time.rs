//! Keeps the time of a view going while inputs get no rows. See docs/design/streams.md.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use shoal_stream::{FeedState, QuietInput};
use shoal_types::{Live, LiveKind, ObjectName, Result};

use crate::streams::Streams;
use crate::streams::hints::POLL;

/// For some inputs of a view, by their places: the watermark that they count as having reached.
pub(super) type WatermarkFloors = BTreeMap<usize, i64>;

/// What the keeper of a view has seen of its inputs.
#[derive(Default)]
pub(super) struct ViewTime {
    looked_at: Option<Duration>,
    quiet: BTreeMap<usize, QuietInput>,
}

/// The sources that the time of one input comes from, through any views.
#[derive(Default)]
struct TimeSources {
    by_watermark: Vec<Arc<Live>>,
    by_arrival: Vec<(ObjectName, Arc<Live>)>,
    /// Whether rows may be on their way: a connector fails or is behind, or a view in between is.
    is_delayed: bool,
}

impl ViewTime {
    /// Ticks the sources whose `_at` closes a window, and returns the floors that the next step is to set.
    pub(super) async fn advance(
        &mut self,
        streams: &Arc<Streams>,
        view: &Live,
        inputs: &[Arc<Live>],
    ) -> Result<WatermarkFloors> {
        let (now, mut floors) = (streams.ports.clock.now(), WatermarkFloors::new());
        let needs_time = view.definition.is_append_only() || view.definition.retention_ms.is_some();
        if !needs_time || self.looked_at.is_some_and(|at| now < at + POLL / 2) {
            return Ok(floors);
        }
        self.looked_at = Some(now);
        let clocks = streams.engine()?.clocks(&view.definition)?;
        if clocks.window_ends.is_empty() && clocks.by_watermark.len() < 2 {
            return Ok(floors);
        }
        let watermark = |at: usize| inputs[at].log.end.watermark_us.max(view.read[at].watermark_us);
        let named = |at: usize| (view.definition.inputs[at].name.clone(), inputs[at].clone());
        let greatest_us = clocks.by_watermark.iter().filter_map(|at| watermark(*at)).max();
        let mut ticked: Vec<_> = clocks.by_arrival.iter().map(|at| named(*at)).collect();
        // A floor beyond an input that is not idle would make rows late for windows that are open.
        let mut limit_us = i64::MAX;
        for &at in &clocks.by_watermark {
            let sources = streams.time_sources(named(at)).await?;
            let rows = sources.by_watermark.iter().map(|source| source.log.end.rows).sum();
            let wait = sources.wait();
            let floor = greatest_us.and_then(|us| self.quiet.entry(at).or_default().observe(rows, wait, us, now));
            floors.extend(floor.map(|us| (at, us)));
            limit_us = limit_us.min(floor.max(watermark(at)).unwrap_or(i64::MIN));
            ticked.extend(sources.by_arrival);
        }
        streams.tick(&ticked, &clocks.window_ends).await?;
        let is_raised = |at: &usize| {
            limit_us > watermark(*at).unwrap_or(i64::MIN) && view.read[*at].rows == inputs[*at].log.end.rows
        };
        Ok(floors.into_keys().filter(is_raised).map(|at| (at, limit_us)).collect())
    }
}

impl TimeSources {
    /// How long they are waited for; `None` is for ever.
    fn wait(&self) -> Option<Duration> {
        let waits: Option<Vec<_>> = self.by_watermark.iter().map(|source| shoal_stream::wait_for(source)).collect();
        waits?.into_iter().max().filter(|_| !self.is_delayed)
    }
}

impl Streams {
    async fn time_sources(&self, input: (ObjectName, Arc<Live>)) -> Result<TimeSources> {
        let (mut sources, mut open, mut seen) = (TimeSources::default(), vec![input], BTreeSet::new());
        while let Some((name, live)) = open.pop() {
            sources.is_delayed |= live.error.is_some() || FeedState::of(&live).behind > 0;
            if live.definition.kind == LiveKind::Source {
                sources.by_watermark.push(live);
                continue;
            }
            let clocks = self.engine()?.clocks(&live.definition)?;
            for (at, (input, read)) in live.definition.inputs.iter().zip(&live.read).enumerate() {
                // A broken view says so itself.
                let Ok(found) = self.read_input(&name, &live, at).await else {
                    sources.is_delayed = true;
                    continue;
                };
                sources.is_delayed |= found.log.end.rows > read.rows;
                if clocks.by_arrival.contains(&at) {
                    sources.by_arrival.push((input.name.clone(), found));
                } else if clocks.by_watermark.contains(&at) && seen.insert(input.name.clone()) {
                    open.push((input.name.clone(), found));
                }
            }
        }
        Ok(sources)
    }

    /// Adds an append without rows to each source whose `_at` is behind the end of a window that has passed.
    async fn tick(self: &Arc<Self>, sources: &[(ObjectName, Arc<Live>)], window_ends: &[(i64, i64)]) -> Result<()> {
        let logs = sources.iter().map(|(_, source)| &source.log).filter(|log| log.end.rows > 0);
        let last_rows_us = logs.map(|log| log.segments.last().map_or(log.start, |it| it.end).at_us).max();
        for (name, source) in sources {
            let due_us = last_rows_us.and_then(|us| shoal_stream::next_tick_us(window_ends, source.log.end.at_us, us));
            let Some(due_us) = due_us.filter(|us| *us <= self.wall_us()) else { continue };
            let tick = |found: &mut Live| Ok(shoal_stream::commit_tick(found, due_us, self.wall_us()));
            if let Some(ticked) = self.update(name, source.id, &[], tick).await? {
                self.announce(name, &ticked);
            }
        }
        Ok(())
    }
}

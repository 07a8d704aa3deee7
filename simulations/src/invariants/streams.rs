//! What streams promise. The ledger judges each inspection and each delivery as it happens; here
//! they are counted.
//!
//! | name | promise |
//! |---|---|
//! | `events-once` | an acknowledged push and a message below a source's position are in the log once and in order, and no row ever changes. A bad message is set aside once, and a loss is reported |
//! | `watermarks-follow-rows` | a watermark follows from the log's events and idle appends alone |
//! | `positions-advance` | no mark, watermark or offset goes back |
//! | `views-are-right` | a view keeps its query over exactly the appends that it says it has read |
//! | `windows-once` | a window is emitted once, when the watermark reaches its end, with the events that were on time |
//! | `sinks-deliver` | a sink delivers whole appends in order, skips none, and is not ahead of the broker |
//! | `cleaning-keeps-rows` | a source with a primary key has the last row of each key, and no deleted one |
//!
//! The chunks that a live name lists are under `durable`. Nothing is judged once so many disks are
//! lost that a register could be forgotten, or once a disk lies.

use super::{Invariant, Moment};
use crate::ledger::streams::{
    CLEANING_KEEPS_ROWS, EVENTS_ONCE, POSITIONS_ADVANCE, SINKS_DELIVER, Streams, VIEWS_ARE_RIGHT,
    WATERMARKS_FOLLOW_ROWS, WINDOWS_ONCE,
};
use crate::world::World;

pub(super) fn all() -> Vec<Box<dyn Invariant>> {
    let mut all: Vec<Box<dyn Invariant>> = vec![Box::new(StreamsCatchUp)];
    for name in [EVENTS_ONCE, WATERMARKS_FOLLOW_ROWS, POSITIONS_ADVANCE, VIEWS_ARE_RIGHT, WINDOWS_ONCE, SINKS_DELIVER] {
        all.push(Box::new(Counted { name, count: |it| it.inspections, inspections: 0 }));
    }
    all.push(Box::new(Counted { name: CLEANING_KEEPS_ROWS, count: |it| it.cleaned_logs, inspections: 0 }));
    all
}

struct Counted {
    name: &'static str,
    count: fn(&Streams) -> u64,
    inspections: u64,
}

impl Invariant for Counted {
    fn name(&self) -> &'static str {
        self.name
    }

    fn check(&mut self, world: &World, _: Moment) -> bool {
        let inspections = (self.count)(&world.state().ledger.streams);
        std::mem::replace(&mut self.inspections, inspections) < inspections
    }
}

/// Within the time for healing every push is acknowledged, every message read, every window closed
/// and every row delivered.
struct StreamsCatchUp;

impl Invariant for StreamsCatchUp {
    fn name(&self) -> &'static str {
        "streams-catch-up"
    }

    fn check(&mut self, world: &World, moment: Moment) -> bool {
        moment == Moment::End && world.state().ledger.streams.inspections > 0
    }

    fn is_whole(&mut self, world: &World) -> bool {
        self.symptom(world).is_none()
    }

    fn symptom(&mut self, world: &World) -> Option<String> {
        world.state().ledger.streams.backlog.clone()
    }
}

//! The title of a job: the steps of its plan in a line.

use shoal_spark_plan::{Plan, RelationKind, Write, WriteTarget};
use shoal_types::shown_url;

/// Of a longer plan, the title has the first and the last steps.
const STEPS_MAX: usize = 12;

const NAME_CHARS_MAX: usize = 120;

/// Returns a title such as `Spark (fares): read trips/ → filter → group → write shop.fares`.
pub(crate) fn title(application: Option<&str>, plan: &Plan, write: Option<&Write>) -> String {
    let mut steps: Vec<_> = plan.relations().filter_map(|(_, relation)| step(&relation.kind)).collect();
    steps.extend(write.map(|write| match &write.target {
        WriteTarget::Path(path) => named("write", &shown_url(path)),
        WriteTarget::Table { name, .. } | WriteTarget::Insert { name, .. } => named("write", &name.join(".")),
        WriteTarget::Change(change) => {
            named(&change.operation().to_lowercase(), &shown_url(write.options.get("path").map_or("", String::as_str)))
        }
        WriteTarget::Unnamed => "write".into(),
    }));
    steps.dedup();
    if steps.len() > STEPS_MAX {
        steps.splice(STEPS_MAX / 2..steps.len() - STEPS_MAX / 2, ["…".to_owned()]);
    }
    let application = application.map(|name| format!(" ({})", cut(name))).unwrap_or_default();
    format!("Spark{application}: {}", steps.join(" → "))
}

/// Steps that only name things have no word.
fn step(kind: &RelationKind) -> Option<String> {
    use RelationKind::*;
    let word = match kind {
        Table { name, .. } | View { name, .. } => return Some(named("read", &name.join("."))),
        Read(read) => return Some(named("read", &read.paths.first().map(|path| shown_url(path)).unwrap_or_default())),
        TableFunction { name, .. } => return Some(cut(name)),
        Stream(shoal_spark_plan::StreamStep::Source(reader)) => return step(reader),
        Local { .. } | Values(_) => "local rows",
        Range { .. } => "range",
        Project { .. } | WithColumns { .. } | Drop { .. } | ToSchema { .. } => "select",
        Filter { .. } | Having { .. } | DropNa { .. } => "filter",
        Aggregate(_) => "group",
        Sort { .. } => "sort",
        Join(_) => "join",
        SetOperation(set) => return Some(format!("{:?}", set.operator).to_lowercase()),
        Limit { .. } | Offset { .. } | Tail { .. } => "limit",
        Deduplicate { .. } => "distinct",
        Sample { .. } => "sample",
        Statistic { .. } => "statistics",
        MapPartitions { .. } | MapGroups { .. } => "Python",
        AsText { .. } => "show",
        _ => return None,
    };
    Some(word.into())
}

fn named(verb: &str, name: &str) -> String {
    format!("{verb} {}", cut(name))
}

fn cut(name: &str) -> String {
    name.chars().take(NAME_CHARS_MAX).collect()
}

//! Finds the steps of a plan that a stream flows through, and refuses those that micro-batches would get wrong.

use std::collections::BTreeMap;
use std::fmt::Display;

use shoal_spark_plan::{
    Expression, JoinType, Plan, RelationId, RelationKind, SetOperator, Settings, StreamStep, spark_error, unsupported,
    with_stack,
};
use shoal_types::{Error, Result};

use super::options::illegal_argument;
use super::plan_edits::{Place, has_part};
use super::state::is_aggregate_call;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum OutputMode {
    Append,
    Update,
    Complete,
}

impl OutputMode {
    pub(super) fn parse(text: &str) -> Result<Self> {
        match text.to_lowercase().as_str() {
            "" | "append" => Ok(Self::Append),
            "update" => Ok(Self::Update),
            "complete" => Ok(Self::Complete),
            _ => Err(illegal_argument(format_args!("The output mode is append, update or complete, not '{text}'."))),
        }
    }

    /// `class` is `OPERATION` or `DATASOURCE`.
    pub(super) fn refusal(self, class: &str, what: impl Display) -> Error {
        let name = ["append", "update", "complete"][self as usize];
        let message = format!("Invalid streaming output mode: {name}. It is not supported for {what}.");
        spark_error(&format!("STREAMING_OUTPUT_MODE.UNSUPPORTED_{class}"), message)
    }
}

/// The steps that a micro-batch replaces, each after those below it.
#[derive(Default)]
pub(super) struct StreamSteps {
    /// Each distinct reader, with its uses.
    pub sources: Vec<(RelationKind, Vec<Place>)>,
    pub watermarks: Vec<Place>,
    pub stateful: Vec<Place>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Flow {
    Static,
    Rows,
    /// Rows of two streams, whose event times may lie behind the watermark.
    Joined,
    Groups,
}

struct Analysis<'a> {
    mode: OutputMode,
    settings: &'a Settings,
    steps: StreamSteps,
    visited: BTreeMap<Place, Flow>,
}

pub(super) fn analyze(plan: &Plan, root: RelationId, mode: OutputMode, settings: &Settings) -> Result<StreamSteps> {
    let mut analysis = Analysis { mode, settings, steps: StreamSteps::default(), visited: BTreeMap::new() };
    match analysis.visit(plan, &[], root)? {
        Flow::Static => Err(spark_error("WRITE_STREAM_NOT_ALLOWED", "`writeStream` needs a streaming DataFrame.")),
        Flow::Rows | Flow::Joined if mode == OutputMode::Complete => {
            Err(mode.refusal("OPERATION", "queries without an aggregation"))
        }
        Flow::Rows | Flow::Joined | Flow::Groups => Ok(analysis.steps),
    }
}

impl Analysis<'_> {
    fn visit(&mut self, plan: &Plan, views: &[RelationId], id: RelationId) -> Result<Flow> {
        let place = Place { views: views.to_vec(), id };
        if let Some(flow) = self.visited.get(&place) {
            return Ok(*flow);
        }
        let flow = match &plan[id].kind {
            RelationKind::View { plan, root, .. } => self.visit(plan, &[views, &[id]].concat(), *root)?,
            RelationKind::Stream(StreamStep::Source(read)) => {
                match self.steps.sources.iter_mut().find(|(known, _)| *known == **read) {
                    Some((_, uses)) => uses.push(place.clone()),
                    None => self.steps.sources.push(((**read).clone(), vec![place.clone()])),
                }
                Flow::Rows
            }
            kind => {
                let inputs: Vec<_> = kind.clone().inputs_mut().into_iter().map(|input| *input).collect();
                let flows = inputs.into_iter().map(|input| with_stack(|| self.visit(plan, views, input)));
                let flows = flows.collect::<Result<Vec<_>>>()?;
                self.step(kind, &flows, place.clone())?
            }
        };
        self.visited.insert(place, flow);
        Ok(flow)
    }

    fn step(&mut self, kind: &RelationKind, inputs: &[Flow], place: Place) -> Result<Flow> {
        use RelationKind::*;
        let flow = inputs.iter().copied().max().unwrap_or(Flow::Static);
        if flow == Flow::Static {
            return Ok(flow);
        }
        let computed = match kind {
            Project { expressions: list, .. } | WithColumns { aliases: list, .. } => &list[..],
            Aggregate(aggregate) => &aggregate.outputs,
            Filter { condition, .. } | Having { condition, .. } => std::slice::from_ref(condition),
            _ => &[],
        };
        let has = |test: &dyn Fn(&Expression) -> bool| computed.iter().any(|it| has_part(it, test));
        if has(&|part| matches!(part, Expression::Window(_))) {
            let what = "A stream has no window functions. Group by window(…), or use foreachBatch.";
            return Err(spark_error("NON_TIME_WINDOW_NOT_SUPPORTED_IN_STREAMING", what));
        }
        if has(&|part| matches!(part, Expression::Function { name, .. } if name == "monotonically_increasing_id")) {
            return Err(refusal("monotonically_increasing_id"));
        }
        let has_aggregate = has(&|part| is_aggregate_call(part, self.settings));
        let is_whole = flow == Flow::Groups && self.mode == OutputMode::Complete;
        Err(refusal(match kind {
            Aggregate(_) => return self.stateful(place, flow).map(|()| Flow::Groups),
            Project { .. } if has_aggregate => return self.stateful(place, flow).map(|()| Flow::Groups),
            Deduplicate { .. } | Stream(StreamStep::DeduplicateWithinWatermark { .. }) => {
                return self.stateful(place, flow).map(|()| flow);
            }
            Stream(_) if flow > Flow::Rows => "withWatermark after an aggregation or a join of streams",
            Stream(_) => {
                self.steps.watermarks.push(place);
                return Ok(flow);
            }
            Join(join) => match (inputs, join.join_type) {
                ([_, Flow::Static], JoinType::Right | JoinType::Full) => "an outer join that keeps the static side",
                ([_, Flow::Static], _) => return Ok(flow),
                ([Flow::Static, _], JoinType::Inner | JoinType::Cross | JoinType::Right) => return Ok(flow),
                ([Flow::Static, _], _) => "an outer, semi or anti join that keeps the static side",
                ([Flow::Rows, Flow::Rows], JoinType::Inner) if self.mode == OutputMode::Append && !join.is_lateral => {
                    return self.stateful(place, flow).map(|()| Flow::Joined);
                }
                _ => {
                    let remedy =
                        "a query in the mode append may have one inner join of two streams that are not aggregated";
                    return Err(unsupported("this join of streams", remedy));
                }
            },
            SetOperation(set) if set.operator != SetOperator::Union || !set.is_all => {
                "INTERSECT, EXCEPT and UNION DISTINCT"
            }
            SetOperation(_) if flow == Flow::Groups || inputs.contains(&Flow::Static) => {
                "a union with a static or an aggregated DataFrame"
            }
            Having { .. } if flow != Flow::Groups && has_aggregate => "HAVING without an aggregation",
            Sort { .. } if !is_whole => "sorting, except of aggregates in the mode complete,",
            Limit { .. } if !is_whole => "limit, except of aggregates in the mode complete,",
            Offset { .. } | Tail { .. } => "offset and tail",
            Observed { .. } => "observe",
            Sample { .. } => "sampling",
            Transpose { .. } | Statistic { .. } => "statistics and transpose",
            _ => return Ok(flow),
        }))
    }

    fn stateful(&mut self, place: Place, input: Flow) -> Result<()> {
        self.steps.stateful.push(place);
        if input > Flow::Rows {
            Err(refusal("an aggregation or dropDuplicates after an aggregation or a join of streams"))
        } else {
            Ok(())
        }
    }
}

pub(super) fn refusal(what: impl Display) -> Error {
    unsupported(format_args!("{what} in a streaming query"), "foreachBatch can apply it to each micro-batch")
}

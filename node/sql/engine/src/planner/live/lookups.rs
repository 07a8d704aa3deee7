//! Finds the lookups that lead from a key of a recomputed view to all rows that its row depends on.
//!
//! ```text
//! Projection: o.id, c.name               0: orders     by id, from id of the view
//!   Left Join: o.customer = c.id         1: customers  by id, from customer of 0
//!     TableScan: orders o
//!     TableScan: customers c
//! ```

use arrow::datatypes::DataType;
use datafusion::common::NullEquality;
use datafusion::logical_expr::utils::{grouping_set_to_exprlist, split_conjunction};
use datafusion::logical_expr::{BinaryExpr, Distinct, Expr, Join, JoinType, LogicalPlan, Operator, TableScan};
use serde::{Deserialize, Serialize};
use shoal_optimizer::{TimeWindow, without_alias};
use shoal_types::{LiveDefinition, LiveKind};

use super::change_log::key_columns;
use super::facts::is_hidden_in;
use super::keep::{FollowedInputs, can_be_looked_up};
use super::snapshot::{LiveSnapshot, WantedRows};
use crate::relations::columns::place_of;

/// How the rows of one scan are found.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Lookup {
    /// The place of its source in [`LiveDefinition::inputs`].
    pub input: usize,
    pub columns: Vec<String>,
    /// The earlier lookup whose rows have the values of those columns. For the first, the view has them.
    pub parent: Option<usize>,
    pub parent_columns: Vec<String>,
}

/// For each column of a node, the lookup and the column whose values it passes on.
type Origins = Vec<Option<(usize, String)>>;

/// The columns of a node by which its rows are wanted: the place of each, and the column of the parent that it equals.
struct WantedBy {
    parent: Option<usize>,
    columns: Vec<(usize, String)>,
}

struct LookupPlanner<'a> {
    view: &'a LiveDefinition,
    followed: &'a FollowedInputs,
    live: &'a [LiveSnapshot],
    lookups: Vec<Lookup>,
}

/// Returns a lookup for each scan of a source; `None` if a row of the view may depend on rows that none finds.
pub(crate) fn plan_lookups(
    view: &LiveDefinition,
    plan: &LogicalPlan,
    followed: &FollowedInputs,
    live: &[LiveSnapshot],
) -> Option<Vec<Lookup>> {
    let logs_all_changes = |it: &LiveSnapshot| {
        it.work == WantedRows::Read && it.definition.kind == LiveKind::Source && it.definition.retention_ms.is_none()
    };
    let key = view.primary_key().filter(|_| live.iter().all(logs_all_changes))?;
    let columns = key.into_iter().map(|at| (at, plan.schema().field(at).name().clone())).collect();
    let mut planner = LookupPlanner { view, followed, live, lookups: Vec::new() };
    planner.visit(plan, &WantedBy { parent: None, columns }, &[])?;
    Some(planner.lookups)
}

impl WantedBy {
    /// The same for an input, without the columns that have no place there.
    fn below(&self, place: impl Fn(usize) -> Option<usize>) -> Self {
        let columns = self.columns.iter().filter_map(|(at, name)| Some((place(*at)?, name.clone()))).collect();
        Self { parent: self.parent, columns }
    }
}

impl LookupPlanner<'_> {
    /// `filters` are the terms of a WHERE above, with nothing but joins in between.
    fn visit(&mut self, node: &LogicalPlan, by: &WantedBy, filters: &[&Expr]) -> Option<Origins> {
        let mut origins = match node {
            _ if !self.followed.stands_alone(node) => return None,
            LogicalPlan::TableScan(scan) => self.scan(scan, by)?,
            LogicalPlan::Join(join) => self.join(join, by, filters)?,
            LogicalPlan::Filter(it) => {
                self.visit(&it.input, by, &[filters, &split_conjunction(&it.predicate)].concat())?
            }
            LogicalPlan::SubqueryAlias(it) => self.visit(&it.input, by, &[])?,
            LogicalPlan::Sort(it) if it.fetch.is_none() => self.visit(&it.input, by, &[])?,
            LogicalPlan::Distinct(Distinct::All(input)) => self.visit(input, by, &[])?,
            LogicalPlan::Projection(it) if TimeWindow::of(it).is_none() => self.computed(&it.expr, &it.input, by)?,
            LogicalPlan::Aggregate(it) if !it.group_expr.iter().any(|key| matches!(key, Expr::GroupingSet(_))) => {
                self.computed(grouping_set_to_exprlist(&it.group_expr).ok()?, &it.input, by)?
            }
            LogicalPlan::Distinct(Distinct::On(it)) => {
                let is_key =
                    |at: usize| Some(has_column(&it.on_expr, &it.input, place_of(&it.select_expr[at], &it.input)?));
                self.computed(&it.select_expr, &it.input, &by.below(|at| is_key(at)?.then_some(at)))?
            }
            LogicalPlan::Window(it) => {
                let is_partition = |at: usize| {
                    it.window_expr.iter().all(|call| {
                        matches!(without_alias(call), Expr::WindowFunction(call)
                            if has_column(&call.params.partition_by, &it.input, at))
                    })
                };
                self.visit(&it.input, &by.below(|at| is_partition(at).then_some(at)), &[])?
            }
            _ => return None,
        };
        origins.resize(node.schema().fields().len(), None);
        Some(origins)
    }

    fn computed<'e>(
        &mut self,
        exprs: impl IntoIterator<Item = &'e Expr>,
        input: &LogicalPlan,
        by: &WantedBy,
    ) -> Option<Origins> {
        let places: Vec<Option<usize>> = exprs.into_iter().map(|expr| place_of(expr, input)).collect();
        let origins = self.visit(input, &by.below(|at| *places.get(at)?), &[])?;
        Some(places.into_iter().map(|at| origins[at?].clone()).collect())
    }

    fn scan(&mut self, scan: &TableScan, by: &WantedBy) -> Option<Origins> {
        let source = self.live.iter().find(|it| it.reference.table_reference() == scan.table_name)?;
        let input = self.view.inputs.iter().position(|input| input.name.as_str() == source.name)?;
        let origins = scan.projected_schema.fields().iter().map(|field| {
            let is_indexed = can_be_looked_up(field.data_type()) && !is_hidden_in(&source.definition, field.name());
            is_indexed.then(|| (self.lookups.len(), field.name().clone()))
        });
        let (origins, key): (Origins, _) = (origins.collect(), key_columns(&source.definition));
        let pairs: Vec<(String, String)> =
            by.columns.iter().filter_map(|(at, other)| Some((origins[*at].clone()?.1, other.clone()))).collect();
        let of_key: Option<Vec<_>> = key.iter().map(|name| pairs.iter().find(|it| it.0 == *name).cloned()).collect();
        let (columns, parent_columns): (Vec<_>, _) =
            of_key.filter(|it| !it.is_empty()).unwrap_or(pairs).into_iter().unzip();
        // All scans of a source read the same rows, and the first scan must read none but its own.
        let can_share = |other: &Lookup| other.parent.is_some() && other.columns == key && columns == key;
        if columns.is_empty() || !self.lookups.iter().filter(|other| other.input == input).all(can_share) {
            return None;
        }
        self.lookups.push(Lookup { input, columns, parent: by.parent, parent_columns });
        Some(origins)
    }

    /// One side leads: each row of the join stems from one of its rows. The other is looked up from it.
    fn join(&mut self, join: &Join, by: &WantedBy, filters: &[&Expr]) -> Option<Origins> {
        use JoinType as J;
        let (may_lead, shows_both): (&[usize], _) = match join.join_type {
            _ if join.null_aware || join.null_equality == NullEquality::NullEqualsNull => return None,
            J::Inner => (&[1, 0], true),
            J::Left => (&[0], true),
            J::Right => (&[1], true),
            J::LeftSemi | J::LeftAnti | J::LeftMark => (&[0], false),
            J::RightSemi | J::RightAnti | J::RightMark => (&[1], false),
            J::Full => return None,
        };
        let sides = [join.left.as_ref(), join.right.as_ref()];
        let widths = sides.map(|side| side.schema().fields().len());
        let wanted_of = |side: usize| {
            let start = if shows_both { side * widths[0] } else { 0 };
            by.below(|at| at.checked_sub(start).filter(|at| *at < widths[side]))
        };
        let growing = may_lead.iter().copied().filter(|side| self.followed.grows(sides[*side]));
        let lead = growing.max_by_key(|side| wanted_of(*side).columns.len())?;
        let mut origins = widths.map(|width| vec![None; width]);
        origins[lead] = self.visit(sides[lead], &wanted_of(lead), filters)?;
        if self.followed.grows(sides[1 - lead]) {
            let filters = if join.join_type == J::Inner { filters } else { &[] };
            let equal = equal_columns(join, filters);
            let links: Vec<_> =
                equal.iter().filter_map(|it| Some((it[1 - lead], origins[lead][it[lead]].clone()?))).collect();
            let from = |parent: usize| {
                let own = links.iter().filter(|(_, (lookup, _))| *lookup == parent);
                WantedBy { parent: Some(parent), columns: own.map(|(at, (_, name))| (*at, name.clone())).collect() }
            };
            let by = (0..self.lookups.len()).map(from).max_by_key(|by| by.columns.len())?;
            origins[1 - lead] = self.visit(sides[1 - lead], &by, filters)?;
        }
        Some(if shows_both { origins.concat() } else { origins[lead].clone() })
    }
}

fn has_column(exprs: &[Expr], input: &LogicalPlan, at: usize) -> bool {
    exprs.iter().any(|expr| place_of(expr, input) == Some(at))
}

/// The places of a left and a right column that are equal in each pair of rows.
fn equal_columns(join: &Join, filters: &[&Expr]) -> Vec<[usize; 2]> {
    let terms = join.filter.iter().flat_map(split_conjunction).chain(filters.iter().copied());
    let equal = terms.filter_map(|term| match without_alias(term) {
        Expr::BinaryExpr(BinaryExpr { left, op: Operator::Eq, right }) => Some((left.as_ref(), right.as_ref())),
        _ => None,
    });
    let sides = |left, right| Some([compared_column(left, &join.left)?, compared_column(right, &join.right)?]);
    let equal = equal.chain(join.on.iter().map(|(left, right)| (left, right)));
    equal.filter_map(|(one, other)| sides(one, other).or(sides(other, one))).collect()
}

/// The place of a column, which may be cast if that changes no value.
fn compared_column(expr: &Expr, rows: &LogicalPlan) -> Option<usize> {
    let Expr::Cast(cast) = without_alias(expr) else { return place_of(expr, rows) };
    let at = place_of(&cast.expr, rows)?;
    let types = [rows.schema().field(at).data_type(), cast.field.data_type()];
    (types.into_iter().all(DataType::is_integer) || types.into_iter().all(DataType::is_string)).then_some(at)
}

//! Follows spelled columns through a plan, to know which of them an expression passes on.

use std::collections::{BTreeSet, HashMap};

use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, DFSchema, Result as DfResult, TableReference};
use datafusion::logical_expr::{Distinct, Expr, ExprSchemable, LogicalPlan, Subquery};
use shoal_arrow::function_names::{DECIMAL_COMMA, JSON_DELETE, JSON_DOCUMENT, JSON_EXTRACT, JSON_MERGE};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_tables::spelling::{PlainFunction, is_reader};

use super::SpelledOrigin;

/// The indexes of the spelled columns whose values an expression or a column has.
pub(super) type Origins = BTreeSet<usize>;

/// The index of each spelled column that a pass follows, by its table and its name.
pub(super) type FollowedColumns = HashMap<TableReference, HashMap<String, usize>>;

/// Functions that return one of their arguments.
const CHOOSERS: [&str; 4] = ["coalesce", "nvl", "ifnull", "nullif"];

/// Aggregates and window functions that return their first argument at some row.
const PICKERS: [&str; 7] = ["first_value", "last_value", "nth_value", "any_value", "lag", "lead", "mode"];

/// Functions after which a text still spells what it did.
const TIDYING: [&str; 6] = ["btrim", "ltrim", "rtrim", "upper", "lower", "replace"];

/// The columns that the expressions of a node can name.
#[derive(Clone)]
pub(super) struct OriginScope<'a> {
    pub schema: DFSchema,
    pub columns: HashMap<Column, Origins>,
    /// The columns of the queries around a subquery.
    pub outer: HashMap<Column, Origins>,
    /// The first column of each subquery in the node's expressions.
    pub subqueries: Vec<(Subquery, Origins)>,
    /// Whether `min`, `max` and their kin pass a column on. They do unless they read it.
    pub follows_extremes: bool,
    /// The origin of the texts that are marked as documents, if they are followed.
    pub documents: Option<usize>,
    /// The followed columns, if their values are also followed where no reader does: into lists, structs and `trim`.
    pub derived_from: Option<&'a [SpelledOrigin]>,
}

impl OriginScope<'_> {
    /// `inputs` has the origins of the columns of each of the node's inputs.
    pub(super) fn of(node: &LogicalPlan, inputs: &[Vec<Origins>], outer: &HashMap<Column, Origins>) -> Self {
        let (mut schema, mut columns) = (DFSchema::empty(), HashMap::new());
        for (input, origins) in node.inputs().into_iter().zip(inputs) {
            schema.merge(input.schema());
            let all = input.schema().columns().into_iter().zip(origins.iter().cloned());
            columns.extend(all.filter(|(_, origins)| !origins.is_empty()));
        }
        Self {
            schema,
            columns,
            outer: outer.clone(),
            subqueries: Vec::new(),
            follows_extremes: false,
            documents: None,
            derived_from: None,
        }
    }

    pub(super) fn origins(&self, expr: &Expr) -> Origins {
        let of_all = |exprs: &mut dyn Iterator<Item = &Expr>| exprs.flat_map(|expr| self.origins(expr)).collect();
        match expr {
            Expr::Column(column) => self.of_column(column),
            Expr::OuterReferenceColumn(_, column) => self.outer.get(column).cloned().unwrap_or_default(),
            Expr::Alias(alias) => self.origins(&alias.expr),
            Expr::ScalarSubquery(subquery) => self.of_subquery(subquery),
            Expr::Case(case) => {
                of_all(&mut case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr).map(AsRef::as_ref))
            }
            _ if is_document_mark(expr) => self.documents.into_iter().collect(),
            Expr::ScalarFunction(call)
                if is_chooser(call.name()) || is_reader(call.name()) || call.name() == DECIMAL_COMMA =>
            {
                of_all(&mut call.args.iter())
            }
            Expr::AggregateFunction(call) if PICKERS.contains(&call.func.name()) => {
                of_all(&mut call.params.args.iter().take(1))
            }
            Expr::WindowFunction(call) if PICKERS.contains(&call.fun.name()) => {
                of_all(&mut call.params.args.iter().take(1))
            }
            _ if self.follows_extremes => of_all(&mut chosen_among(expr).iter()),
            _ => self.derived_from.map(|spelled| self.derived_origins(expr, spelled)).unwrap_or_default(),
        }
    }

    /// Follows values through the calls that put them into a nested value, take them out of one, or only tidy them.
    fn derived_origins(&self, call: &Expr, spelled: &[SpelledOrigin]) -> Origins {
        let (name, args) = match call {
            Expr::ScalarFunction(call) => (call.name(), &call.args),
            Expr::AggregateFunction(call) => (call.func.name(), &call.params.args),
            Expr::WindowFunction(call) => (call.fun.name(), &call.params.args),
            _ => return Origins::new(),
        };
        let mut origins: Origins = args.iter().flat_map(|arg| self.origins(arg)).collect();
        if name == "get_field" {
            for member in args.iter().filter_map(|arg| arg.as_literal()?.try_as_str()?) {
                origins.retain(|at| spelled[*at].column.may_be_in_member(member));
            }
        }
        let is_nested = |expr: &Expr| expr.get_type(&self.schema).is_ok_and(|of| of.is_nested());
        let keeps_values = || match name {
            _ if name.contains("string") || name.contains("regexp") || name.contains("json") => false,
            _ => TIDYING.contains(&name) || is_nested(call) || args.first().is_some_and(is_nested),
        };
        if origins.is_empty() || keeps_values() { origins } else { Origins::new() }
    }

    pub(super) fn of_subquery(&self, subquery: &Subquery) -> Origins {
        let known =
            self.subqueries.iter().find(|(known, _)| std::sync::Arc::ptr_eq(&known.subquery, &subquery.subquery));
        known.map(|(_, origins)| origins.clone()).unwrap_or_default()
    }

    fn of_column(&self, column: &Column) -> Origins {
        let qualified = || self.schema.qualified_field_from_column(column).ok().map(Column::from);
        self.columns.get(column).or_else(|| self.columns.get(&qualified()?)).cloned().unwrap_or_default()
    }

    /// Returns the origins of the columns of the node that this is the scope of.
    pub(super) fn outputs(
        &self,
        node: &LogicalPlan,
        inputs: &[Vec<Origins>],
        followed: &FollowedColumns,
    ) -> Vec<Origins> {
        let of_exprs = |exprs: &[Expr]| exprs.iter().map(|expr| self.origins(expr)).collect::<Vec<_>>();
        let columns = node.schema().columns();
        // The last columns are computed, and the others keep the names that they have in the inputs.
        let ending_with = |computed: &[Expr]| {
            let passed = columns.iter().take(columns.len().saturating_sub(computed.len()));
            passed
                .map(|column| self.columns.get(column).cloned().unwrap_or_default())
                .chain(of_exprs(computed))
                .collect()
        };
        match node {
            LogicalPlan::TableScan(scan) => {
                let of_table = followed.get(&scan.table_name);
                columns
                    .iter()
                    .map(|column| of_table.and_then(|it| it.get(&column.name)).copied().into_iter().collect())
                    .collect()
            }
            LogicalPlan::Projection(projection) => of_exprs(&projection.expr),
            LogicalPlan::Distinct(Distinct::On(distinct)) => of_exprs(&distinct.select_expr),
            LogicalPlan::Values(values) if self.documents.is_some() => {
                let at_place = |at: usize| values.values.iter().filter_map(move |row| row.get(at));
                (0..columns.len()).map(|at| at_place(at).flat_map(|value| self.origins(value)).collect()).collect()
            }
            LogicalPlan::Unnest(unnest) => {
                let of_input = |at: &usize| inputs.first().and_then(|input| input.get(*at)).cloned();
                unnest.dependency_indices.iter().map(|at| of_input(at).unwrap_or_default()).collect()
            }
            LogicalPlan::Window(window) => ending_with(&window.window_expr),
            LogicalPlan::Aggregate(aggregate) => {
                let mut outputs: Vec<Origins> = ending_with(&aggregate.aggr_expr);
                if !matches!(aggregate.group_expr[..], [Expr::GroupingSet(_)]) {
                    outputs.iter_mut().zip(of_exprs(&aggregate.group_expr)).for_each(|(output, key)| *output = key);
                }
                outputs
            }
            LogicalPlan::SubqueryAlias(_) | LogicalPlan::Union(_) | LogicalPlan::RecursiveQuery(_) => {
                let at_place =
                    |at: usize| inputs.iter().filter_map(|input| input.get(at)).flatten().copied().collect::<Origins>();
                (0..columns.len()).map(at_place).collect()
            }
            _ => ending_with(&[]),
        }
    }
}

/// The name that stands for a table in the origin of the texts that a query casts to `jsonb`.
pub(super) fn marked_documents() -> TableReference {
    TableReference::bare(JSON_DOCUMENT)
}

pub(super) fn marks_documents(plan: &LogicalPlan) -> DfResult<bool> {
    let stop_if = |is_found| if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue };
    let search = plan.dyn_apply_with_subqueries(|node| {
        node.dyn_apply_expressions(|expr| expr.exists(|part| Ok(is_document_mark(part))).map(stop_if))
    });
    Ok(search? == TreeNodeRecursion::Stop)
}

fn is_document_mark(expr: &Expr) -> bool {
    matches!(expr, Expr::ScalarFunction(call) if call.name() == JSON_DOCUMENT)
}

pub(super) fn is_chooser(function: &str) -> bool {
    CHOOSERS.contains(&function)
}

/// Returns the operands of which a call gives the least or the greatest, or a document that it makes of them.
fn chosen_among(call: &Expr) -> &[Expr] {
    use PlainFunction::{NumberChoice, TextOfChoice, TimeChoice};
    let (name, args) = match call {
        Expr::ScalarFunction(own)
            if matches!(PlainFunction::of(call), Some(TimeChoice | NumberChoice | TextOfChoice)) =>
        {
            return &own.args;
        }
        Expr::ScalarFunction(call) => (call.name(), &call.args),
        Expr::AggregateFunction(call) => (call.func.name(), &call.params.args),
        Expr::WindowFunction(call) => (call.fun.name(), &call.params.args),
        // A key's text gets its earlier type.
        Expr::Cast(given) if PlainFunction::of(&given.expr) == Some(TextOfChoice) => {
            return std::slice::from_ref(&given.expr);
        }
        _ => return &[],
    };
    match name {
        "min" | "max" | "greatest" | "least" | JSON_MERGE | JSON_DELETE | JSON_EXTRACT => args,
        _ => &[],
    }
}

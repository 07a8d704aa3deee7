//! Tells which columns of tables an expression passes on.

use std::collections::{BTreeSet, HashMap, HashSet};

use arrow::datatypes::DataType;
use datafusion::common::tree_node::TreeNodeRecursion;
use datafusion::common::{Column, DFSchema, Result as DfResult, TableReference};
use datafusion::logical_expr::{Distinct, Expr, ExprSchemable, LogicalPlan, Subquery};
use shoal_arrow::function_names::{JSON_DELETE, JSON_DOCUMENT, JSON_EXTRACT, JSON_MERGE};
use shoal_arrow::walk::{Walk, WalkPlan};
use shoal_tables::spelling::{READ_TEXT, TextColumn, TextMeaning};

/// Functions that return one of their arguments, or a document that they make of them.
const CHOOSERS: [&str; 9] =
    ["coalesce", "nvl", "ifnull", "nullif", "greatest", "least", JSON_MERGE, JSON_DELETE, JSON_EXTRACT];

/// Functions that return their first argument at some row, or a list of it, or a part of that, or that trim or read it.
const PICKERS: [&str; 14] = [
    "first_value",
    "last_value",
    "nth_value",
    "any_value",
    "lag",
    "lead",
    "mode",
    "min",
    "max",
    "array_agg",
    "array_element",
    "array_sort",
    "btrim",
    READ_TEXT,
];

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// A column of a file, unchanged.
    Loaded,
    Document,
    /// The index of a typed or undecided text column.
    Text(usize),
}

pub(super) type Origins = BTreeSet<Origin>;

/// What a query is known to expect of the columns that a reader types.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Expectation {
    Unknown,
    /// It says `real_types => true`.
    Types,
    /// A column of text in a table gets the file's own text.
    StoredAsWritten,
    /// It is a materialized view whose state has the groups of 0.6.0.
    StoredGroups,
}

/// The columns that a pass follows.
#[derive(Default)]
pub(super) struct ColumnOrigins<'a> {
    texts: Vec<(&'a TextColumn, Expectation)>,
    by_column: HashMap<(&'a TableReference, &'a str), Origins>,
    loaded: HashSet<&'a TableReference>,
    marks_documents: bool,
}

impl<'a> ColumnOrigins<'a> {
    pub(super) fn new(marks_documents: bool) -> Self {
        Self { marks_documents, ..Self::default() }
    }

    pub(super) fn add_text(&mut self, table: &'a TableReference, text: &'a TextColumn, expectation: Expectation) {
        let origin = match text.meaning {
            TextMeaning::Document => Origin::Document,
            _ => Origin::Text(self.texts.len()),
        };
        self.texts.push((text, expectation));
        self.by_column.entry((table, &text.path[0])).or_default().insert(origin);
    }

    pub(super) fn add_loaded(&mut self, table: &'a TableReference) {
        self.loaded.insert(table);
    }

    pub(super) fn is_empty(&self) -> bool {
        self.texts.is_empty() && self.loaded.is_empty() && !self.marks_documents
    }

    pub(super) fn meaning(&self, origin: Origin) -> Option<&'a TextMeaning> {
        Some(&self.text(origin)?.0.meaning)
    }

    pub(super) fn expectation(&self, origin: Origin) -> Expectation {
        self.text(origin).map_or(Expectation::Unknown, |(_, expectation)| expectation)
    }

    fn text(&self, origin: Origin) -> Option<(&'a TextColumn, Expectation)> {
        if let Origin::Text(at) = origin { self.texts.get(at).copied() } else { None }
    }

    fn of_scanned(&self, table: &TableReference, column: &str) -> Origins {
        let texts = self.by_column.get(&(table, column)).into_iter().flatten().copied();
        texts.chain(self.loaded.contains(table).then_some(Origin::Loaded)).collect()
    }

    /// Keeps the origins that a member of a struct has.
    fn of_member(&self, mut origins: Origins, is_member: impl Fn(&str) -> bool) -> Origins {
        origins.retain(|it| self.text(*it).is_none_or(|(text, _)| text.path[1..].iter().any(|name| is_member(name))));
        origins
    }
}

/// The columns that the expressions of a node can name.
pub(super) struct OriginScope<'a> {
    pub known: &'a ColumnOrigins<'a>,
    pub schema: DFSchema,
    pub columns: HashMap<Column, Origins>,
    /// The columns of the queries around a subquery.
    outer: HashMap<Column, Origins>,
    /// The first column of each subquery in the node's expressions.
    pub subqueries: Vec<(Subquery, Origins)>,
}

impl<'a> OriginScope<'a> {
    /// `inputs` has the origins of the columns of each of the node's inputs.
    pub(super) fn of(
        node: &LogicalPlan,
        inputs: &[Vec<Origins>],
        outer: &HashMap<Column, Origins>,
        known: &'a ColumnOrigins<'a>,
    ) -> Self {
        let (mut schema, mut columns) = (DFSchema::empty(), HashMap::new());
        for (input, origins) in node.inputs().into_iter().zip(inputs) {
            schema.merge(input.schema());
            let all = input.schema().columns().into_iter().zip(origins.iter().cloned());
            columns.extend(all.filter(|(_, origins)| !origins.is_empty()));
        }
        Self { known, schema, columns, outer: outer.clone(), subqueries: Vec::new() }
    }

    pub(super) fn data_type(&self, expr: &Expr) -> DataType {
        expr.get_type(&self.schema).unwrap_or(DataType::Null)
    }

    pub(super) fn origins(&self, expr: &Expr) -> Origins {
        let (name, args) = match expr {
            Expr::Column(column) => return self.of_column(column),
            Expr::OuterReferenceColumn(_, column) => return self.outer.get(column).cloned().unwrap_or_default(),
            Expr::Alias(alias) => return self.origins(&alias.expr),
            Expr::ScalarSubquery(subquery) => return self.of_subquery(subquery),
            Expr::Case(case) => {
                let results = case.when_then_expr.iter().map(|(_, then)| then).chain(&case.else_expr);
                return self.computed_from(results.map(AsRef::as_ref));
            }
            Expr::BinaryExpr(sum) if sum.op.is_numerical_operators() => {
                return self.of_integers([&*sum.left, &sum.right]);
            }
            Expr::ScalarFunction(call) => (call.name(), &call.args),
            Expr::AggregateFunction(call) => (call.func.name(), &call.params.args),
            Expr::WindowFunction(call) => (call.fun.name(), &call.params.args),
            _ => return Origins::new(),
        };
        match (name, &args[..]) {
            (JSON_DOCUMENT, _) => [Origin::Document].into(),
            ("get_field", [nested, members @ ..]) => {
                let names = members.iter().filter_map(|member| member.as_literal()?.try_as_str()?);
                names.fold(self.origins(nested), |all, member| self.known.of_member(all, |name| name == member))
            }
            ("sum", _) => self.of_integers(args),
            ("btrim", [_, _]) => Origins::new(),
            _ if CHOOSERS.contains(&name) => self.computed_from(args),
            _ if PICKERS.contains(&name) => self.computed_from(args.first()),
            _ => Origins::new(),
        }
    }

    fn computed_from<'e>(&self, operands: impl IntoIterator<Item = &'e Expr>) -> Origins {
        operands.into_iter().flat_map(|operand| self.origins(operand)).filter(|it| *it != Origin::Loaded).collect()
    }

    /// Follows the integers that must not be divided through sums and products.
    fn of_integers<'e>(&self, operands: impl IntoIterator<Item = &'e Expr>) -> Origins {
        let is_followed =
            |it: &Origin| matches!(self.known.meaning(*it), Some(TextMeaning::Typed { division_refusal: Some(_), .. }));
        // Following takes time in the square of an expression's depth.
        match (0..self.known.texts.len()).map(Origin::Text).any(|it| is_followed(&it)) {
            true => self.computed_from(operands).into_iter().filter(is_followed).collect(),
            false => Origins::new(),
        }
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
    pub(super) fn outputs(&self, node: &LogicalPlan, inputs: &[Vec<Origins>]) -> Vec<Origins> {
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
                columns.iter().map(|column| self.known.of_scanned(&scan.table_name, &column.name)).collect()
            }
            LogicalPlan::Projection(projection) => of_exprs(&projection.expr),
            LogicalPlan::Distinct(Distinct::On(distinct)) => of_exprs(&distinct.select_expr),
            LogicalPlan::Values(values) if self.known.marks_documents => {
                let at_place = |at: usize| values.values.iter().filter_map(move |row| row.get(at));
                (0..columns.len()).map(|at| at_place(at).flat_map(|value| self.origins(value)).collect()).collect()
            }
            LogicalPlan::Unnest(unnest) => {
                let of_input = |(column, at): (&Column, &usize)| {
                    let origins = inputs.first().and_then(|input| input.get(*at)).cloned().unwrap_or_default();
                    match unnest.struct_type_columns.contains(at) {
                        true => self.known.of_member(origins, |name| column.name.ends_with(name)),
                        false => origins,
                    }
                };
                columns.iter().zip(&unnest.dependency_indices).map(of_input).collect()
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

/// Whether a plan casts a text to `jsonb`.
pub(super) fn marks_documents(plan: &LogicalPlan) -> DfResult<bool> {
    let is_mark = |expr: &Expr| matches!(expr, Expr::ScalarFunction(call) if call.name() == JSON_DOCUMENT);
    let stop_if = |is_found| if is_found { TreeNodeRecursion::Stop } else { TreeNodeRecursion::Continue };
    let search = plan.dyn_apply_with_subqueries(|node| {
        node.dyn_apply_expressions(|expr| expr.exists(|part| Ok(is_mark(part))).map(stop_if))
    });
    Ok(search? == TreeNodeRecursion::Stop)
}

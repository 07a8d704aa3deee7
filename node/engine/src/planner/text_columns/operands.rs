//! Decides for each operand whether an operator takes its value or its text.

use arrow::datatypes::DataType;
use datafusion::logical_expr::expr::{ScalarFunction, Sort};
use datafusion::logical_expr::type_coercion::functions::fields_with_udf;
use datafusion::logical_expr::{Expr, ExprSchemable, Operator, Subquery, WindowFrameUnits, lit};
use shoal_arrow::function_names::DECIMAL_COMMA;
use shoal_sql::RowAction;
use shoal_tables::spelling::{SpelledColumn, is_reader};

use super::SpelledOrigin;
use super::origins::{OriginScope, Origins, is_chooser};
use super::uses::ColumnUse;

/// Aggregates whose result depends on the order or the size of their first argument.
const OF_VALUES: [&str; 9] = [
    "min",
    "max",
    "median",
    "approx_median",
    "percentile_cont",
    "percentile_disc",
    "approx_percentile_cont",
    "sum",
    "avg",
];

/// Rewrites the operands of expressions, and records the uses of the columns in them.
pub(super) struct Operands<'a> {
    pub spelled: &'a [SpelledOrigin],
    pub uses: &'a mut [ColumnUse],
    pub scope: &'a OriginScope<'a>,
}

impl<'a> Operands<'a> {
    pub(super) fn of_expr(&mut self, expr: &mut Expr) {
        match expr {
            Expr::BinaryExpr(binary) => {
                let both = vec![binary.left.as_mut(), binary.right.as_mut()];
                match binary.op {
                    Operator::Lt | Operator::LtEq | Operator::Gt | Operator::GtEq => self.compare(both, true),
                    Operator::Eq | Operator::NotEq | Operator::IsDistinctFrom | Operator::IsNotDistinctFrom => {
                        self.compare(both, false)
                    }
                    op if op.is_numerical_operators() => both.into_iter().for_each(|operand| self.value(operand)),
                    _ => both.into_iter().for_each(|operand| self.text(operand)),
                }
            }
            Expr::Between(between) => {
                self.compare(vec![between.expr.as_mut(), between.low.as_mut(), between.high.as_mut()], true)
            }
            Expr::InList(within) => {
                self.compare([within.expr.as_mut()].into_iter().chain(&mut within.list).collect(), false)
            }
            Expr::InSubquery(within) => self.match_subquery(&within.expr, &within.subquery, false),
            Expr::SetComparison(comparison) => {
                let is_ordered = !matches!(comparison.op, Operator::Eq | Operator::NotEq);
                self.match_subquery(&comparison.expr, &comparison.subquery, is_ordered)
            }
            Expr::Case(case) => {
                self.alternatives(
                    case.when_then_expr
                        .iter()
                        .map(|(_, then)| then)
                        .chain(&case.else_expr)
                        .map(AsRef::as_ref)
                        .collect(),
                );
                if let Some(operand) = &mut case.expr {
                    let whens = case.when_then_expr.iter_mut().map(|(when, _)| when.as_mut());
                    self.compare([operand.as_mut()].into_iter().chain(whens).collect(), false);
                }
            }
            Expr::Like(like) | Expr::SimilarTo(like) => self.text(&like.expr),
            Expr::Negative(operand) => self.value(operand),
            Expr::Cast(cast) => self.cast(&mut cast.expr, cast.field.data_type(), false),
            Expr::TryCast(cast) => self.cast(&mut cast.expr, cast.field.data_type(), true),
            Expr::ScalarFunction(call) => self.arguments(call),
            Expr::AggregateFunction(call) => {
                self.aggregate(call.func.name(), &mut call.params.args);
                self.order(&mut call.params.order_by);
            }
            Expr::WindowFunction(call) => {
                // The analyzer gives the offsets of such a frame a unit by the type of its key.
                let frame = &call.params.window_frame;
                if frame.units == WindowFrameUnits::Range && !frame.free_range() {
                    call.params.order_by.iter().for_each(|key| self.require_types(&self.scope.origins(&key.expr)));
                }
                self.aggregate(call.fun.name(), &mut call.params.args);
                self.order(&mut call.params.order_by);
            }
            _ => {}
        }
    }

    pub(super) fn order(&mut self, keys: &mut [Sort]) {
        keys.iter_mut().for_each(|key| self.value(&mut key.expr));
    }

    /// Handles operands that are compared with each other. Equal texts are equal values, so a test for equality uses
    /// values only if one operand is a value or an ISO date.
    pub(super) fn compare(&mut self, mut operands: Vec<&mut Expr>, is_ordered: bool) {
        let Some(column) = operands.iter().find_map(|operand| self.column(operand)) else { return };
        let constants = || operands.iter().filter_map(|operand| constant(operand));
        let is_foreign = |text: &str| column.read_constant(text).is_none() && (!is_ordered || text.is_empty());
        if constants().any(is_foreign) {
            return operands.iter().for_each(|operand| self.text(operand));
        }
        let is_iso = |text: &str| column.read_constant(text).is_some_and(|(_, is_iso)| is_iso);
        let others: Vec<_> = operands.iter().filter_map(|operand| self.column(operand)).collect();
        let is_clear = others.iter().all(|other| other.check().is_ok());
        let has_value = operands.iter().any(|operand| column.spells(&self.data_type(operand)));
        let is_unlike = column.is_dates() && !is_clear && others.iter().any(|other| !other.looks_like(column));
        let uses_values = is_ordered || has_value || is_unlike || constants().any(is_iso);
        // Two columns may spell one date in two ways.
        let is_one_column = others.len() == operands.len() && others.iter().all(|other| std::ptr::eq(*other, column));
        let may_differ = column.is_dates() && is_clear && !is_one_column && constants().next().is_none();
        if !uses_values && !may_differ {
            return;
        }
        for operand in &mut operands {
            match (constant(operand), self.column(operand)) {
                (Some(text), _) => {
                    if let Some((value, _)) = column.read_constant(text) {
                        **operand = lit(value);
                    }
                }
                (None, Some(_)) if uses_values => self.value(operand),
                (None, its) if column.is_dates() => self.read(operand, its.unwrap_or(column), !is_ordered),
                (None, _) => {}
            }
        }
    }

    /// Handles two keys of a join that must stay columns.
    pub(super) fn pair(&mut self, left: &Expr, right: &Expr) {
        self.match_columns(&[left, right].map(|key| (self.scope.origins(key), self.data_type(key))));
    }

    /// Handles columns whose rows meet, as in a union. If they differ in type or spelling, their tables must read them.
    pub(super) fn match_columns(&mut self, columns: &[(Origins, DataType)]) {
        let all: Origins = columns.iter().flat_map(|(origins, _)| origins).copied().collect();
        let Some(first) = all.first().map(|at| &self.spelled[*at].column) else { return };
        let is_unlike = first.is_dates() && all.iter().any(|at| !self.spelled[*at].column.looks_like(first));
        if is_unlike || columns.iter().any(|(_, data_type)| first.spells(data_type)) {
            self.require_types(&all);
        }
    }

    fn match_subquery(&mut self, operand: &Expr, subquery: &Subquery, is_ordered: bool) {
        let Some(field) = subquery.subquery.schema().fields().first() else { return };
        let inner = (self.scope.of_subquery(subquery), field.data_type().clone());
        let both = [(self.scope.origins(operand), self.data_type(operand)), inner];
        both.iter().filter(|_| is_ordered).for_each(|(origins, _)| self.require_types(origins));
        self.match_columns(&both);
    }

    fn require_types(&mut self, origins: &Origins) {
        origins.iter().for_each(|at| self.uses[*at] = ColumnUse { as_value: true, needs_type: true, ..self.uses[*at] });
    }

    fn arguments(&mut self, call: &mut ScalarFunction) {
        let name = call.func.name();
        if is_reader(name)
            || name == "arrow_typeof"
            || name == "typeof"
            || name == DECIMAL_COMMA
            || call.args.iter().all(|arg| self.column(arg).is_none())
        {
            return;
        }
        if is_chooser(name) || matches!(name, "greatest" | "least") {
            let is_ordered = !is_chooser(name);
            let is_value = |arg: &Expr| self.data_type(arg).is_temporal() || self.data_type(arg).is_numeric();
            if is_ordered || call.args.iter().any(is_value) {
                self.compare(call.args.iter_mut().collect(), is_ordered);
            } else if name != "nullif" {
                self.alternatives(call.args.iter().collect());
            }
            return;
        }
        if let (RowAction::ASSIGN, [value, column, _]) = (name, &mut call.args[..]) {
            if let Some(stored) = self.column(column).filter(|_| self.data_type(value).is_string()) {
                for at in self.scope.origins(value) {
                    self.uses[at].is_misread |= self.spelled[at].column.is_refused_by(stored);
                }
            }
            return self.cast(value, &self.data_type(column), false);
        }
        if let (crate::postgres::TIME_TEXT, [operand, _]) = (name, &mut call.args[..]) {
            return self.cast(operand, &DataType::Date32, false);
        }
        if let ("timestamp_cast", [operand, is_try, ..]) = (name, &mut call.args[..]) {
            return self.cast(operand, &DataType::Date32, *is_try == lit(true));
        }
        // The functions that take a format accept dates too, but are given the text.
        let parses = name.ends_with("strptime") || name.starts_with("parse_");
        let takes_dates = name.starts_with("date")
            || name.starts_with("to_timestamp")
            || matches!(name, "to_char" | "to_date" | "to_unixtime");
        let fields = call
            .args
            .iter()
            .map(|arg| Ok(arg.to_field(&self.scope.schema)?.1))
            .collect::<datafusion::common::Result<Vec<_>>>();
        let wanted = fields.and_then(|fields| fields_with_udf(&fields, call.func.as_ref())).unwrap_or_default();
        for (at, arg) in call.args.iter_mut().enumerate() {
            let Some(column) = self.column(arg) else { continue };
            let wants_value = !parses && wanted.get(at).is_some_and(|field| column.spells(field.data_type()));
            if wants_value || takes_dates && column.is_dates() { self.value(arg) } else { self.text(arg) }
        }
    }

    /// Handles the results of a CASE or of `coalesce`. Beside a word such as `'none'`, a column must stay text.
    fn alternatives(&mut self, results: Vec<&Expr>) {
        let Some(column) = results.iter().find_map(|result| self.column(result)) else { return };
        if results.iter().filter_map(|result| constant(result)).any(|text| column.read_constant(text).is_none()) {
            results.into_iter().for_each(|result| self.text(result));
        }
    }

    fn cast(&mut self, operand: &mut Expr, to: &DataType, is_try: bool) {
        match self.column(operand) {
            Some(column) if !column.spells(to) => self.text(operand),
            Some(column) if is_try && column.is_unambiguous() && !self.disagree(operand) => {
                self.read(operand, column, true)
            }
            _ => self.value(operand),
        }
    }

    fn aggregate(&mut self, name: &str, args: &mut [Expr]) {
        match args.first_mut() {
            Some(first) if OF_VALUES.contains(&name) => self.value(first),
            Some(first) if name == "string_agg" => self.text(first),
            _ => {}
        }
    }

    fn value(&mut self, operand: &mut Expr) {
        self.scope.origins(operand).into_iter().for_each(|at| self.uses[at].as_value = true);
        if self.disagree(operand) {
            self.require_types(&self.scope.origins(operand));
        }
        if let Some(column) = self.column(operand) {
            self.read(operand, column, false);
        }
    }

    /// Whether an operand has the texts of columns that no one spelling reads, as after a union.
    fn disagree(&self, operand: &Expr) -> bool {
        let columns: Vec<_> = self.scope.origins(operand).into_iter().map(|at| &self.spelled[at].column).collect();
        columns.iter().any(|one| columns.iter().any(|other| one.disagrees_with(other)))
    }

    fn text(&mut self, operand: &Expr) {
        self.scope.origins(operand).into_iter().for_each(|at| self.uses[at].as_text = true);
    }

    /// Reads an operand by a column's spelling, unless it is no text any more.
    fn read(&self, operand: &mut Expr, column: &SpelledColumn, is_lenient: bool) {
        if self.data_type(operand).is_string() {
            *operand = column.read(std::mem::take(operand), is_lenient);
        }
    }

    /// Returns the first spelled column that an operand passes on.
    fn column(&self, operand: &Expr) -> Option<&'a SpelledColumn> {
        self.scope.origins(operand).first().map(|at| &self.spelled[*at].column)
    }

    fn data_type(&self, operand: &Expr) -> DataType {
        operand.get_type(&self.scope.schema).unwrap_or(DataType::Null)
    }
}

fn constant(operand: &Expr) -> Option<&str> {
    match operand {
        Expr::Literal(value, _) => value.try_as_str()?,
        _ => None,
    }
}

//! Completes and judges new rows by the rules of their table. No other code does.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, BooleanArray, RecordBatch};
use arrow::compute::kernels::cmp::not_distinct;
use arrow::compute::{cast, is_null, or};
use arrow::datatypes::{DataType, Field, Fields, Schema, SchemaRef};
use arrow::util::display::{ArrayFormatter, FormatOptions};
use datafusion::common::Result as DfResult;
use serde::{Deserialize, Serialize};
use shoal_arrow::error::{external, planning_error};
use shoal_delta::TableMetadata;
use shoal_sql::postgres::DeclaredType;
use shoal_sql::{RuleExpression, RuleUse, rule_names_column, shown_check, shown_rule};
use shoal_types::{Error, ErrorCode, Result};

use super::assign::assign;
use super::read_partitions::PartitionCondition;
use super::rule_evaluator::{RuleCompiler, RuleEvaluator};
use super::text_length::{fit_lengths, without_padding};
use crate::postgres::{check_stored_digits, normalize_column};

/// The rules that one write obeys, in the order in which they apply.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(crate) struct RowRules {
    pub rules: Vec<RowRule>,
    /// The value of `now()`.
    pub now_us: i64,
    /// The zone of the writer's session, which defaults and constraints follow.
    pub zone: Option<String>,
}

/// A column is given by its position, and an expression as the log has it.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) enum RowRule {
    /// For a column that the write leaves out.
    Default(usize, String),
    Generation(usize, String),
    Lengths(usize, Vec<Option<u32>>),
    Check {
        name: String,
        condition: String,
    },
    /// Cuts the trailing spaces of a `CHAR(n)` off, for the rules that follow.
    Trim(usize),
    /// The condition of a `REPLACE WHERE`, which new rows must pass.
    Replaces(PartitionCondition),
    /// Checks and normalizes the values of a type that a PostgreSQL client has declared.
    Declared(usize, DeclaredType),
}

pub(crate) struct CompiledRules(Vec<(RowRule, Option<RuleEvaluator>)>);

impl RowRules {
    /// The rules for rows that bring the columns for which `is_given` holds.
    pub(crate) fn of(table: &TableMetadata, is_given: impl Fn(usize) -> bool) -> Result<Self> {
        let (mut rules, mut generated, schema) = (Vec::new(), Vec::new(), table.schema()?);
        for (at, (column, lengths)) in table.column_rules()?.into_iter().zip(table.text_lengths()?).enumerate() {
            let rules = if column.generation.is_some() { &mut generated } else { &mut rules };
            let trim = column.padded_length().map(|_| RowRule::Trim(at));
            rules.extend(column.default.filter(|_| !is_given(at)).map(|text| RowRule::Default(at, text)));
            rules.extend(column.generation.map(|text| RowRule::Generation(at, text)));
            rules.extend(trim);
            rules.extend(lengths.iter().any(Option::is_some).then_some(RowRule::Lengths(at, lengths)));
            rules.extend(DeclaredType::of_field(schema.field(at)).map(|declared| match declared {
                DeclaredType::Length(length) => RowRule::Lengths(at, vec![Some(length)]),
                declared => RowRule::Declared(at, declared),
            }));
        }
        let invariants = table.invariants()?.into_iter().map(|(field, text)| (format!("on {field}"), text));
        let checks = table.checks().into_iter().chain(invariants);
        rules.extend(generated.into_iter().chain(checks.map(|(name, condition)| RowRule::Check { name, condition })));
        Ok(Self { rules, ..Self::default() })
    }

    /// Fails if a rule cannot be evaluated, or a default does not fit its column.
    pub(crate) async fn validate(&self, columns: &Schema) -> Result<()> {
        if self.rules.is_empty() {
            return Ok(());
        }
        let schema = all_nullable(columns);
        let mut compiled = Box::pin(self.compile(&schema, 0)).await?;
        compiled
            .0
            .retain(|(rule, _)| matches!(rule, RowRule::Default(..) | RowRule::Lengths(..) | RowRule::Declared(..)));
        let nulls = schema.fields().iter().map(|field| arrow::array::new_null_array(field.data_type(), 1)).collect();
        let row = RecordBatch::try_new(schema, nulls).map_err(Into::into);
        row.and_then(|row| compiled.apply(row)).map(drop).map_err(planning_error)
    }

    pub(crate) async fn compile(&self, schema: &SchemaRef, seed: u64) -> Result<CompiledRules> {
        let mut compiler = RuleCompiler::new(schema, self.now_us, seed).map_err(planning_error)?;
        let mut compiled = Vec::with_capacity(self.rules.len());
        for rule in &self.rules {
            let evaluator = match rule.expression(schema) {
                Some((text, used)) => {
                    let failed = |error: Error, hint: &str| {
                        error
                            .reworded(format!("{} cannot be evaluated: {error}", rule.describe(schema)))
                            .with_hint(hint)
                    };
                    let expression = RuleExpression::stored(text, used, schema).map_err(|error| {
                        failed(error, "drop the rule with ALTER TABLE, or write with the engine that declared it")
                    })?;
                    let evaluator = compiler.compile(&expression, used, self.zone.as_deref()).await;
                    Some(evaluator.map_err(|error| failed(planning_error(error), "correct the expression"))?)
                }
                None => None,
            };
            compiled.push((rule.clone(), evaluator));
        }
        Ok(CompiledRules(compiled))
    }
}

impl RowRule {
    /// Whether the rule sets or reads a column.
    pub(crate) fn uses(&self, column: usize, schema: &Schema) -> bool {
        matches!(self, Self::Default(at, _) | Self::Generation(at, _) | Self::Lengths(at, _) | Self::Declared(at, _) if *at == column)
            || matches!(self, Self::Replaces(condition) if condition.names(schema.field(column).name()))
            || self
                .expression(schema)
                .is_some_and(|(text, _)| rule_names_column(text, schema.field(column).name(), schema))
    }

    fn expression<'a>(&'a self, schema: &'a Schema) -> Option<(&'a str, RuleUse<'a>)> {
        match self {
            Self::Default(at, text) => Some((text, RuleUse::Default(schema.field(*at).data_type()))),
            Self::Generation(at, text) => Some((text, RuleUse::Generation(schema.field(*at).data_type()))),
            Self::Check { condition, .. } => Some((condition, RuleUse::Check)),
            Self::Lengths(..) | Self::Trim(_) | Self::Replaces(_) | Self::Declared(..) => None,
        }
    }

    fn describe(&self, schema: &Schema) -> String {
        let name = |at: &usize| schema.field(*at).name();
        match self {
            Self::Default(at, text) => format!("the default of {} ({})", name(at), shown_rule(text, schema)),
            Self::Generation(at, text) => format!("the generated column {} ({})", name(at), shown_rule(text, schema)),
            Self::Check { name, condition } => {
                format!("the CHECK constraint {name} ({})", shown_check(condition, schema))
            }
            Self::Replaces(_) => "the condition of REPLACE WHERE".into(),
            Self::Lengths(at, _) | Self::Trim(at) => format!("the length of {}", name(at)),
            Self::Declared(at, _) => format!("the type of {}", name(at)),
        }
    }

    /// Fails with the first row for which `holds` is not true.
    fn require(&self, holds: &BooleanArray, rows: &RecordBatch, remedy: &str) -> DfResult<()> {
        if holds.true_count() == holds.len() {
            return Ok(());
        }
        let (row, schema) = (holds.iter().take_while(|holds| *holds == Some(true)).count(), rows.schema());
        let (mut what, mut before) = (format!("a row violates {}", self.describe(&schema)), ':');
        for at in (0..rows.num_columns()).filter(|at| self.uses(*at, &schema)) {
            let values = ArrayFormatter::try_new(rows.column(at), &FormatOptions::new().with_null("NULL"))?;
            what += &format!("{before} {} is {:.80}", schema.field(at).name(), values.value(row).try_to_string()?);
            before = ',';
        }
        Err(external(
            Error::invalid(what, format!("nothing was changed; {remedy}")).with_code(ErrorCode::CheckViolation),
        ))
    }
}

impl CompiledRules {
    /// Fails if converting the rows of a query to the table's types would round a value that may not be rounded.
    pub(crate) fn check_given(&self, rows: &RecordBatch, sources: &[Option<usize>], table: &Schema) -> DfResult<()> {
        let mut given = sources.iter().enumerate().filter_map(|(at, source)| Some((at, rows.column((*source)?))));
        given.try_for_each(|(at, values)| self.check_digits(values, at, table))
    }

    fn check_digits(&self, values: &ArrayRef, at: usize, table: &Schema) -> DfResult<()> {
        match self.0.iter().any(|(rule, _)| *rule == RowRule::Declared(at, DeclaredType::Numeric)) {
            true => check_stored_digits(values, table.field(at).data_type(), table.field(at).name()),
            false => Ok(()),
        }
    }

    /// Takes rows with the table's columns and types.
    pub(crate) fn apply(&self, mut rows: RecordBatch) -> DfResult<RecordBatch> {
        let schema = rows.schema();
        for (rule, evaluator) in &self.0 {
            let computed = evaluator.as_ref().map(|evaluator| evaluator.evaluate(&rows)).transpose()?;
            let (at, values) = match (rule, computed) {
                (RowRule::Default(at, _) | RowRule::Generation(at, _), Some(values)) => {
                    self.check_digits(&values, *at, &schema)?;
                    (*at, assign(&values, schema.field(*at).data_type(), schema.field(*at).name()).map_err(external)?)
                }
                (RowRule::Lengths(at, lengths), _) => {
                    (*at, fit_lengths(rows.column(*at), lengths, schema.field(*at).name()).map_err(external)?)
                }
                (RowRule::Declared(at, declared), _) => {
                    (*at, normalize_column(rows.column(*at), *declared, schema.field(*at).name())?)
                }
                (RowRule::Trim(at), _) => (*at, without_padding(rows.column(*at))),
                (RowRule::Check { .. }, Some(holds)) => {
                    let remedy = "correct such rows, or do without the constraint";
                    rule.require(cast(&holds, &DataType::Boolean)?.as_boolean(), &rows, remedy)?;
                    continue;
                }
                (RowRule::Replaces(condition), _) => {
                    let holds = cast(&condition.judge_rows(&rows)?, &DataType::Boolean)?;
                    rule.require(holds.as_boolean(), &rows, "leave such rows out, or widen the condition")?;
                    continue;
                }
                (_, None) => return Err(external(Error::bug("a rule was not compiled"))),
            };
            let given = rows.column(at);
            if matches!(rule, RowRule::Generation(..)) && given.null_count() < given.len() {
                let agrees = or(&is_null(given)?, &not_distinct(given, &values)?)?;
                rule.require(&agrees, &rows, "leave the column out, or say DEFAULT")?;
            }
            let mut columns = rows.into_parts().1;
            columns[at] = values;
            rows = RecordBatch::try_new(Arc::clone(&schema), columns)?;
        }
        Ok(rows)
    }
}

/// The columns of rows that are not complete yet.
pub(crate) fn all_nullable(columns: &Schema) -> SchemaRef {
    let fields = columns.fields().iter().map(|field| Field::new(field.name(), field.data_type().clone(), true));
    Arc::new(Schema::new(fields.collect::<Fields>()))
}

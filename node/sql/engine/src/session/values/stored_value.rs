//! Computes in a query what the writer will store in a column, so that `ON CONFLICT` compares the stored keys.
//!
//! It applies the writer's own rules, which depend neither on the session's zone nor on its dialect.

use std::sync::Arc;

use arrow::array::RecordBatch;
use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, exec_datafusion_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use futures::FutureExt;
use serde::{Deserialize, Serialize};
use shoal_arrow::error::{external, planning_error};
use shoal_arrow::schema_codec::{decode_schema, encode_schema};
use shoal_delta::TableMetadata;
use shoal_sql::{ComputedColumn, RowAction};
use shoal_types::Result;

use super::assign::{assign, conform};
use super::row_rules::{RowRule, RowRules, all_nullable};

/// The rules that decide one column, over only the columns that they read.
#[derive(Serialize, Deserialize)]
struct ColumnProgram {
    schema: Vec<u8>,
    rules: RowRules,
    result: usize,
}

/// Describes the generated columns of a table, and those of `keys` whose values the writer may change.
///
/// `sources` tells which columns the new rows bring.
pub(crate) fn computed_columns(
    table: &TableMetadata,
    keys: &[String],
    sources: &[Option<usize>],
) -> Result<Vec<Option<ComputedColumn>>> {
    let (schema, rules) = (table.schema()?, RowRules::of(table, |_| true)?.rules);
    let identities = table.identity_columns()?;
    let is_numbered =
        |at: &usize| sources[*at].is_none() && identities.iter().any(|it| it.column == *schema.field(*at).name());
    let computed = |at: usize| {
        let field = schema.field(at);
        let generation = rules.iter().find(|rule| matches!(rule, RowRule::Generation(of, _) if *of == at));
        let is_input = |other: &usize| *other == at || generation.is_some_and(|rule| rule.uses(*other, &schema));
        let inputs: Vec<usize> = (0..schema.fields().len()).filter(is_input).collect();
        let rules: Vec<_> = rules.iter().filter_map(|rule| projected(rule, &inputs)).collect();
        let is_needed = generation.is_some() || keys.contains(field.name()) && !rules.is_empty();
        // A row gets its number only when it is written.
        if !is_needed || field.data_type().is_nested() || inputs.iter().any(is_numbered) {
            return Ok(None);
        }
        let columns = schema.project(&inputs).map_err(Into::into).and_then(|it| encode_schema(&all_nullable(&it)));
        let program = ColumnProgram {
            schema: columns.map_err(planning_error)?,
            rules: RowRules { rules, ..RowRules::default() },
            result: inputs.partition_point(|other| *other < at),
        };
        Ok(Some(ComputedColumn {
            rules: serde_json::json!(program).to_string(),
            data_type: field.data_type().to_string(),
            inputs: inputs.iter().map(|at| schema.field(*at).name().clone()).collect(),
        }))
    };
    (0..schema.fields().len()).map(computed).collect()
}

/// Returns a rule for rows with only some columns; `None` if it sets none of them.
fn projected(rule: &RowRule, columns: &[usize]) -> Option<RowRule> {
    let mut rule = rule.clone();
    match &mut rule {
        RowRule::Generation(at, _) | RowRule::Lengths(at, _) | RowRule::Trim(at) | RowRule::Declared(at, _) => {
            *at = columns.iter().position(|column| column == at)?;
        }
        RowRule::Default(..) | RowRule::Check { .. } | RowRule::Replaces(_) => return None,
    }
    Some(rule)
}

/// The function [`RowAction::STORED`].
pub(crate) fn stored_function() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Stored(Signature::variadic_any(Volatility::Immutable))))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Stored(Signature);

impl ScalarUDFImpl for Stored {
    fn name(&self) -> &'static str {
        RowAction::STORED
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        Ok(types.get(1).cloned().unwrap_or(DataType::Null))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let misused = || exec_datafusion_err!("{} takes rules, a column and values", RowAction::STORED);
        let [ColumnarValue::Scalar(program), _, values @ ..] = &args.args[..] else { return Err(misused()) };
        let program = program.try_as_str().flatten().and_then(|text| serde_json::from_str(text).ok());
        let ColumnProgram { schema, rules, result } = program.ok_or_else(misused)?;
        let schema = decode_schema(&schema)?;
        let is_in_schema = |rule: &RowRule| projected(rule, &Vec::from_iter(0..values.len())).is_some();
        if schema.fields().len() != values.len() || result >= values.len() || !rules.rules.iter().all(is_in_schema) {
            return Err(misused());
        }
        let columns = schema.fields().iter().zip(values);
        let columns = columns.map(|(field, values)| Ok((field.name(), values.to_array(args.number_rows)?)));
        let given = RecordBatch::try_from_iter(columns.collect::<DfResult<Vec<_>>>()?)?;
        // Compiling reads only a table in memory, so it never waits.
        let rules = Box::pin(rules.compile(&schema, 0)).now_or_never().ok_or_else(misused)?.map_err(external)?;
        let sources: Vec<_> = (0..values.len()).map(Some).collect();
        rules.check_given(&given, &sources, &schema)?;
        let rows = rules.apply(conform(&given, &sources, &schema)?)?;
        let stored = assign(rows.column(result), args.return_type(), schema.field(result).name());
        Ok(ColumnarValue::Array(stored.map_err(external)?))
    }
}

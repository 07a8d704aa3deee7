//! How the columns of a DataFrame leave the engine.
//!
//! The names of Spark's columns may repeat, and the optimizer changes what a plan says of NULL and metadata. So the
//! name of each column of the answer says it all: `name#position`, then `!` if it is never NULL, then its metadata.
//! A DataFrame without columns has the one column `#`, since a query must have one.

use std::sync::Arc;

use arrow::datatypes::{Field, Schema};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::{LogicalPlan, Projection, lit};
use shoal_spark_plan::{SparkType, StructField};
use shoal_types::{Error, Result};

use crate::resolved::ResolvedRelation;

const FILLER: &str = "#";

/// Sorts the rows, and gives their visible columns the names of an answer.
pub(crate) fn plan(rows: ResolvedRelation) -> DfResult<LogicalPlan> {
    let mut exprs = Vec::new();
    for (position, column) in rows.visible().enumerate() {
        let never_null = if rows.value(column)?.is_nullable { "" } else { "!" };
        // In JSON, this sign can only be in a string, where its escape means the same.
        let metadata = column.metadata.as_deref().unwrap_or_default().trim().replace('#', "\\u0023");
        exprs.push(column.expr().alias(format!("{}#{position}{never_null}{metadata}", column.name)));
    }
    if exprs.is_empty() {
        exprs.push(lit(true).alias(FILLER));
    }
    Projection::try_new(exprs, Arc::new(rows.sorted().plan)).map(LogicalPlan::Projection)
}

/// Returns the DataFrame's columns, given the schema of the engine's answer.
///
/// They are the first columns of each batch. There is one more if the DataFrame has none.
pub fn answer_fields(schema: &Schema) -> Result<Vec<StructField>> {
    schema.fields().iter().filter(|field| field.name() != FILLER).map(|field| answer_field(field)).collect()
}

fn answer_field(field: &Field) -> Result<StructField> {
    let Some((name, suffix)) = field.name().rsplit_once('#') else {
        return Err(Error::bug(format!("'{}' is no column of an answer for Spark", field.name())));
    };
    let suffix = suffix.trim_start_matches(|letter: char| letter.is_ascii_digit());
    let (is_nullable, metadata) = suffix.strip_prefix('!').map_or((true, suffix), |metadata| (false, metadata));
    let metadata = (!metadata.is_empty()).then(|| metadata.to_owned());
    Ok(StructField { name: name.into(), data_type: SparkType::of(field.data_type())?, is_nullable, metadata })
}

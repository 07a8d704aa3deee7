//! Parses Spark SQL into unresolved plans.

use shoal_spark_plan::{Expression, Plan, RelationId, SparkType, Statement, StructField, unsupported};
use shoal_types::Result;

/// What the markers and some names of a text stand for.
#[derive(Debug, Clone, Default)]
pub struct Bindings {
    /// For `:name`.
    pub named: Vec<(String, Expression)>,
    /// For `?`.
    pub positional: Vec<Expression>,
    /// DataFrames that the text reads as tables.
    pub relations: Vec<(String, RelationId)>,
}

/// Parses one statement, and adds its relations to `plan`.
pub fn parse_statement(_text: &str, _bindings: &Bindings, _plan: &mut Plan) -> Result<Statement> {
    Err(unsupported("SQL", ""))
}

/// Parses the text of `expr` or `selectExpr`, which may be a star or end with an alias.
pub fn parse_expression(_text: &str, _plan: &mut Plan) -> Result<Expression> {
    Err(unsupported("SQL", ""))
}

/// Parses a type: `array<int>`, columns as in `id int, name string`, or Spark's JSON for a type.
pub fn parse_type(_text: &str) -> Result<SparkType> {
    Err(unsupported("SQL", ""))
}

/// Like [`parse_type`], but the type must be a struct.
pub fn parse_schema(_text: &str) -> Result<Vec<StructField>> {
    Err(unsupported("SQL", ""))
}

/// Splits the name of a column or a table at the dots outside backticks. Other characters need no quotes.
pub fn parse_name(_text: &str) -> Result<Vec<String>> {
    Err(unsupported("SQL", ""))
}

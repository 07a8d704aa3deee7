//! Parses Spark SQL into unresolved plans.
//!
//! ```text
//! text ─▶ token ─▶ SqlParser: statement ─▶ query ─▶ select ─▶ from ─▶ expression ─▶ primary ─▶ Plan
//! ```
//!
//! The parser descends recursively through Spark's grammar, and adds relations to the plan as it meets them. It never
//! backtracks, so its time is linear in the text. A clause that no plan can express is refused by name.
//!
//! This crate is internal to Shoal: any release may change its items.

mod alter;
mod call;
mod create;
mod data_type;
mod definition;
mod expression;
mod from;
mod grouping;
mod hive;
mod interval;
mod json_type;
mod literal;
mod parser;
mod pivot;
mod primary;
mod query;
mod row_change;
mod select;
mod statement;
mod table_argument;
mod table_command;
mod token;
mod variables;
mod window;

#[cfg(test)]
mod tests;

use shoal_spark_plan::{Expression, Plan, RelationId, SparkType, Statement, StructField, spark_error};
use shoal_types::Result;

pub use self::definition::comment_metadata;
use self::parser::SqlParser;
pub use self::variables::{VariableLookup, substitute};

/// A text has at most this many bytes. So have the parts that it repeats, such as parameters and named windows.
pub const TEXT_BYTES_MAX: usize = 4 << 20;

/// What the markers and some names of a text stand for.
#[derive(Debug, Clone, Default)]
pub struct SqlBindings {
    /// For `:name`.
    pub named: Vec<(String, Expression)>,
    /// For `?`.
    pub positional: Vec<Expression>,
    /// DataFrames that the text reads as tables.
    pub relations: Vec<(String, RelationId)>,
}

/// Parses one statement, and adds its relations to `plan`.
pub fn parse_statement(text: &str, bindings: &SqlBindings, plan: &mut Plan) -> Result<Statement> {
    SqlParser::new(text, bindings, plan)?.whole(SqlParser::statement)
}

/// Parses the text of `expr` or `selectExpr`, which may be a star or end with an alias.
pub fn parse_expression(text: &str, plan: &mut Plan) -> Result<Expression> {
    SqlParser::new(text, &SqlBindings::default(), plan)?.whole(SqlParser::named_expression)
}

/// Parses a type: `array<int>`, columns as in `id int, name string`, or Spark's JSON for a type.
pub fn parse_type(text: &str) -> Result<SparkType> {
    if text.trim_start().starts_with(['{', '"']) {
        return json_type::parse(text);
    }
    SqlParser::new(text, &SqlBindings::default(), &mut Plan::default())?.whole(SqlParser::type_or_columns)
}

/// Like [`parse_type`], but the type must be a struct.
pub fn parse_schema(text: &str) -> Result<Vec<StructField>> {
    match parse_type(text)? {
        SparkType::Struct(fields) => Ok(fields),
        other => {
            let what =
                format!("The schema \"{}\" is not a struct. Name its columns: `id INT, name STRING`.", other.sql());
            Err(spark_error("INVALID_SCHEMA.NON_STRUCT_TYPE", what))
        }
    }
}

/// Splits the name of a column or a table at the dots outside backticks. Other characters need no quotes.
pub fn parse_name(text: &str) -> Result<Vec<String>> {
    let invalid = || {
        let what = format!("Syntax error in the attribute name: {text}. Check that backticks appear in pairs.");
        spark_error("INVALID_ATTRIBUTE_NAME_SYNTAX", what)
    };
    let (mut parts, mut rest) = (Vec::new(), text);
    loop {
        let is_quoted = rest.starts_with('`');
        let length = match is_quoted {
            true => token::quoted_length(rest, false).ok_or_else(invalid)?,
            false => rest.find(['.', '`']).unwrap_or(rest.len()),
        };
        let (part, after) = rest.split_at(length);
        if part.is_empty() && !text.is_empty() {
            return Err(invalid());
        }
        parts.push(if is_quoted { token::without_backticks(part) } else { part.into() });
        if after.is_empty() {
            return Ok(parts);
        }
        rest = after.strip_prefix('.').ok_or_else(invalid)?;
    }
}

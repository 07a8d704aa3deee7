//! The limits on how deep an input may nest.
//!
//! Parsers and plans recurse, and a stack overflow ends the process. Each entrance therefore checks its input against
//! one of these constants. `docs/reference/limits.md` lists them for users, and a test compares the two.

/// How deep lists and structs may nest in the type of a column. A map counts twice, as a list of structs.
///
/// Schemas are stored and sent as protobuf, whose decoder follows 100 levels. One level of a type takes three.
pub const TYPE_DEPTH_MAX: usize = 32;

/// The most fields within one column, on all levels together.
pub const TYPE_FIELDS_MAX: usize = 100_000;

/// How deep operators, calls and parentheses may nest in an expression of SQL.
pub const EXPRESSION_DEPTH_MAX: usize = 500;

/// How deep subqueries, joins and CTEs that read each other may nest.
pub const QUERY_DEPTH_MAX: usize = 256;

/// How deep the expressions of queries that read each other may nest together. The optimizer merges them.
pub const MERGED_DEPTH_MAX: usize = 4_000;

/// How deep lambdas may nest. DataFusion rebuilds the body of a lambda for each one around it, in exponential time.
pub const LAMBDA_DEPTH_MAX: usize = 10;

/// How deep the expressions of a Spark plan may nest.
pub const SPARK_EXPRESSION_DEPTH_MAX: usize = 1_000;

/// How deep the relations of a Spark plan may nest. A call of a DataFrame's method is one level.
pub const SPARK_PLAN_DEPTH_MAX: usize = 2_000;

/// How deep arrays and objects may nest in a JSON value of a file, a record or a `jsonb` document.
pub const JSON_DEPTH_MAX: usize = 200;

/// How deep braces may nest in a glob. The regular expression that it becomes may nest 250 deep, three for each.
pub const GLOB_DEPTH_MAX: usize = 64;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_manual_lists_each_limit() {
        let manual = include_str!("../../../docs/reference/limits.md").replace(',', "");
        for (row, limit) in [
            ("lists and structs in the type", TYPE_DEPTH_MAX),
            ("fields within one column", TYPE_FIELDS_MAX),
            ("an expression of SQL", EXPRESSION_DEPTH_MAX),
            ("a query", QUERY_DEPTH_MAX),
            ("the expressions of queries", MERGED_DEPTH_MAX),
            ("lambdas", LAMBDA_DEPTH_MAX),
            ("an expression of Spark", SPARK_EXPRESSION_DEPTH_MAX),
            ("a plan of Spark", SPARK_PLAN_DEPTH_MAX),
            ("a JSON value", JSON_DEPTH_MAX),
            ("braces in a glob", GLOB_DEPTH_MAX),
        ] {
            let is_listed = |line: &str| line.starts_with(&format!("| {row}")) && line.contains(&format!("| {limit}"));
            assert!(manual.lines().any(is_listed), "{row}: {limit}");
        }
    }
}

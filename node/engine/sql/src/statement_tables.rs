//! Lists the tables that the text of a statement reads.

use crate::limits;
use crate::parameters::Parameters;
use crate::statement::parse_with;
use crate::table_refs::table_refs;
use crate::table_statement::{TARGET_TABLE, parse_table_statement};

/// Returns the names and patterns of the tables that a statement reads; none if it is invalid.
pub fn tables_of(sql: &str) -> Vec<String> {
    limits::with_stack_for(sql, || table_patterns(sql))
}

fn table_patterns(sql: &str) -> Vec<String> {
    let parameters = Parameters::unknown();
    let query = match parse_table_statement(sql, &parameters) {
        Ok(Some(statement)) => statement.reading_query(),
        _ => parse_with(sql, &parameters).ok().map(|parsed| parsed.statement),
    };
    let found = query.and_then(|mut query| table_refs(&mut query).ok()).unwrap_or_default();
    found.into_iter().flat_map(|table| table.patterns).filter(|pattern| pattern != TARGET_TABLE).collect()
}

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

/// Returns the folders of the tables that a statement reads or changes; none if it is invalid.
pub fn folders_of(sql: &str, parameters: &Parameters) -> Vec<String> {
    limits::with_stack_for(sql, || {
        let (changed, query) = match parse_table_statement(sql, parameters) {
            Ok(Some(statement)) => (Some(statement.name.folder.clone()), statement.reading_query()),
            _ => (None, parse_with(sql, parameters).ok().map(|parsed| parsed.statement)),
        };
        let read = query.and_then(|mut it| parameters.apply_settings(&mut it).and_then(|()| table_refs(&mut it)).ok());
        read.into_iter().flatten().filter_map(|table| table.folder).chain(changed).collect()
    })
}

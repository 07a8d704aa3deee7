//! Lists the tables that the text of a statement reads.

use crate::limits;
use crate::macros::{MacroStatement, parse_macro_statement};
use crate::parameters::Parameters;
use crate::session::bind_session_functions;
use crate::statement::parse_with;
use crate::table_refs::table_refs;
use crate::table_statement::{TARGET_TABLE, TableAction, TableStatement, parse_table_statement};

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
    read_and_changed(sql, parameters).concat()
}

/// Like [`folders_of`], without those that the statement only changes.
pub fn tables_read_by(sql: &str, parameters: &Parameters) -> Vec<String> {
    let [read, _] = read_and_changed(sql, parameters);
    read
}

fn changed_folders(statement: &TableStatement) -> Vec<String> {
    let others = if let TableAction::DropNames(drop) = &statement.action { &drop.others[..] } else { &[] };
    let names = others.iter().chain([&statement.name]).filter(|name| !crate::is_database_url(&name.folder));
    names.map(|name| name.folder.clone()).collect()
}

fn read_and_changed(sql: &str, parameters: &Parameters) -> [Vec<String>; 2] {
    limits::with_stack_for(sql, || {
        if let (Ok(Some(MacroStatement::Create(create))), Some(settings)) =
            (parse_macro_statement(sql, parameters), parameters.settings())
        {
            return [create.tables(settings).into_iter().filter_map(|table| table.folder).collect(), Vec::new()];
        }
        let (changed, query) = match parse_table_statement(sql, parameters) {
            Ok(Some(statement)) => (changed_folders(&statement), statement.reading_query()),
            _ => (Vec::new(), parse_with(sql, parameters).ok().map(|parsed| parsed.statement)),
        };
        let read = query.and_then(|mut it| {
            parameters.apply_settings(&mut it).ok()?;
            bind_session_functions(&mut it, parameters.settings(), true).ok()?;
            table_refs(&mut it).ok()
        });
        [read.into_iter().flatten().filter_map(|table| table.folder).collect(), changed]
    })
}

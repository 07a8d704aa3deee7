//! Lists the tables that the text of a statement reads.

use datafusion::sql::parser::Statement;

use crate::limits;
use crate::macros::{MacroExpansion, MacroStatement, parse_macro_statement};
use crate::parameters::Parameters;
use crate::reader_arguments::forget_unknown_files;
use crate::session::{SessionSettings, bind_session_functions};
use crate::statement::parse_with;
use crate::table_refs::{TableRef, table_refs};
use crate::table_statement::{TARGET_TABLE, TableAction, TableStatement, parse_table_statement};
use crate::views::Views;

/// Returns the names and patterns of the tables that a statement reads; none if it is invalid.
pub fn tables_of(sql: &str) -> Vec<String> {
    limits::with_stack_for(sql, || table_patterns(sql, None))
}

/// Like [`tables_of`], with those behind variables and temporary macros, and those in the definition of a macro.
pub fn tables_in_session(sql: &str, settings: &SessionSettings) -> Vec<String> {
    limits::with_stack_for(sql, || match parse_macro_statement(sql, &Parameters::default()) {
        Ok(Some(MacroStatement::Create(create))) => {
            create.tables(&SessionSettings::default()).into_iter().flat_map(|table| table.patterns).collect()
        }
        _ => table_patterns(sql, Some(settings)),
    })
}

fn table_patterns(sql: &str, settings: Option<&SessionSettings>) -> Vec<String> {
    let parameters = Parameters::unknown();
    let query = match parse_table_statement(sql, &parameters) {
        Ok(Some(statement)) => statement.reading_query(),
        _ => parse_with(sql, &parameters).ok().map(|parsed| parsed.statement),
    };
    let found = query.map(|query| known_tables(query, settings)).unwrap_or_default();
    found.into_iter().flat_map(|table| table.patterns).filter(|pattern| pattern != TARGET_TABLE).collect()
}

/// Returns the tables of a query as far as they are known without the catalogue. Planning reports its errors.
fn known_tables(mut query: Statement, settings: Option<&SessionSettings>) -> Vec<TableRef> {
    if settings.is_some_and(|it| !it.macros.is_empty()) {
        let _ = MacroExpansion::new(&Views::new(), |_| true).expand(&mut query, settings);
    }
    if settings.is_some() {
        let _ = bind_session_functions(&mut query, settings, true);
    }
    forget_unknown_files(&mut query).and_then(|()| table_refs(&mut query)).unwrap_or_default()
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
    let others = match &statement.action {
        TableAction::DropNames(drop) => &drop.others[..],
        TableAction::CloneTable(clone) => std::slice::from_ref(&clone.source),
        _ => &[],
    };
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
            Some(known_tables(it, parameters.settings()))
        });
        [read.into_iter().flatten().filter_map(|table| table.folder).collect(), changed]
    })
}

//! Handles `CREATE TABLE name AS query`, which names a query for the rest of a script.
//!
//! Nothing is stored: the query runs in each statement that refers to it.

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::ast::{CreateTable, CreateView, ObjectType, Query, SetExpr, Statement};
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use shoal_types::{Error, Result};

use super::ScriptStatement;
use crate::dialect::ShoalDialect;
use crate::limits;
use crate::parameters::Parameters;
use crate::statement::tokenize;
use crate::statement_tables::tables_of;
use crate::table_name::TableName;
use crate::table_statement::{TableAction, TableStatement, parse_table_statement};
use crate::time_travel::AS_OF_ARGUMENT;
use crate::words::leading_words;

const USAGE: &str = "for example: CREATE TABLE paid AS SELECT * FROM 'orders.csv' WHERE status = 'paid'; SELECT count(*) \
                     FROM paid. A table that is stored has a schema in its name: CREATE TABLE shop.paid";

/// The queries that a script has named so far.
#[derive(Debug, Clone, Default)]
pub struct NamedQueries {
    /// Names and queries, latest last. Each query includes the named queries that it uses.
    all: Vec<(String, String)>,
    /// For each name from CREATE TABLE, a stored table that it reads and that the script has changed since.
    changed_since: BTreeMap<String, Option<TableName>>,
}

impl NamedQueries {
    /// Applies a CREATE or DROP statement; returns `None` for other statements.
    ///
    /// # Errors
    /// The CREATE has no query or its name is taken, or the DROP names an unknown query.
    pub fn take(&mut self, statement: &ScriptStatement) -> Result<Option<NamingOutcome>> {
        limits::with_stack_for(&statement.sql, || self.apply(statement))
    }

    fn apply(&mut self, statement: &ScriptStatement) -> Result<Option<NamingOutcome>> {
        self.refuse_outdated(statement)?;
        if !statement.names_query() {
            self.note_change(statement);
            return Ok(None);
        }
        let mut parsed = parse_one(&statement.sql);
        parsed.iter_mut().try_for_each(limits::check)?;
        let is_table = matches!(parsed, Ok(Statement::CreateTable(_)));
        let (name, query, replaces, may_be_there) = match parsed {
            Ok(Statement::CreateView(CreateView { name, query, or_replace, if_not_exists, .. })) => {
                (name, Some(query), or_replace, if_not_exists)
            }
            Ok(Statement::CreateTable(CreateTable { name, query, or_replace, if_not_exists, .. })) => {
                (name, query, or_replace, if_not_exists)
            }
            Ok(Statement::Drop { object_type: ObjectType::Table | ObjectType::View, names, if_exists, .. }) => {
                for name in names {
                    let name = plain(&name.to_string());
                    let before = self.all.len();
                    self.all.retain(|(known, _)| *known != name);
                    self.changed_since.remove(&name);
                    if self.all.len() == before && !if_exists {
                        let what = format!("this script has named nothing {name}");
                        return Err(Error::not_found(
                            what,
                            "a stored table has a schema in its name, as in shop.orders; objects are removed with: shoal rm",
                        ));
                    }
                }
                return Ok(Some(NamingOutcome::Dropped));
            }
            Ok(other) => {
                let words: Vec<String> = other.to_string().split_whitespace().take(2).map(str::to_owned).collect();
                return Err(Error::invalid(format!("{} is not supported", words.join(" ")), USAGE));
            }
            Err(error) => return Err(Error::invalid(error.to_string().replace("sql parser error: ", ""), USAGE)),
        };
        let Some(query) = query else {
            return Err(Error::invalid(format!("CREATE TABLE {name} has no query behind AS"), USAGE));
        };
        let name = plain(&name.to_string());
        if self.all.iter().any(|(known, _)| *known == name) {
            if may_be_there {
                return Ok(Some(NamingOutcome::Dropped));
            }
            if !replaces {
                return Err(Error::invalid(format!("{name} is named already"), "say CREATE OR REPLACE TABLE"));
            }
        }
        // Formatting the query puts it on one line and drops its comments.
        let whole = self.within(&ScriptStatement { sql: text(&query), line: 1 });
        self.all.retain(|(known, _)| *known != name);
        self.changed_since.remove(&name);
        self.changed_since.extend(is_table.then(|| (name.clone(), None)));
        self.all.push((name, whole.sql.trim().to_owned()));
        Ok(Some(NamingOutcome::Query(ScriptStatement {
            sql: format!("DESCRIBE {}", whole.sql.trim()),
            line: statement.line,
        })))
    }

    /// Notes the named queries whose rows a statement is about to change.
    fn note_change(&mut self, statement: &ScriptStatement) {
        let Ok(Some(TableStatement { name: table, action })) =
            parse_table_statement(&statement.sql, &Parameters::default())
        else {
            return;
        };
        use TableAction::{ChangeRows, CreateTable, Drop, Insert};
        if !matches!(action, ChangeRows(_) | CreateTable(_) | Drop { .. } | Insert(_)) {
            return;
        }
        let is_it =
            |read: &String| read.trim_end_matches('/') == table.folder || read.replacen('.', "/", 1) == table.folder;
        for (name, query) in &self.all {
            if let Some(changed) = self.changed_since.get_mut(name)
                && !query.contains(AS_OF_ARGUMENT)
                && tables_of(query).iter().any(is_it)
            {
                *changed = Some(table.clone());
            }
        }
    }

    /// A named table would seem to be a copy, and show the rows after the change.
    fn refuse_outdated(&self, statement: &ScriptStatement) -> Result<()> {
        if self.changed_since.values().all(Option::is_none) {
            return Ok(());
        }
        let read = match (statement.export(), parse_one(&statement.sql)) {
            (Ok(Some(export)), _) => tables_of(&export.query.sql),
            (_, Ok(Statement::CreateTable(CreateTable { query: Some(query), .. }))) if statement.names_query() => {
                tables_of(&text(&query))
            }
            _ => tables_of(&statement.sql),
        };
        for name in read {
            if let Some(Some(table)) = self.changed_since.get(&name.to_lowercase()) {
                return Err(Error::invalid(
                    format!("{name} is a query of {table} and no copy, and this script has changed {table} since"),
                    format!("store a copy by a name with a schema; earlier rows are in {table} VERSION AS OF n"),
                ));
            }
        }
        Ok(())
    }

    /// Adds the named queries that a statement uses as a WITH clause.
    #[must_use]
    pub fn within(&self, statement: &ScriptStatement) -> ScriptStatement {
        if self.all.is_empty() {
            return statement.clone();
        }
        let tables: Vec<String> = tables_of(&statement.sql).iter().map(|table| table.to_lowercase()).collect();
        let wanted = self.all.iter().filter(|(name, _)| tables.contains(name));
        let wanted: Vec<String> = wanted.map(|(name, query)| format!("\"{name}\" AS ({query})")).collect();
        if wanted.is_empty() {
            return statement.clone();
        }
        let wanted = wanted.join(", ");
        let sql = &statement.sql;
        let words = leading_words(sql, 4);
        let behind =
            words.iter().take_while(|(word, _)| ABOUT.contains(&word.as_str())).last().map_or(0, |(_, end)| *end);
        let first = words.iter().find(|(_, end)| *end > behind).map_or("", |(word, _)| word.as_str());
        let rest = &sql[behind..];
        let sql = match first {
            "WITH" => {
                let end = words.iter().find(|(_, end)| *end > behind).map_or(behind, |(_, end)| *end);
                let (with, tables) = sql.split_at(end);
                match leading_words(tables, 1).first() {
                    Some((word, end)) if word == "RECURSIVE" => {
                        format!("{with}{} {wanted}, {}", &tables[..*end], &tables[*end..])
                    }
                    _ => format!("{with} {wanted}, {tables}"),
                }
            }
            // A bare table name means all its rows.
            _ if behind > 0
                && !["SELECT", "FROM", "VALUES"].contains(&first)
                && !rest.trim_start().starts_with('(') =>
            {
                format!("{} WITH {wanted} FROM {rest}", &sql[..behind])
            }
            // Use the blank line above, so that error positions stay right.
            _ => match sql[..sql.len() - sql.trim_start().len()].rfind('\n').filter(|_| behind == 0) {
                Some(above) => format!("{}WITH {wanted}{}", &sql[..above], &sql[above..]),
                None => format!("{} WITH {wanted} {rest}", &sql[..behind]),
            },
        };
        ScriptStatement { sql, line: statement.line }
    }
}

/// The outcome of a CREATE or DROP statement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum NamingOutcome {
    /// A query was named. Running this statement checks that it can be planned.
    Query(ScriptStatement),
    Dropped,
}

/// Keywords that may precede a query.
const ABOUT: [&str; 7] = ["EXPLAIN", "ANALYZE", "VERBOSE", "SUMMARIZE", "DESCRIBE", "DESC", "TABLE"];

fn parse_one(sql: &str) -> Result<Statement, ParserError> {
    Parser::new(&ShoalDialect).with_tokens_with_locations(tokenize(sql, &Parameters::default())?).parse_statement()
}

/// Strips the quotes from a name and lowercases it.
fn plain(name: &str) -> String {
    name.trim_matches('"').to_lowercase()
}

fn text(query: &Query) -> String {
    match query.body.as_ref() {
        // The WITH clause adds its own parentheses.
        SetExpr::Query(inner) if query.order_by.is_none() && query.limit_clause.is_none() && query.with.is_none() => {
            inner.to_string()
        }
        _ => query.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::script::statements;

    /// Returns the last statement of a script, with the named queries added.
    fn last(script: &str) -> Result<String> {
        let mut named = NamedQueries::default();
        let mut last = None;
        for statement in statements(script) {
            if named.take(&statement)?.is_none() {
                last = Some(named.within(&statement).sql);
            }
        }
        // Earlier statements leave padding before this one.
        let sql = last.unwrap();
        let lines = sql.lines().map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "));
        Ok(lines.filter(|line| !line.is_empty()).collect::<Vec<_>>().join("\n"))
    }

    #[test]
    fn a_named_table_is_not_taken_for_a_copy_of_a_table_that_has_changed() {
        let script = |query: &str, word: &str| {
            last(&format!(
                "CREATE {word} kept AS {query}; DELETE FROM shop.t WHERE id IN (FROM kept); INSERT INTO shop.t FROM kept"
            ))
        };
        assert!(script("FROM shop.t", "TABLE").unwrap_err().to_string().contains("no copy"));
        assert!(script("FROM shop.t", "VIEW").is_ok() && script("FROM shop.t VERSION AS OF 1", "TABLE").is_ok());
        assert_eq!(
            script("FROM shop.u", "TABLE").unwrap(),
            "WITH \"kept\" AS (FROM shop.u) INSERT INTO shop.t FROM kept"
        );
    }

    #[test]
    fn a_query_is_named_for_the_statements_behind_it() {
        for (script, expected) in [
            ("CREATE TABLE t AS SELECT 1 AS a; SELECT a FROM T", "WITH \"t\" AS (SELECT 1 AS a) SELECT a FROM T"),
            ("CREATE VIEW t AS FROM 'x.csv'; SUMMARIZE t", "SUMMARIZE WITH \"t\" AS (FROM 'x.csv') FROM t"),
            (
                "CREATE TEMP TABLE t AS SELECT 1; WITH u AS (SELECT * FROM t) SELECT * FROM u",
                "WITH \"t\" AS (SELECT 1), u AS (SELECT * FROM t) SELECT * FROM u",
            ),
            (
                "CREATE TABLE t AS SELECT 1;\nCREATE OR REPLACE TABLE t AS SELECT 2 FROM t;\n\n  SELECT * FROM t",
                "WITH \"t\" AS (WITH \"t\" AS (SELECT 1) SELECT 2 FROM t)\nSELECT * FROM t",
            ),
            ("CREATE TABLE t AS SELECT 1; SELECT 2 FROM other", "SELECT 2 FROM other"),
            ("CREATE TABLE t AS SELECT 1; DROP TABLE t; SELECT 2 FROM t", "SELECT 2 FROM t"),
        ] {
            assert_eq!(last(script).unwrap(), expected, "{script}");
        }
        for wrong in
            ["CREATE TABLE t (a INT)", "DROP TABLE t", "CREATE TABLE t AS SELECT 1; CREATE TABLE t AS SELECT 2"]
        {
            assert!(matches!(last(wrong), Err(Error::Invalid { .. } | Error::NotFound { .. })), "{wrong}");
        }
    }

    #[test]
    fn a_statement_keeps_its_place() {
        let sql = last("CREATE TABLE t AS SELECT 1;\n\n  SELECT * FROM t").unwrap();
        assert_eq!(sql.lines().last(), Some("SELECT * FROM t"));
    }
}

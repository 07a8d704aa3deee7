//! Handles `CREATE TABLE name AS query`, which names a query for the rest of a script.
//!
//! Nothing is stored: the query runs in each statement that refers to it.

use datafusion::sql::sqlparser::ast::{CreateTable, CreateView, ObjectType, Query, SetExpr, Statement};
use datafusion::sql::sqlparser::parser::Parser;
use shoal_types::{Error, Result};

use super::{ScriptStatement, leading_words};
use crate::dialect::ShoalDialect;
use crate::statement::tables_of;

const USAGE: &str = "for example: CREATE TABLE paid AS SELECT * FROM 'orders.csv' WHERE status = 'paid'; SELECT count(*) \
                     FROM paid. What is to stay: COPY (SELECT …) TO 'paid.parquet', or shoal put";

/// The queries that a script has named so far.
#[derive(Debug, Clone, Default)]
pub struct NamedQueries {
    /// Names and queries, latest last. Each query includes the named queries that it uses.
    all: Vec<(String, String)>,
}

impl NamedQueries {
    /// Applies a CREATE or DROP statement; returns `None` for other statements.
    ///
    /// # Errors
    /// The CREATE has no query or its name is taken, or the DROP names an unknown query.
    pub fn take(&mut self, statement: &ScriptStatement) -> Result<Option<Named>> {
        if !statement.names_query() {
            return Ok(None);
        }
        let parsed =
            Parser::new(&ShoalDialect).try_with_sql(&statement.sql).and_then(|mut parser| parser.parse_statement());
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
                    if self.all.len() == before && !if_exists {
                        let what = format!("this script has named nothing {name}");
                        return Err(Error::not_found(what, "objects of the mesh are removed with: shoal rm"));
                    }
                }
                return Ok(Some(Named::Dropped));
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
                return Ok(Some(Named::Dropped));
            }
            if !replaces {
                return Err(Error::invalid(format!("{name} is named already"), "say CREATE OR REPLACE TABLE"));
            }
        }
        // Formatting the query puts it on one line and drops its comments.
        let whole = self.within(&ScriptStatement { sql: text(&query), line: 1 });
        self.all.retain(|(known, _)| *known != name);
        self.all.push((name, whole.sql.trim().to_owned()));
        Ok(Some(Named::Query(ScriptStatement { sql: format!("DESCRIBE {}", whole.sql.trim()), line: statement.line })))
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
pub enum Named {
    /// A query was named. Running this statement checks that it can be planned.
    Query(ScriptStatement),
    Dropped,
}

/// Keywords that may precede a query.
const ABOUT: [&str; 7] = ["EXPLAIN", "ANALYZE", "VERBOSE", "SUMMARIZE", "DESCRIBE", "DESC", "TABLE"];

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

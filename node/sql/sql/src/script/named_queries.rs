//! Keeps the temporary tables and views of a script: the names that have no schema.
//!
//! A view is a query that runs in each statement that refers to it. A table holds rows, which the caller copies and
//! keeps. Only a table that the script cannot tell from its query may stay one.

use std::collections::BTreeMap;

use shoal_types::{Error, Result};

use super::temporary_name::{NameDefinition, NameStatement};
use super::{ScriptStatement, TableWrite};
use crate::limits;
use crate::parameters::Parameters;
use crate::statement::tokenize;
use crate::statement_tables::tables_of;
use crate::table_name::TableName;
use crate::table_statement::{TableAction, TableStatement, parse_table_statement};
use crate::time_travel::AS_OF_ARGUMENT;
use crate::words::{is_word, leading_words};

/// The queries that a script has named so far.
#[derive(Debug, Clone, Default)]
pub struct NamedQueries {
    /// Names and queries, latest last. Each query includes the named queries that it uses.
    all: Vec<(String, String)>,
    /// For each name from CREATE TABLE, a stored table that it reads and that the script has changed since.
    changed_since: BTreeMap<String, Option<TableName>>,
    /// The tables whose rows the caller keeps, and whether each said TEMP. Only those can be changed, so that no
    /// script loads a table which it takes for a stored one.
    copies: BTreeMap<String, bool>,
}

/// A temporary table whose rows are to be copied.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct TableCopy {
    /// Its name, in lowercase.
    pub name: String,
    pub query: ScriptStatement,
    /// Whether the query calls a function such as `random` or `now`.
    pub varies: bool,
}

impl NamedQueries {
    /// Applies a statement that creates a table which must hold rows; returns `None` for all others. Try it before
    /// [`Self::take`]. The caller runs the query, and gives later statements the rows as a table of that name.
    ///
    /// `later` are the statements that follow, if they are known. Where they only read, a table needs no copy unless
    /// it says TEMP, draws values or calls a stored function.
    ///
    /// # Errors
    /// The statement is malformed, or the name is taken.
    pub fn take_copy(
        &mut self,
        statement: &ScriptStatement,
        later: Option<&[ScriptStatement]>,
    ) -> Result<Option<TableCopy>> {
        let parsed = statement.names_query().then(|| NameStatement::parse(statement)).transpose()?;
        let Some(NameStatement::Create(definition)) = parsed else { return Ok(None) };
        if !definition.is_table
            || !self.is_to_create(&definition.name, definition.replaces, definition.if_not_exists)?
        {
            return Ok(None);
        }
        if !definition.placed.only_reads() {
            let what = format!("AS in the definition of {} is not followed by a query", definition.name);
            return Err(Error::invalid(what, "a query begins with SELECT, FROM, VALUES or WITH"));
        }
        let mut query = self.within(&definition.placed);
        let reads_copy = || query.tables().iter().any(|table| self.is_copy(table));
        // A view may hide a function such as `random`.
        let is_view = |table: &String| self.has_query(table) && !self.changed_since.contains_key(table);
        let reads_view = || definition.placed.tables().iter().any(|table| is_view(&table.to_lowercase()));
        let only_reads = |statement: &ScriptStatement| {
            statement.names_query() || statement.analyzed().as_ref().unwrap_or(statement).only_reads()
        };
        let stays_same = later.is_some_and(|later| {
            // The last statement has read its tables before its write shows.
            later.split_last().is_none_or(|(_, before)| before.iter().all(only_reads))
        });
        let NameDefinition { name, says_temp, varies, calls_stored, .. } = &definition;
        if stays_same && !says_temp && !varies && !calls_stored && !self.is_copy(name) && !reads_copy() && !reads_view()
        {
            return Ok(None);
        }
        self.forget(name);
        self.copies.insert(name.clone(), *says_temp);
        query.sql = format!("{}\n{TEMPORARY_TABLE}", query.sql);
        Ok(Some(TableCopy { name: name.clone(), query, varies: *varies }))
    }

    /// Applies a statement that declares or changes a table which says TEMP; returns `None` for all others. Try it
    /// before [`Self::take`]. The caller runs it on a table of its own, with the queries that were named before.
    ///
    /// # Errors
    /// The statement is malformed, or the name is taken.
    pub fn take_write(&mut self, statement: &ScriptStatement) -> Result<Option<TableWrite>> {
        if !statement.names_query() {
            let write = (!self.copies.is_empty()).then(|| TableWrite::of(statement)).flatten();
            return match write.filter(|write| !write.is_path && self.copies.get(&write.name) == Some(&true)) {
                Some(write) if write.renames_table() => Err(Error::invalid(
                    format!("{} is a temporary table of this script, and cannot be renamed", write.name),
                    "copy it by CREATE TEMP TABLE … AS FROM, and drop it",
                )),
                write => Ok(write),
            };
        }
        match NameStatement::parse(statement)? {
            NameStatement::Declare { write, replaces, if_not_exists }
                if self.is_to_create(&write.name, replaces, if_not_exists)? =>
            {
                self.forget(&write.name);
                self.copies.insert(write.name.clone(), true);
                Ok(Some(write))
            }
            _ => Ok(None),
        }
    }

    /// Whether a statement creates or drops a bare name that means a stored table once a schema is in use.
    pub fn leaves_to_schema(&self, statement: &ScriptStatement) -> bool {
        let words = leading_words(&statement.sql, 4);
        let mut before_kind =
            words.iter().map(|(word, _)| word.as_str()).take_while(|it| !["TABLE", "VIEW"].contains(it));
        statement.names_query()
            && !before_kind.any(|word| ["TEMP", "TEMPORARY"].contains(&word))
            && !matches!(
                NameStatement::parse(statement),
                Ok(NameStatement::Drop { names, .. }) if names.iter().any(|name| self.has(name))
            )
    }

    /// Whether a name is that of a table whose rows the caller keeps.
    pub fn is_copy(&self, name: &str) -> bool {
        self.copies.contains_key(&name.to_lowercase())
    }

    /// Applies a CREATE or DROP statement; returns `None` for other statements.
    ///
    /// # Errors
    /// The CREATE has no query or its name is taken, the DROP names an unknown query, or another statement would
    /// write to a temporary name.
    pub fn take(&mut self, statement: &ScriptStatement) -> Result<Option<NamingOutcome>> {
        limits::with_stack_for(&statement.sql, || self.apply(statement))
    }

    fn apply(&mut self, statement: &ScriptStatement) -> Result<Option<NamingOutcome>> {
        if !statement.names_query() {
            self.refuse_write(statement)?;
            self.refuse_outdated(statement)?;
            self.note_change(statement);
            return Ok(None);
        }
        let definition = match NameStatement::parse(statement)? {
            NameStatement::Create(definition) => definition,
            NameStatement::Declare { write, if_not_exists: true, .. } if self.has(&write.name) => {
                return Ok(Some(NamingOutcome::Dropped));
            }
            NameStatement::Declare { write, .. } => {
                let what = format!("the temporary table {} needs a command that stays to keep its rows", write.name);
                return Err(Error::invalid(what, "make it from a query, or leave out --detach"));
            }
            NameStatement::Drop { names, if_exists } => {
                if let Some(name) = names.iter().find(|name| !if_exists && !self.has(name)) {
                    return Err(Error::not_found(
                        format!("this script has named nothing {name}"),
                        "a stored table has a schema in its name, as in shop.orders; objects are removed with: shoal rm",
                    ));
                }
                names.iter().for_each(|name| self.forget(name));
                return Ok(Some(NamingOutcome::Dropped));
            }
        };
        if !self.is_to_create(&definition.name, definition.replaces, definition.if_not_exists)? {
            return Ok(Some(NamingOutcome::Dropped));
        }
        self.refuse_outdated(&definition.placed)?;
        let NameDefinition { name, is_table, query, .. } = definition;
        if self.is_copy(&name) {
            return Err(Error::invalid(format!("{name} is a table"), format!("remove it first: DROP TABLE {name}")));
        }
        let whole = self.within(&ScriptStatement { sql: query, line: 1 });
        self.forget(&name);
        self.changed_since.extend(is_table.then(|| (name.clone(), None)));
        self.all.push((name, whole.sql.trim().to_owned()));
        Ok(Some(NamingOutcome::Query(ScriptStatement {
            sql: format!("DESCRIBE {}", whole.sql.trim()),
            line: statement.line,
        })))
    }

    fn has(&self, name: &str) -> bool {
        self.has_query(name) || self.is_copy(name)
    }

    fn has_query(&self, name: &str) -> bool {
        self.all.iter().any(|(known, _)| known == name)
    }

    fn forget(&mut self, name: &str) {
        self.all.retain(|(known, _)| known != name);
        self.changed_since.remove(name);
        self.copies.remove(name);
    }

    fn is_to_create(&self, name: &str, replaces: bool, if_not_exists: bool) -> Result<bool> {
        match self.has(name) {
            true if if_not_exists => Ok(false),
            true if !replaces => Err(Error::invalid(format!("{name} is named already"), "say CREATE OR REPLACE")),
            _ => Ok(true),
        }
    }

    /// In quotes, the name would be the folder of a stored table.
    fn refuse_write(&self, statement: &ScriptStatement) -> Result<()> {
        let has_names = !self.all.is_empty() || !self.copies.is_empty();
        let write = has_names.then(|| TableWrite::of(statement)).flatten().filter(|write| self.has(&write.name));
        let Some(TableWrite { name, is_path, .. }) = write else { return Ok(()) };
        let hint = match is_path {
            true => format!("leave out the quotes for it, or write '{name}/' for a stored table"),
            false => {
                "a table that is made by CREATE TEMP TABLE can be changed, without --detach and by a key that may write"
                    .into()
            }
        };
        Err(Error::invalid(format!("{name} is temporary, and cannot be changed so"), hint))
    }

    /// Notes the named queries whose rows a statement is about to change.
    fn note_change(&mut self, statement: &ScriptStatement) {
        let Ok(Some(TableStatement { name: table, action })) =
            parse_table_statement(&statement.sql, &Parameters::default())
        else {
            return;
        };
        use TableAction::{Alter, ChangeRows, CreateTable, Drop, DropNames, Insert, Rename};
        if !matches!(
            action,
            ChangeRows(_) | CreateTable(_) | Drop { .. } | Insert(_) | Alter(_) | DropNames(_) | Rename(_)
        ) {
            return;
        }
        let is_it =
            |read: &String| read.trim_end_matches('/') == table.folder || read.replacen('.', "/", 1) == table.folder;
        for (name, query) in &self.all {
            if let Some(changed) = self.changed_since.get_mut(name)
                && !reads_old_version(query)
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
        let read = match statement.export() {
            Ok(Some(export)) => tables_of(&export.query.sql),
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
            "SET" => {
                let to = words.get(3).map(|(_, end)| *end);
                let (start, value) = sql.split_at(to.or(sql.find('=').map(|at| at + 1)).unwrap_or(0));
                format!("{start} (WITH {wanted} SELECT {value}\n)")
            }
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

/// The end of a query whose rows become a temporary table of a script.
pub const TEMPORARY_TABLE: &str = "/*+ temporary table */";

/// Keywords that may precede a query.
const ABOUT: [&str; 7] = ["EXPLAIN", "ANALYZE", "VERBOSE", "SUMMARIZE", "DESCRIBE", "DESC", "TABLE"];

fn reads_old_version(sql: &str) -> bool {
    let tokens = tokenize(sql, &Parameters::default()).unwrap_or_default();
    tokens.iter().any(|token| is_word(&token.token, AS_OF_ARGUMENT))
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
    fn a_table_is_copied_unless_the_script_cannot_tell() {
        for (script, is_copied) in [
            ("CREATE TEMP TABLE t AS FROM s.u; FROM t", true),
            ("CREATE TABLE t AS FROM s.u; TRUNCATE s.u; FROM t", true),
            ("CREATE TABLE t AS FROM 'u.csv'; COPY (SELECT 1) TO 'u.csv'; FROM t", true),
            ("CREATE TABLE t AS SELECT uuid(); FROM t; FROM t", true),
            ("CREATE TABLE t AS FROM s.u; FROM t; INSERT INTO s.u FROM t", false),
            ("CREATE TEMP VIEW t AS FROM s.u; TRUNCATE s.u; FROM t", false),
        ] {
            let all = statements(script);
            let copy = NamedQueries::default().take_copy(&all[0], Some(&all[1..])).unwrap();
            assert_eq!(copy.is_some(), is_copied, "{script}");
        }
    }

    #[test]
    fn a_table_is_not_made_of_a_statement_that_writes() {
        assert!(
            NamedQueries::default().take_copy(&statements("CREATE TEMP TABLE t AS DELETE FROM s.t")[0], None).is_err()
        );
    }

    #[test]
    fn a_temporary_name_is_never_that_of_a_stored_table() {
        for (script, why) in [
            ("CREATE TEMP TABLE s.t AS SELECT 1", "name of a stored table"),
            ("CREATE TEMP VIEW 's/t' AS SELECT 1", "name of a stored table"),
            ("DROP TABLE IF EXISTS t, s.t", "name of a stored table"),
            ("CREATE TABLE t AS SELECT 1; DELETE FROM 't'", "is temporary"),
            ("CREATE TABLE t AS SELECT 1; INSERT INTO T VALUES (2)", "is temporary"),
        ] {
            assert!(last(script).unwrap_err().to_string().contains(why), "{script}");
        }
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

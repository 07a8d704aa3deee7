//! Parses a statement and determines its kind.

use datafusion::common::DataFusionError;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::Statement as SqlStatement;
use datafusion::sql::sqlparser::parser::ParserError;
use datafusion::sql::sqlparser::tokenizer::{TokenWithSpan, Tokenizer};
use shoal_types::{Error, ErrorCode, Result};

use crate::desugar::unwrap_counts;
use crate::dialect::ShoalDialect;
use crate::keyword_names::keywords_as_names;
use crate::parameters::Parameters;
use crate::session::{needs_session, show_query, variable_query};
use crate::table_name::plain_path;
use crate::time_travel::clauses_as_arguments;
use crate::words::{blank, leading_words};
use crate::{limits, pivot_on, samples, shorthand, time_windows, unsupported};

/// The longest query, in bytes.
const QUERY_BYTES_MAX: usize = 1 << 20;

/// The hint for a statement that stands where a query must.
pub const ONLY_QUERIES: &str = "queries begin with SELECT, WITH, VALUES or FROM, and can follow DESCRIBE, SUMMARIZE and \
                                EXPLAIN; CREATE, INSERT, UPDATE, DELETE, MERGE and DROP stand alone";

/// A statement that can be planned.
pub struct ParsedStatement {
    /// The query that the statement runs, explains or describes.
    pub statement: Statement,
    pub kind: StatementKind,
}

/// The action that a statement performs on its query.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum StatementKind {
    Query,
    /// EXPLAIN.
    Explain,
    /// DESCRIBE: names and types.
    Describe,
    /// SUMMARIZE: statistics of each column.
    Summarize,
    /// SHOW TABLES, with an optional prefix and name pattern. It has no query.
    ShowTables {
        below: Option<String>,
        like: Option<String>,
    },
}

/// Parses `sql`, which must hold exactly one statement.
pub fn parse(sql: &str) -> Result<ParsedStatement> {
    parse_with(sql, &Parameters::default())
}

/// Like [`parse`], with a literal in the place of each parameter.
pub fn parse_with(sql: &str, parameters: &Parameters) -> Result<ParsedStatement> {
    check_length(sql)?;
    let words = leading_words(sql, 4);
    let words: Vec<(&str, usize)> = words.iter().map(|(word, end)| (word.as_str(), *end)).collect();
    let of =
        |end: usize, kind| Ok(ParsedStatement { statement: parse_query(&query_after(sql, end), parameters)?.0, kind });
    match &words[..] {
        [("DESCRIBE" | "DESC", _), (what @ ("DETAIL" | "EXTENDED" | "FORMATTED"), end), ..]
            if !sql[*end..].trim().trim_end_matches(';').is_empty() =>
        {
            let hint = "there are DESCRIBE, DESCRIBE HISTORY and SHOW CREATE TABLE";
            Err(Error::not_supported(format!("DESCRIBE {what} is not supported"), hint))
        }
        [("SUMMARIZE", end), ..] => of(*end, StatementKind::Summarize),
        [("DESCRIBE" | "DESC", _), ("TABLE", end), ..] | [("DESCRIBE" | "DESC", end), ..] => {
            of(*end, StatementKind::Describe)
        }
        [("SHOW", _), ("COLUMNS" | "FIELDS", _), ("FROM" | "IN", end), ..] => of(*end, StatementKind::Describe),
        [("SHOW", _), ("TABLES", end), ..] | [("SHOW", _), ("ALL", _), ("TABLES", end), ..] => {
            tables(&sql[*end..], parameters)
        }
        [("SHOW", _), ..] => {
            Ok(ParsedStatement { statement: show_query(sql, parameters)?, kind: StatementKind::Query })
        }
        [("SET", _), ("VARIABLE", _), ..] => {
            Ok(ParsedStatement { statement: variable_query(sql, parameters)?, kind: StatementKind::Query })
        }
        [(verb @ ("SET" | "RESET" | "USE" | "DISCARD"), _), ..] if parameters.settings().is_none() => {
            Err(needs_session(verb))
        }
        _ => {
            let (statement, is_explained) = parse_query(sql, parameters)?;
            Ok(ParsedStatement {
                statement,
                kind: if is_explained { StatementKind::Explain } else { StatementKind::Query },
            })
        }
    }
}

pub(crate) fn check_length(sql: &str) -> Result<()> {
    if sql.len() > QUERY_BYTES_MAX {
        return Err(Error::invalid(
            format!("the query has {} bytes", sql.len()),
            format!("it may have {QUERY_BYTES_MAX}; put long lists into a table and join it"),
        ));
    }
    Ok(())
}

/// Returns the tokens that the parser gets: with parameters bound, and time travel as an argument.
pub(crate) fn tokenize(sql: &str, parameters: &Parameters) -> Result<Vec<TokenWithSpan>, DataFusionError> {
    let mut tokens = Tokenizer::new(&ShoalDialect, sql).tokenize_with_location().map_err(ParserError::from)?;
    if parameters.settings().is_some_and(|settings| settings.dialect == crate::SqlDialect::Postgres) {
        tokens = crate::postgres::normalize_tokens(tokens);
    }
    let tokens = parameters.bind(tokens);
    limits::check_tokens(&tokens)?;
    time_windows::refuse_flink_form(&tokens)?;
    let tokens = shorthand::without_cte_hints(tokens);
    let tokens = shorthand::complete_filters(pivot_on::complete_pivots(samples::mark_samples(tokens)?));
    let tokens = shorthand::complete_subqueries(shorthand::complete_asof_joins(keywords_as_names(tokens)));
    let mut tokens = clauses_as_arguments(unwrap_counts(tokens));
    parameters
        .settings()
        .iter()
        .try_for_each(|settings| settings.complete_version_times(&mut tokens))
        .map_err(shoal_arrow::error::external)?;
    Ok(tokens)
}

/// Returns the query after a keyword, at its original position. A table name becomes `FROM name`.
fn query_after(sql: &str, end: usize) -> String {
    const FROM: &str = "FROM";
    let rest = &sql[end..];
    let is_query = rest.trim_start().starts_with('(')
        || leading_words(rest, 1)
            .first()
            .is_some_and(|(word, _)| ["SELECT", "WITH", "VALUES", "FROM", "EXPLAIN"].contains(&word.as_str()));
    let mut before = blank(&sql[..end]);
    if !is_query {
        // The blanked keywords are at least as long as FROM.
        before.truncate(before.len().saturating_sub(FROM.len()));
        before.push_str(FROM);
    }
    before + rest
}

/// Parses the options of SHOW TABLES: `FROM prefix`, `LIKE 'pattern'`.
fn tables(options: &str, parameters: &Parameters) -> Result<ParsedStatement> {
    let (mut below, mut like) = (None::<String>, None);
    let mut rest = options.trim().trim_end_matches(';').trim();
    while !rest.is_empty() {
        let (word, value) = rest.split_once(char::is_whitespace).unwrap_or((rest, ""));
        let value = value.trim_start();
        let place = match word.to_ascii_uppercase().as_str() {
            "FROM" | "IN" => &mut below,
            "LIKE" => &mut like,
            _ => {
                return Err(Error::invalid(format!("SHOW TABLES {word} is not there"), SHOW_TABLES)
                    .with_code(ErrorCode::UndefinedSetting));
            }
        };
        let (value, behind) = match value.strip_prefix(['\'', '"']) {
            Some(quoted) => quoted.split_once(['\'', '"']).unwrap_or((quoted, "")),
            None => {
                let (name, behind) = value.split_once(char::is_whitespace).unwrap_or((value, ""));
                (parameters.text(name).unwrap_or(name), behind)
            }
        };
        if value.is_empty() {
            return Err(Error::invalid(format!("SHOW TABLES {word} wants a name"), SHOW_TABLES));
        }
        *place = Some(value.to_owned());
        rest = behind.trim_start();
    }
    let below = below.map(|below| plain_path(&below).to_owned());
    let (statement, _) = parse_query("SELECT 1", parameters)?;
    Ok(ParsedStatement { statement, kind: StatementKind::ShowTables { below, like } })
}

const SHOW_TABLES: &str = "for example: SHOW TABLES; SHOW TABLES FROM 'trips/'; SHOW TABLES LIKE '%2026%'";

/// Parses the one query in `sql`. The flag is true for EXPLAIN.
fn parse_query(sql: &str, parameters: &Parameters) -> Result<(Statement, bool)> {
    limits::with_stack_for(sql, || only_query(sql, parameters))
}

fn only_query(sql: &str, parameters: &Parameters) -> Result<(Statement, bool)> {
    let mut statements = shorthand::parse_statements(sql, parameters)?;
    let Some(statement) = statements.pop_front() else {
        return Err(Error::invalid("there is no query", "for example: SELECT count(*) FROM 'trips/*.parquet'"));
    };
    if !statements.is_empty() {
        return Err(Error::invalid("there is more than one statement", "send them one by one, as shoal sql does"));
    }
    match statement {
        Statement::Explain(explain) => {
            if explain.to_string().to_ascii_uppercase().starts_with("EXPLAIN ANALYZE") {
                let hint = "shoal sql runs it, as in: shoal sql \"EXPLAIN ANALYZE SELECT …\"";
                return Err(Error::invalid("EXPLAIN ANALYZE is no query that a peer answers", hint));
            }
            Ok((check_query(*explain.statement)?, true))
        }
        other => Ok((check_query(other)?, false)),
    }
}

/// Refuses a statement that is no query, or that has a clause without effect.
pub(crate) fn check_query(mut statement: Statement) -> Result<Statement> {
    match &mut statement {
        Statement::Statement(inner) if matches!(inner.as_ref(), SqlStatement::Query(_)) => {
            samples::rewrite(inner)?;
            time_windows::rewrite(inner)?;
            unsupported::rewrite_or_refuse(inner)?;
            Ok(statement)
        }
        other => {
            let text = other.to_string();
            let kind: Vec<&str> = text.split_whitespace().take(2).collect();
            Err(Error::invalid(format!("{} is not a query", kind.join(" ")), ONLY_QUERIES))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_one_query_is_taken() {
        assert!(parse("SELECT 1;").is_ok() && parse("VALUES (1)").is_ok());
        assert_eq!(parse("EXPLAIN SELECT 1").unwrap().kind, StatementKind::Explain);
        for bad in
            ["", "SELECT 1; SELECT 2", "DROP TABLE x", "INSERT INTO x VALUES (1)", "SHOW STATUS", "COPY x TO 'y'"]
        {
            assert!(matches!(parse(bad), Err(Error::Invalid { .. })), "{bad}");
        }
        let Err(Error::Invalid { what, .. }) = parse("SELECT 1\n  FROM a b c d") else { panic!() };
        assert!(what.contains("line 2"), "{what}");
    }

    #[test]
    fn a_query_that_nests_too_deep_is_refused() {
        let deep = format!("SELECT {}1{}", "(".repeat(5000), ")".repeat(5000));
        assert!(matches!(parse(&deep), Err(Error::Invalid { .. })));
    }

    #[test]
    fn of_a_table_or_a_query_the_columns_or_figures_can_be_wanted() {
        let kind = |sql: &str| parse(sql).unwrap_or_else(|error| panic!("{sql}: {error}")).kind;
        for columns in [
            "DESCRIBE 'a b.csv'",
            "DESC t",
            "describe table t;",
            "DESCRIBE SELECT 1",
            "DESCRIBE read_csv('x')",
            "DESCRIBE b.t",
            "SHOW COLUMNS FROM 'x.csv'",
        ] {
            assert_eq!(kind(columns), StatementKind::Describe, "{columns}");
        }
        assert_eq!(kind("SUMMARIZE 'x.csv' ; -- all"), StatementKind::Summarize);
        assert!(parse("SUMMARIZE").is_err() && parse("DESCRIBE DROP TABLE x").is_err());
        assert_eq!(kind("SHOW TABLES;"), StatementKind::ShowTables { below: None, like: None });
        let some = StatementKind::ShowTables { below: Some("trips/".into()), like: Some("%a b%".into()) };
        assert_eq!(kind("SHOW TABLES FROM 'trips/' LIKE '%a b%'"), some);
        assert!(parse("SHOW TABLES WHERE x").is_err());
    }

    // Removing a keyword does not shift the text after it.
    #[test]
    fn an_error_within_a_description_names_its_place() {
        let Err(Error::Invalid { what, .. }) = parse(
            "DESCRIBE
  SELECT 1 FROM a b c d",
        ) else {
            panic!()
        };
        assert!(what.contains("line 2, column 21"), "{what}");
    }
}

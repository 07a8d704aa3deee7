//! Explains why a text does not parse. A sign is said to be missing only if the text parses with it.

use datafusion::common::DataFusionError;
use datafusion::sql::sqlparser::parser::ParserError;
use datafusion::sql::sqlparser::tokenizer::{Location, Span};
use shoal_arrow::error::{find_mesh_error, parser_code, parser_message, parser_stop, source_position};
use shoal_types::Error;

use crate::foreign_clauses::foreign_clause;
use crate::limits::too_deep;
use crate::shorthand::offset;

const GRAMMAR: &str =
    "docs/reference/sql.md has the clauses of queries, and docs/reference/statements.md all statements";

/// Converts a parser's error in `sql`. `parses` tries a corrected text.
pub(crate) fn explain(error: &DataFusionError, sql: &str, parses: impl Fn(&str) -> bool) -> Error {
    if matches!(error.find_root(), DataFusionError::SQL(why, _) if **why == ParserError::RecursionLimitExceeded) {
        return too_deep();
    }
    if let Some(error) = find_mesh_error(error) {
        return error;
    }
    let code = parser_code(&parser_message(error));
    let plain = |what: &str| what.replacen("Expected: ", "expected ", 1).replacen(", found: ", ", found ", 1);
    let Some((what, line, column)) = parser_stop(error) else {
        let what = plain(&parser_message(error));
        return match what.strip_suffix("found EOF") {
            Some(wanted) => {
                Error::invalid(format!("{wanted}found the end of the statement"), "complete it").with_code(code)
            }
            None => Error::invalid(what, "").with_code(code),
        };
    };
    let start = Location::new(line, column);
    let at = source_position(Span::new(start, start));
    if let Some(name) = find_unquoted_path(sql, line, column) {
        return Error::invalid(format!("the name {name} needs quotes{at}"), format!("write it as '{name}'"));
    }
    let (before, behind) = sql.split_at(offset(sql, line, column).unwrap_or(sql.len()));
    if let Some((clause, instead)) = foreign_clause(before, behind) {
        return Error::not_supported(format!("{clause} is not supported{at}"), instead);
    }
    let word = behind.split(|sign: char| !sign.is_alphanumeric() && sign != '_').next().unwrap_or_default();
    let hint = if parses(&format!("{before}) {behind}")) {
        "a closing parenthesis may be missing before it"
    } else if parses(&format!("{before}, {behind}")) && !ends_list(word) {
        "a comma may be missing before it"
    } else {
        GRAMMAR
    };
    Error::invalid(format!("{}{at}", plain(&what)), hint).with_code(code)
}

/// A list may end with a comma, so one before the next clause mends nothing.
fn ends_list(word: &str) -> bool {
    ["FROM", "WHERE", "GROUP", "HAVING", "ORDER", "LIMIT"].iter().any(|clause| word.eq_ignore_ascii_case(clause))
}

/// Returns the unquoted file path in which the parser stopped, if any.
fn find_unquoted_path(sql: &str, line: u64, column: u64) -> Option<&str> {
    const ENDS: [char; 4] = [',', ';', '(', ')'];
    let ends = |sign: char| sign.is_whitespace() || ENDS.contains(&sign);
    let line = sql.lines().nth(usize::try_from(line).ok()?.checked_sub(1)?)?;
    let at = line.char_indices().nth(usize::try_from(column).ok()?.checked_sub(1)?)?.0;
    if !line[at..].starts_with(['/', '-', ':', '*', '.', '~']) {
        return None;
    }
    let start = line[..at].rfind(ends).map_or(0, |before| before + 1);
    let end = line[at..].find(ends).map_or(line.len(), |end| at + end);
    let before = line[..start].split_whitespace().next_back()?;
    let names_table = ["from", "join", "describe", "summarize"].contains(&before.to_lowercase().as_str());
    names_table.then(|| &line[start..end])
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Parameters, parse, parse_table_statement};

    fn told(sql: &str) -> (String, String) {
        match parse_table_statement(sql, &Parameters::default()).and_then(|_| parse(sql).map(drop)) {
            Err(Error::Invalid { what, hint, .. }) => (what, hint),
            other => panic!("{sql}: {other:?}"),
        }
    }

    #[test]
    fn a_path_without_quotes_is_told_with_them() {
        let (what, hint) = told("SELECT * FROM a/b.csv LIMIT 3");
        assert_eq!(what, "the name a/b.csv needs quotes (line 1, column 16)");
        assert_eq!(hint, "write it as 'a/b.csv'");
        let (what, _) = told("SELECT 1 / / 2");
        assert!(what.ends_with("found / (line 1, column 12)"), "{what}");
    }

    #[test]
    fn a_sign_is_missed_only_where_it_mends_the_statement() {
        for (sql, hint) in [
            ("SELECT a AS b c FROM t", "a comma"),
            ("UPDATE s.t SET a = 1 b = 2", "a comma"),
            ("SELECT count(* FROM t", "parenthesis"),
            ("SELECT a FROM t ORDER BY a WHERE b", GRAMMAR),
            ("TRUNCATE s.t QUICKLY", GRAMMAR),
        ] {
            assert!(told(sql).1.contains(hint), "{sql}: {:?}", told(sql));
        }
    }

    #[test]
    fn a_clause_of_another_dialect_is_refused_by_its_name() {
        for (sql, name) in [
            ("TRUNCATE s.t, s.u", "several tables"),
            ("LOAD DATA INFILE 'a.csv' INTO TABLE s.t", "LOAD DATA"),
            ("SELECT CAST(x AS STRUCT(a BIGINT))", "STRUCT(…)"),
            ("OPTIMIZE s.t FULL", "OPTIMIZE … FULL"),
            ("CREATE TABLE s.t (a INT) CLUSTER BY (a)", "CLUSTER BY"),
            ("INSERT IGNORE INTO s.t VALUES (1)", "INSERT IGNORE"),
            ("CREATE TABLE s.t (a INT) PARTITIONED BY (b INT)", "PARTITIONED BY"),
            ("SELECT * FROM a x POSITIONAL JOIN b y", "POSITIONAL JOIN"),
            ("DELETE FROM s.t LIMIT 1", "LIMIT"),
            ("SELECT 1 FROM t USING SAMPLE 10 (cluster)", "USING SAMPLE"),
        ] {
            let (what, hint) = told(sql);
            assert!(
                what.contains(name) && what.contains("is not supported") && !hint.contains("comma"),
                "{sql}: {what}"
            );
        }
    }
}

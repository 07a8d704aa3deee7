//! Rewrites DataFusion's error messages in the terms of the user's query.
//!
//! DataFusion's messages name its own types and expressions, and some print
//! whole structures. Common messages are replaced by our own, with a remedy;
//! others lose their debug output.

use datafusion::common::utils::datafusion_strsim::levenshtein;
use datafusion::common::{Column, DataFusionError, SchemaError};
use datafusion::sql::sqlparser::tokenizer::{Location, Span};
use shoal_types::{Error, ErrorCode};

use super::{code_by_start, invalid_text_code, library_code, parser_code, says};

const LOOK: &str = "see what a table holds with: SELECT * FROM '…' LIMIT 5";

/// The most columns that a message lists.
const COLUMNS_MAX: usize = 20;

/// Converts a planning error. `root` is the innermost cause; `error` may carry the source position.
pub(super) fn query(error: &DataFusionError, root: &DataFusionError) -> Error {
    let at = error.diagnostic().and_then(|diagnostic| diagnostic.span).map(|span| {
        let start = Location::new(span.start.line, span.start.column);
        source_position(Span::new(start, start))
    });
    let at = at.unwrap_or_default();
    let converted = match root {
        DataFusionError::SchemaError(error, _) => schema(error),
        DataFusionError::SQL(error, _) => {
            let what = error.to_string().replace("sql parser error: ", "");
            Error::invalid(&what, LOOK).with_code(parser_code(&what))
        }
        DataFusionError::NotImplemented(what) => {
            let error = plan(what);
            let code = error.code().unwrap_or(ErrorCode::NotSupported);
            error.with_code(code)
        }
        DataFusionError::Plan(what) | DataFusionError::Execution(what) | DataFusionError::Internal(what) => plan(what),
        other => plan(&other.strip_backtrace()),
    };
    converted.reworded(format!("{converted}{at}"))
}

/// Formats a source position for a message; empty if the position is unknown.
pub fn source_position(span: Span) -> String {
    match (span.start.line, span.start.column) {
        (0, _) => String::new(),
        (line, column) => format!(" (line {line}, column {column})"),
    }
}

/// Returns the parser's message, and the line and column where it stopped.
pub fn parser_stop(error: &DataFusionError) -> Option<(String, u64, u64)> {
    split_position(&parser_message(error)).map(|(what, line, column)| (what.to_owned(), line, column))
}

/// Returns the parser's message without its prefixes.
pub fn parser_message(error: &DataFusionError) -> String {
    let message = match error {
        DataFusionError::SQL(error, _) => error.to_string(),
        other => other.strip_backtrace(),
    };
    let message = message.replace("sql parser error: ", "").replace("SQL error: ParserError(\"", "");
    message.trim_end_matches("\")").to_owned()
}

/// Splits "… at Line: 1, Column: 16" into message, line and column.
fn split_position(message: &str) -> Option<(&str, u64, u64)> {
    let (what, at) = message.rsplit_once(" at Line: ")?;
    let (line, column) = at.split_once(", Column: ")?;
    Some((what, line.trim().parse().ok()?, column.trim().parse().ok()?))
}

/// Refuses URLs of stores that are not read, such as `ftp://…`.
pub fn refuse_unknown_schemes<'n>(names: impl Iterator<Item = &'n str>) -> shoal_types::Result<()> {
    for name in names {
        let Some((scheme, path)) = name.split_once("://") else { continue };
        if scheme.is_empty() || !scheme.chars().all(char::is_alphanumeric) || shoal_types::is_remote_url(name) {
            continue;
        }
        return Err(match scheme.eq_ignore_ascii_case("file") {
            true => Error::invalid(format!("'{name}' is not read"), format!("leave out file://: '{path}'")),
            false => Error::invalid(
                format!("{scheme}:// is not read: '{}'", shoal_types::shown_url(name)),
                "a URL begins with s3://, az://, abfss://, gs://, hdfs://, https:// or http://",
            ),
        });
    }
    Ok(())
}

fn schema(error: &SchemaError) -> Error {
    match error {
        SchemaError::FieldNotFound { field, valid_fields } => {
            let hint = match valid_fields.len() {
                0 => "a text is written in single quotes: 'abc'".to_owned(),
                _ => format!("there are: {}; a text is written in single quotes", list_columns(valid_fields)),
            };
            Error::invalid(format!("there is no column {}", format_column(field)), hint)
                .with_code(ErrorCode::UndefinedColumn)
        }
        SchemaError::AmbiguousReference { field } => {
            let name = field.name();
            let hint = format!("say of which, as in: a.{name}; of two in the answer, name one with AS");
            Error::invalid(format!("{name} may mean several columns"), hint).with_code(ErrorCode::AmbiguousColumn)
        }
        SchemaError::DuplicateQualifiedField { name, .. } | SchemaError::DuplicateUnqualifiedField { name } => {
            Error::invalid(format!("two columns are called {name}"), "name one of them with AS")
        }
    }
}

fn format_column(column: &Column) -> String {
    match &column.relation {
        Some(table) => format!("{}.{}", table.table(), column.name()),
        None => column.name().to_owned(),
    }
}

/// Lists column names, and qualifies those that occur twice.
fn list_columns(columns: &[Column]) -> String {
    let twice = |column: &Column| columns.iter().filter(|other| other.name == column.name).count() > 1;
    let spelled = |name: &str| match name.chars().all(|sign| sign.is_alphanumeric() || sign == '_') {
        true => name.to_owned(),
        false => format!("\"{name}\""),
    };
    let one = |column: &Column| match &column.relation {
        Some(table) if twice(column) => format!("{}.{}", spelled(table.table()), spelled(&column.name)),
        _ => spelled(&column.name),
    };
    let mut names: Vec<String> = columns.iter().take(COLUMNS_MAX).map(one).collect();
    if columns.len() > COLUMNS_MAX {
        names.push(format!("{} more", columns.len() - COLUMNS_MAX));
    }
    names.join(", ")
}

/// Translates a planner message into an error with a hint.
fn plan(message: &str) -> Error {
    // These come first, because they quote a value, which may contain the words of any other message.
    if let Some(code) = code_by_start(message) {
        return Error::invalid(plain(message), LOOK).with_code(code);
    }
    if let Some(error) = cast_error(message) {
        return error;
    }
    if let Some(column) = between(message, "column \"", "\" must appear in the GROUP BY") {
        let column = column.rsplit('.').next().unwrap_or(column);
        let what = format!("{column} is neither in GROUP BY nor within an aggregate");
        return Error::invalid(
            what,
            format!("add it to GROUP BY, or take one value of each group: any_value({column})"),
        )
        .with_code(ErrorCode::Ungrouped);
    }
    if let Some(name) = between(message, "Invalid function '", "'").filter(|_| says(message, "Invalid function ")) {
        // DataFusion suggests the nearest name, however distant it is, and also those of internal functions.
        let near = |other: &&str| !other.starts_with("__") && levenshtein(name, other) <= name.len().div_ceil(3);
        let hint = match between(message, "Did you mean '", "'").filter(near) {
            Some(other) => format!("did you mean {other}?"),
            None => "SQL's functions are listed in docs/reference/sql.md".to_owned(),
        };
        return Error::invalid(format!("there is no function {name}"), hint).with_code(ErrorCode::UndefinedFunction);
    }
    if let Some(name) = between(message, "table function '", "' not found") {
        let hint = "SHOW FUNCTIONS lists them; files are listed by shoal ls, and read by their pattern: FROM '*.csv'";
        return Error::invalid(format!("there is no function {name}"), hint).with_code(ErrorCode::UndefinedFunction);
    }
    if let Some(name) = message.strip_prefix("Unsupported SQL type ") {
        let hint = "docs/reference/sql.md lists the types; the widest whole number is DECIMAL(38, 0)";
        return Error::invalid(format!("Unsupported SQL type {}", plain(name)), hint)
            .with_code(ErrorCode::UndefinedType);
    }
    if message.contains("min/max was called with") {
        let hint = "greatest(a, b) and least(a, b) choose among values, and ORDER BY … LIMIT n gives the first n";
        return Error::invalid("min and max take one argument", hint);
    }
    if message.contains("Projections require unique expression names") {
        let name = between(message, "the expression \"", "\" at position").unwrap_or("the same");
        let name = name.rsplit(" AS ").next().unwrap_or(name);
        return Error::invalid(format!("two columns of the answer are called {name}"), "name one of them with AS");
    }
    if message.contains("does not support logical expression") || says(message, "outer reference") {
        let what = "a subquery depends on the row around it in a way that is not supported";
        let hint = "compare with = in its WHERE; for the nearest row by time write ASOF JOIN; else join its tables, and \
                    keep the first row of each: QUALIFY row_number() OVER (PARTITION BY … ORDER BY …) = 1";
        return Error::not_supported(what, hint);
    }
    if let Some(types) = between(message, "Cannot coerce arithmetic expression ", " to valid types") {
        return Error::invalid(format!("there is no {}", sql_types(types)), "cast one side to the type of the other");
    }
    if let (Some(name), Some(given)) = (between(message, "Function '", "'"), between(message, "(DataType: ", ")")) {
        let what = format!("{name} takes no {}", sql_types(given));
        let wanted = if message.contains("requires String") { "VARCHAR" } else { "DOUBLE" };
        return Error::invalid(what, format!("cast the argument, as: {name}(cast(… AS {wanted}))"));
    }
    // A function that checks its own arguments says what it takes.
    if let Some(what) = between(message, "coercion failed with: Error during planning: ", ". No function matches") {
        return Error::invalid(what, LOOK);
    }
    if let Some((_, given)) = message.split_once("' returning ").filter(|_| message.contains("non-boolean predicate")) {
        let what = format!("a condition is wanted, and a {} is there", sql_types(given));
        return Error::invalid(what, "compare it with something, as: x = 'abc'");
    }
    Error::invalid(plain(message), LOOK).with_code(library_code(message))
}

/// Translates the message of a failed cast of a string.
pub(super) fn cast_error(message: &str) -> Option<Error> {
    let (_, rest) = message.split_once("Cannot cast string ")?;
    let (value, to) = rest.rsplit_once(" to value of ")?;
    let to = to.split(" type").next().unwrap_or(to);
    let code = to.parse().map_or(ErrorCode::InvalidText, |to| invalid_text_code(&to));
    let to = sql_types(to);
    let hint = format!("try_cast(… AS {to}) gives NULL for what is none");
    Some(Error::invalid(format!("{value} is no {to}"), hint).with_code(code))
}

fn between<'m>(message: &'m str, before: &str, after: &str) -> Option<&'m str> {
    let (_, rest) = message.split_once(before)?;
    rest.split_once(after).map(|(found, _)| found)
}

/// Strips the prefixes that DataFusion and Arrow put before a message.
pub(super) fn without_prefixes(message: &str) -> &str {
    const PREFIXES: [&str; 8] = [
        "Error during planning: ",
        "Execution error: ",
        "This feature is not implemented: ",
        "External error: ",
        "Arrow error: ",
        "Parser error: ",
        "Cast error: ",
        "Invalid argument error: ",
    ];
    let mut message = message.trim();
    while let Some(rest) = PREFIXES.iter().find_map(|giver| message.strip_prefix(giver)) {
        message = rest;
    }
    message
}

/// Strips DataFusion's prefixes and debug output from a message.
pub(super) fn plain(message: &str) -> String {
    let message = without_prefixes(message);
    // A regex error draws the pattern with a marker; its last line gives the reason.
    if message.trim_start_matches("Regular expression did not compile: ").starts_with("regex parse error") {
        let why = message.lines().last().unwrap_or_default().trim_start_matches("error: ");
        return format!("the regular expression cannot be read: {why}");
    }
    let line = message.lines().next().unwrap_or_default();
    let printed =
        [" { ", "(BinaryOp", "(Column", "(On(", "([Ident", "(Value("].iter().filter_map(|sign| line.find(sign)).min();
    let line = match printed {
        Some(at) if line.contains("Ident {") || line.contains("Span(") || line.contains("Column {") => {
            let name = line[..at].replace("Unsupported ast node in sqltorel: ", "");
            if name.contains(" is not ") { name } else { format!("{name} is not supported") }
        }
        _ => line.to_owned(),
    };
    line.trim_end_matches('.').to_owned()
}

/// Replaces Arrow's type names by SQL's.
pub(super) fn sql_types(text: &str) -> String {
    // A name precedes its prefixes.
    const NAMES: [(&str, &str); 20] = [
        ("Utf8View", "VARCHAR"),
        ("LargeUtf8", "VARCHAR"),
        ("Utf8", "VARCHAR"),
        ("UInt64", "BIGINT UNSIGNED"),
        ("UInt32", "INTEGER UNSIGNED"),
        ("UInt16", "SMALLINT UNSIGNED"),
        ("UInt8", "TINYINT UNSIGNED"),
        ("Int64", "BIGINT"),
        ("Int32", "INTEGER"),
        ("Int16", "SMALLINT"),
        ("Int8", "TINYINT"),
        ("Float64", "DOUBLE"),
        ("Float32", "REAL"),
        ("Date32", "DATE"),
        ("Date64", "DATE"),
        ("Decimal128", "DECIMAL"),
        ("Decimal256", "DECIMAL"),
        ("Timestamp(ns)", "TIMESTAMP"),
        ("Timestamp(µs)", "TIMESTAMP"),
        ("Boolean", "BOOLEAN"),
    ];
    NAMES.iter().fold(text.to_owned(), |text, (theirs, ours)| text.replace(theirs, ours))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(error: &Error) -> (String, String) {
        (error.to_string(), error.hint())
    }

    #[test]
    fn a_message_has_no_structures_of_the_planner() {
        for (message, expected) in [
            ("Arrow error: Cast error: Something is odd.", "Something is odd"),
            (
                "External error: regex parse error:\n    (\n    ^\nerror: unclosed group",
                "the regular expression cannot be read: unclosed group",
            ),
            (
                "Unsupported JOIN operator Odd(On(BinaryOp { left: Ident { value: \"a\" } }))",
                "Unsupported JOIN operator Odd is not supported",
            ),
        ] {
            assert_eq!(plain(message), expected);
        }
    }

    #[test]
    fn a_function_is_told_with_what_it_does_not_take() {
        for (message, expected) in [
            ("Function 'lower' requires String, but received Int32 (DataType: Int32).", "lower takes no INTEGER"),
            (
                "Cannot create filter with non-boolean predicate 'Utf8(\"a\")' returning Utf8",
                "a condition is wanted, and a VARCHAR is there",
            ),
            ("Invalid function 'concats'.\nDid you mean '__concat'?", "there is no function concats"),
            ("Invalid function 'frobnicate'.\nDid you mean 'concat'?", "there is no function frobnicate"),
        ] {
            let (what, hint) = texts(&plan(message));
            assert_eq!(what, expected);
            assert!(!hint.is_empty() && !hint.contains("concat"), "{hint}");
        }
    }

    #[test]
    fn a_url_of_an_unknown_kind_is_refused() {
        assert!(refuse_unknown_schemes(["a/b.csv", "trips/*.parquet", "s3://b/x.parquet"].into_iter()).is_ok());
        for name in ["ftp://example.org/x.csv", "file:///x.csv"] {
            assert!(matches!(refuse_unknown_schemes([name].into_iter()), Err(Error::Invalid { .. })), "{name}");
        }
    }

    #[test]
    fn types_are_called_as_in_sql() {
        let (what, _) = texts(&plan("Cannot coerce arithmetic expression Int32 + Utf8View to valid types"));
        assert_eq!(what, "there is no INTEGER + VARCHAR");
        let (what, hint) =
            texts(&plan("Arrow error: Cast error: Cannot cast string '2024-13-01' to value of Date32 type"));
        assert_eq!(what, "'2024-13-01' is no DATE");
        assert!(hint.contains("try_cast"));
    }

    #[test]
    fn a_column_that_is_not_there_is_told_with_those_that_are() {
        let columns =
            vec![Column::new(Some("a"), "id"), Column::new(Some("b"), "id"), Column::new(Some("a"), "First name")];
        let error = SchemaError::FieldNotFound { field: Box::new(Column::from_name("idd")), valid_fields: columns };
        let (what, hint) = texts(&schema(&error));
        assert_eq!(what, "there is no column idd");
        assert!(hint.starts_with("there are: a.id, b.id, \"First name\";"), "{hint}");
    }
}

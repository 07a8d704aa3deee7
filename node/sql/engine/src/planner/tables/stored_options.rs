//! Applies the read options that were stored with a file: `shoal put --read "delim => ';'"`.
//!
//! The options are kept as text with the object's manifest. They apply when a query gives no options of its own.

use datafusion::sql::sqlparser::ast::{Expr, FunctionArguments};
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;
use shoal_arrow::table_kind::TableKind;
use shoal_formats::csv::CsvOptions;
use shoal_ports::{TableFile, TableSource};
use shoal_sql::ShoalDialect;
use shoal_tables::scan::Compression;
use shoal_tables::table::{PathReference, ReadOptions};
use shoal_types::{Error, Format, Manifest, Result};

/// Checks that the options are valid for a file of this name and format.
pub fn check_reading(name: &str, format: Format, text: &str) -> Result<()> {
    if text.len() > Manifest::READING_BYTES_MAX {
        let what = format!("the options for '{name}' have {} bytes", text.len());
        return Err(Error::invalid(what, format!("they may have {}", Manifest::READING_BYTES_MAX)));
    }
    let format = match format {
        Format::Gzip | Format::Zstd | Format::Bzip2 | Format::Bytes => Format::of_name(Compression::of_name(name).1),
        format => format,
    };
    let kind = match format {
        Format::Csv => TableKind::Csv,
        Format::Json => TableKind::Json,
        Format::Text => TableKind::Text,
        other => {
            let what = format!("'{name}' is {}, which is read without options", other.as_str());
            return Err(Error::invalid(what, "CSV, JSON and text have some; --format csv says that a file is one"));
        }
    };
    parse_options(kind, text).map(drop)
}

/// Returns whether CSV options declare a header line, if they say, and how many lines they skip above it.
///
/// # Errors
/// [`Error::Invalid`] if the text is not a list of CSV options.
pub fn lines_above_rows(reading: &str) -> Result<(Option<bool>, usize)> {
    Ok(parse_options(TableKind::Csv, reading)?.header_and_skipped_lines())
}

/// Parses stored CSV options, for the command line.
pub fn stored_csv_options(reading: &str) -> Result<CsvOptions> {
    parse_options(TableKind::Csv, reading).map(ReadOptions::into_csv)
}

fn parse_options(kind: TableKind, text: &str) -> Result<ReadOptions> {
    let function = match kind {
        TableKind::Json => "read_json",
        TableKind::Text => "read_text",
        _ => "read_csv",
    };
    let wrong = || {
        let what = format!("the options are not understood: {}", text.chars().take(80).collect::<String>());
        Error::invalid(what, format!("they are written as in {function}('…', …): delim => ';', header => false"))
    };
    let mut parser = Parser::new(&ShoalDialect).try_with_sql(&format!("{function}({text})")).map_err(|_| wrong())?;
    let Ok(Expr::Function(call)) = parser.parse_expr() else { return Err(wrong()) };
    let FunctionArguments::List(list) = call.args else { return Err(wrong()) };
    if parser.peek_token_ref().token != Token::EOF || list.args.is_empty() || !list.clauses.is_empty() {
        return Err(wrong());
    }
    ReadOptions::from_arguments(kind, function, &list.args)
}

/// Gives a table the options of its files, if the query gives none.
pub(crate) fn apply_stored_options(reference: &mut PathReference, files: &[TableFile]) -> Result<()> {
    let takes_options =
        matches!(reference.kind, TableKind::ByName | TableKind::Csv | TableKind::Json | TableKind::Text);
    // The rejects of an object are those of its own options.
    let (lists_rejects, mut no_options) = (reference.options.lists_rejects, ReadOptions::default());
    no_options.lists_rejects = lists_rejects;
    if !takes_options || reference.options != no_options {
        return Ok(());
    }
    let options_of = |file: &TableFile| match &file.source {
        TableSource::Object(_, manifest) => manifest.reading.clone(),
        TableSource::Local { .. } | TableSource::Remote(_) => None,
    };
    let Some((first, others)) = files.split_first() else { return Ok(()) };
    let reading = options_of(first);
    if let Some(other) = others.iter().find(|other| options_of(other) != reading) {
        let said = |reading: Option<String>| reading.map_or("no options".into(), |reading| format!("({reading})"));
        let what = format!(
            "{} was put with {}, and {} with {}: no table of both",
            first.name,
            said(reading),
            other.name,
            said(options_of(other))
        );
        return Err(Error::invalid(what, "say how all are read: read_csv('…', delim => ';'); or put them again alike"));
    }
    let Some(reading) = reading else { return Ok(()) };
    let kind = match (reference.kind, Format::of_name(Compression::of_name(&first.name).1), first.manifest()) {
        (TableKind::ByName, by_name, manifest) => match manifest.map_or(by_name, |manifest| manifest.format) {
            Format::Json => TableKind::Json,
            Format::Text => TableKind::Text,
            Format::Csv => TableKind::Csv,
            _ if by_name == Format::Json => TableKind::Json,
            _ if by_name == Format::Text => TableKind::Text,
            _ => TableKind::Csv,
        },
        (kind, ..) => kind,
    };
    // Options for another format than the one that the query reads are ignored.
    if let Ok(options) = parse_options(kind, &reading) {
        reference.options = options;
        reference.options.lists_rejects = lists_rejects;
    }
    Ok(())
}

//! Parses `COPY table FROM 'file'` into an INSERT.
//!
//! ```text
//! statement:  COPY shop.t (a, b) FROM 'rows.csv' (HEADER, DELIMITER ';')
//! runs as:    INSERT INTO shop.t (a, b) FROM read_csv('rows.csv', all_varchar => true, header => true, delimiter => ';')
//! ```

use datafusion::sql::sqlparser::ast::{
    Array, Expr, FunctionArg, FunctionArgExpr, FunctionArgOperator, Ident, ObjectName, SelectItem, SetExpr,
    TableFactor, Value,
};
use datafusion::sql::sqlparser::tokenizer::Token;
use shoal_types::Format;

use super::parser::{ParseResult, StatementParser, refuse, refuse_unsupported, values_of};
use super::tree::{all_of, alone, argument, number, select, table, text};
use super::{Insert, InsertColumns};
use crate::script::copy_options;
use crate::session::SqlDialect;

const FORMATS: &str = "say FORMAT csv, json, parquet, avro, orc or xlsx";

/// The options that tell how values are spelled. With one of them, the reader converts the values.
const SPELLINGS: [&str; 6] =
    ["DATEFORMAT", "DATE_FORMAT", "TIMESTAMPFORMAT", "TIMESTAMP_FORMAT", "DECIMAL_SEPARATOR", "THOUSANDS"];

const FLAGS: [&str; 9] = [
    "HEADER",
    "UNITS",
    "NULL_PADDING",
    "IGNORE_ERRORS",
    "AUTO_DETECT",
    "FILENAME",
    "HIVE_PARTITIONING",
    "UNION_BY_NAME",
    "VERBATIM",
];

impl StatementParser {
    /// What follows `COPY table (listed) FROM`.
    pub(super) fn copy_from(&mut self, listed: Vec<Ident>) -> ParseResult<Insert> {
        if let Some(word) = ["STDIN", "PROGRAM"].into_iter().find(|word| self.take(word)) {
            return refuse_unsupported(
                format!("COPY … FROM {word} is not supported here"),
                "name a file, or pipe the rows to shoal append",
            );
        }
        let (path, mut options) = (self.inner.parse_literal_string()?, self.options_of_copy()?);
        let is_postgres = self.settings.as_ref().is_some_and(|settings| settings.dialect == SqlDialect::Postgres);
        let named = options.extract_if(.., |(name, _)| name == "FORMAT").last();
        let format = match (named, format_of(&path)) {
            (Some((_, values)), _) => values.concat().to_ascii_lowercase(),
            (None, Some(format)) => format.to_owned(),
            (None, None) if is_postgres || path.ends_with(['/', '*']) => {
                return refuse(
                    format!("the name '{}' does not tell the format", shoal_types::shown_url(&path)),
                    FORMATS,
                );
            }
            (None, None) => "csv".to_owned(),
        };
        if !["csv", "json", "parquet", "avro", "orc", "xlsx"].contains(&format.as_str()) {
            return refuse(format!("COPY does not read files of the FORMAT {format}"), FORMATS);
        }
        // It only repeats the default. To the reader it would mean that `""` is NULL too.
        options.retain(|(name, values)| name != "NULL" || values[..] != [""]);
        let has = |wanted: &[&str]| options.iter().any(|(name, _)| wanted.contains(&name.as_str()));
        let is_one_file = !path.ends_with('/') && !path.contains(['*', '?', '[', '{']);
        let mut arguments = vec![argument(text(Some(&path))), flag("hive_partitioning", !is_one_file)];
        if format == "csv" {
            arguments.extend([flag("all_varchar", !has(&SPELLINGS)), flag("verbatim", true), flag("header", false)]);
        }
        for (name, values) in &options {
            arguments.push(reader_option(name, values)?);
        }
        let ignores_errors = arguments.contains(&flag("ignore_errors", true));
        let files = table(ObjectName::from(vec![Ident::new(format!("read_{format}"))]), Some(arguments), None);
        // The keys of JSON have no order.
        let query = if format == "json" && !listed.is_empty() {
            let keys = listed.iter().cloned().map(Expr::Identifier).map(SelectItem::UnnamedExpr);
            select(keys.collect(), vec![alone(files)], None, Vec::new())
        } else {
            all_of(files, None)
        };
        let columns = match listed.is_empty() {
            true if format == "json" => InsertColumns::ByName,
            true => InsertColumns::ByPosition,
            false => InsertColumns::Listed(values_of(listed)),
        };
        if has(&["REJECTS"]) {
            return refuse(
                "COPY has no option REJECTS",
                "INSERT them from read_csv('…', rejects => true) or read_json",
            );
        }
        let may_have_header = format == "csv" && !is_postgres && !has(&["HEADER"]);
        Ok(Insert {
            on_conflict: None,
            overwrites: false,
            partitions: Default::default(),
            adds_columns: false,
            columns,
            may_have_header,
            copied_format: Some(format),
            ignores_errors,
            query,
        })
    }

    /// Reads the rest of a COPY.
    pub(super) fn options_of_copy(&mut self) -> ParseResult<Vec<(String, Vec<String>)>> {
        let mut tokens = Vec::new();
        while !matches!(self.inner.peek_token_ref().token, Token::SemiColon | Token::EOF) {
            if self.take("WHERE") {
                return refuse("COPY has no WHERE", "use a query, as in INSERT INTO shop.t FROM 'a.csv' WHERE …");
            }
            tokens.push(self.inner.next_token().token);
        }
        Ok(copy_options(&tokens.iter().collect::<Vec<_>>())?)
    }
}

impl Insert {
    /// Makes the query of a COPY read the first line as a header. Of two options, the later counts.
    pub(super) fn read_header(&mut self) {
        if let SetExpr::Select(select) = self.query.body.as_mut()
            && let Some(TableFactor::Table { args: Some(call), .. }) =
                select.from.first_mut().map(|it| &mut it.relation)
        {
            call.args.push(flag("header", true));
        }
    }
}

fn format_of(path: &str) -> Option<&'static str> {
    let name = path.to_ascii_lowercase();
    let name = [".gz", ".zst", ".bz2", ".xz"].iter().find_map(|ending| name.strip_suffix(ending)).unwrap_or(&name);
    match Format::of_name(name) {
        Format::Csv => Some("csv"),
        Format::Json => Some("json"),
        Format::Parquet => Some("parquet"),
        Format::Avro => Some("avro"),
        Format::Arrow => Some("arrow"),
        _ if name.ends_with(".orc") => Some("orc"),
        _ => name.ends_with(".xlsx").then_some("xlsx"),
    }
}

/// The reader refuses the options that it does not know.
fn reader_option(name: &str, values: &[String]) -> ParseResult<FunctionArg> {
    Ok(match values {
        _ if FLAGS.contains(&name) => match values.concat().to_ascii_lowercase().as_str() {
            "" | "true" | "on" | "1" => flag(name, true),
            "false" | "off" | "0" => flag(name, false),
            other => return refuse_unsupported(format!("{name} {other} is not supported"), "write true or false"),
        },
        [count] if name == "SKIP" && count.parse::<u64>().is_ok() => option(name, number(count)),
        [value] => option(name, text(Some(value))),
        _ => option(name, Expr::Array(Array { elem: values.iter().map(|it| text(Some(it))).collect(), named: false })),
    })
}

fn flag(name: &str, is_on: bool) -> FunctionArg {
    option(name, Expr::value(Value::Boolean(is_on)))
}

fn option(name: &str, value: Expr) -> FunctionArg {
    let (name, arg) = (Ident::new(name.to_ascii_lowercase()), FunctionArgExpr::Expr(value));
    FunctionArg::Named { name, arg, operator: FunctionArgOperator::RightArrow }
}

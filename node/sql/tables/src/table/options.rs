//! Parses the options of `read_csv` and its siblings, which follow DuckDB's.

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, FunctionArg, FunctionArgExpr, UnaryOperator, Value};
use serde::{Deserialize, Serialize};
use shoal_arrow::table_kind::TableKind;
use shoal_types::{Error, Result};

use crate::csv::values::DecimalMark;
use crate::csv::{ColumnRef, CsvOptions, sql_type};
use crate::scan::{Compression, Encoding, RecordSyntax};
use crate::workbook::CellRange;

/// The options that a query gives for reading a table's files.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadOptions {
    pub encoding: Option<Encoding>,
    pub compression: Option<Compression>,
    pub(crate) csv: CsvOptions,
    /// Gives the records that `ignore_errors` skips, in place of the rows.
    pub lists_rejects: bool,
    /// Turns Hive partition columns off.
    pub no_paths: bool,
    /// Adds a column with the file name.
    pub with_names: bool,
    /// The name or number of a workbook's sheet, and the cells to read of it.
    pub(crate) sheet: Option<String>,
    pub(crate) range: Option<CellRange>,
    /// Reads text as unparsed records, not as lines.
    pub records: Option<RecordSyntax>,
    /// Makes each column nullable, and Parquet's INT96 an instant. Columns of paths are text, and their names begin
    /// with [`ReadOptions::PATH_PREFIX`].
    pub is_as_in_spark: bool,
    /// Leaves out the columns and fields that the first Parquet file lacks.
    pub has_columns_of_first: bool,
    /// Keeps the columns of Parquet files apart whose names differ only in capitals.
    pub is_case_sensitive: bool,
    /// Whether the query says `real_types => true`, and so takes no typed column for text by mistake.
    pub(crate) has_real_types: bool,
    /// Whether a write has chosen the columns that it reads as text. It may store no other typed one as text.
    pub is_read_as_stored: bool,
    /// Gives no type to dates and numbers in local spellings. A view that an earlier release created keeps their text.
    pub keeps_spellings: bool,
}

/// Options of `read_csv`, each with its other names.
const CSV: &[&str] = &[
    "delim (sep)",
    "header",
    "quote",
    "escape",
    "comment",
    "skip",
    "units",
    "nullstr",
    "decimal_separator",
    "thousands",
    "dateformat",
    "timestampformat",
    "names",
    "types (dtypes)",
    "columns",
    "all_varchar",
    "verbatim",
    "null_padding",
    "ignore_errors",
    "rejects",
    "encoding",
    "compression",
    "filename",
    "hive_partitioning",
];

const JSON: &[&str] = &[
    "format",
    "columns",
    "types (dtypes)",
    "dateformat",
    "decimal_separator",
    "ignore_errors",
    "rejects",
    "encoding",
    "compression",
    "filename",
    "hive_partitioning",
];

const WORKBOOK: &[&str] = &[
    "sheet",
    "range",
    "header",
    "all_varchar",
    "nullstr",
    "dateformat",
    "decimal_separator",
    "filename",
    "hive_partitioning",
];

const PARQUET: &[&str] = &["filename", "hive_partitioning", "union_by_name"];

const TEXT: &[&str] = &["encoding", "compression"];

impl ReadOptions {
    pub const PATH_PREFIX: &str = "/";

    /// Parses the arguments that follow the files in a call of `function`.
    pub fn from_arguments(kind: TableKind, function: &str, arguments: &[FunctionArg]) -> Result<Self> {
        let mut options = Self::default();
        arguments.iter().try_for_each(|argument| options.take(kind, function, argument))?;
        // Thousands cannot be set apart by the decimal mark.
        match (options.csv.thousands, options.csv.decimal) {
            (Some('.'), None) => options.csv.decimal = Some(DecimalMark::Comma),
            (Some(','), None) => options.csv.decimal = Some(DecimalMark::Point),
            (Some('.'), Some(DecimalMark::Point)) | (Some(','), Some(DecimalMark::Comma)) => {
                let hint = "for 1.234,56: thousands => '.', decimal_separator => ','";
                return Err(Error::invalid("thousands and decimal_separator are the same", hint));
            }
            _ => {}
        }
        Ok(options)
    }

    /// Returns the `header` option, if given, and the number of lines to skip before the header.
    pub fn header_and_skipped_lines(&self) -> (Option<bool>, usize) {
        (self.csv.header, self.csv.skipped_lines)
    }

    /// Whether the query says `real_types => true`.
    pub fn has_real_types(&self) -> bool {
        self.has_real_types
    }

    /// Refuses a CSV file whose first line has one of these names, unless the file or an option shows it to be a header.
    pub fn doubt_header(&mut self, names: Vec<String>) {
        self.csv.doubted_names = names;
    }

    /// Whether records that do not fit are skipped.
    pub fn ignores_errors(&self) -> bool {
        self.csv.drops || self.lists_rejects
    }

    pub fn into_csv(self) -> CsvOptions {
        self.csv
    }

    /// Applies one argument, such as `delim => ';'`.
    fn take(&mut self, kind: TableKind, function: &str, argument: &FunctionArg) -> Result<()> {
        let (name, value) = match argument {
            FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. } => (name.value.clone(), value),
            FunctionArg::ExprNamed { name: Expr::Identifier(name), arg: FunctionArgExpr::Expr(value), .. } => {
                (name.value.clone(), value)
            }
            // DuckDB takes `delim = ';'` as well.
            FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::BinaryOp { left, op: BinaryOperator::Eq, right }))
                if matches!(left.as_ref(), Expr::Identifier(_)) =>
            {
                (left.to_string(), right.as_ref())
            }
            other => {
                return Err(Error::invalid(
                    format!("{function} does not take '{other}' behind the name of the files"),
                    format!("options have names: {function}('…', encoding => 'latin-1')"),
                ));
            }
        };
        let option = NamedOption { function, name: &name, value };
        let has_columns = matches!(
            kind,
            TableKind::Csv
                | TableKind::Json
                | TableKind::Parquet
                | TableKind::Avro
                | TableKind::Orc
                | TableKind::Workbook
        );
        match name.to_ascii_lowercase().as_str() {
            "hive_partitioning" if has_columns => self.no_paths = !option.truth()?,
            "real_types" if has_columns && !matches!(kind, TableKind::Avro | TableKind::Orc) => {
                self.has_real_types = option.truth()?
            }
            "filename" if has_columns => self.with_names = option.truth()?,
            // Columns are always matched by name.
            "union_by_name"
                if matches!(kind, TableKind::Parquet | TableKind::Avro | TableKind::Orc) && option.truth()? => {}
            _ if matches!(kind, TableKind::Parquet | TableKind::Avro | TableKind::Orc) => {
                return Err(option.unknown(PARQUET));
            }
            lower if kind == TableKind::Workbook => self.workbook(lower, &option)?,
            "encoding" => self.encoding = Some(Encoding::named(&option.text()?)?),
            "compression" => self.compression = option.compression()?,
            "rejects" if matches!(kind, TableKind::Csv | TableKind::Json) => self.lists_rejects = option.truth()?,
            lower if kind == TableKind::Csv => self.csv(lower, &option)?,
            lower if kind == TableKind::Json => self.json(lower, &option)?,
            _ => return Err(option.unknown(TEXT)),
        }
        Ok(())
    }

    fn workbook(&mut self, name: &str, option: &NamedOption<'_>) -> Result<()> {
        match name {
            "sheet" | "sheet_name" => self.sheet = Some(option.text()?),
            "range" => {
                let range = CellRange::parse(&option.text()?);
                self.range = Some(range.ok_or_else(|| option.wrong("cells as 'B2:D100', 'B2:D' or 'B2'"))?);
            }
            "header" | "all_varchar" | "nullstr" | "dateformat" | "decimal_separator" | "thousands" => {
                self.csv(name, option)?
            }
            "union_by_name" if option.truth()? => {}
            _ => return Err(option.unknown(WORKBOOK)),
        }
        Ok(())
    }

    fn json(&mut self, name: &str, option: &NamedOption<'_>) -> Result<()> {
        match name {
            "dateformat" | "date_format" | "decimal_separator" | "thousands" => self.csv(name, option)?,
            "types" | "dtypes" | "column_types" => self.csv.types = option.types()?,
            "columns" => option.set_columns(&mut self.csv)?,
            "ignore_errors" => self.csv.drops = option.truth()?,
            // The parser detects the layout itself.
            "format" => match option.text()?.as_str() {
                "auto" | "newline_delimited" | "nd" | "array" | "unstructured" => {}
                _ => return Err(option.wrong("'auto', 'newline_delimited', 'array' or 'unstructured'")),
            },
            // These options have no effect here.
            "sample_size" | "maximum_object_size" | "maximum_sample_files" => {}
            "auto_detect" | "union_by_name" if option.truth()? => {}
            _ => return Err(option.unknown(JSON)),
        }
        Ok(())
    }

    fn csv(&mut self, name: &str, option: &NamedOption<'_>) -> Result<()> {
        let csv = &mut self.csv;
        match name {
            "delim" | "sep" | "delimiter" | "separator" => {
                csv.delimiter = Some(option.byte()?.ok_or_else(|| option.wrong("one character"))?)
            }
            "header" => csv.header = Some(option.truth()?),
            "quote" => csv.quote = Some(option.byte()?),
            "escape" => csv.escape = option.byte()?,
            "comment" => csv.comment = option.byte()?,
            "units" => csv.has_units = Some(option.truth()?),
            "skip" => csv.skipped_lines = option.count()?,
            "nullstr" | "null" | "nulls" => csv.nulls = option.texts()?,
            "decimal_separator" => {
                csv.decimal = Some(match option.text()?.as_str() {
                    "." => DecimalMark::Point,
                    "," => DecimalMark::Comma,
                    _ => return Err(option.wrong("'.' or ','")),
                });
            }
            "thousands" => csv.thousands = option.byte()?.map(char::from),
            "dateformat" | "date_format" => csv.date = Some(option.format()?),
            "timestampformat" | "timestamp_format" => csv.timestamp = Some(option.format()?),
            "names" | "column_names" => csv.names = option.texts()?,
            "types" | "dtypes" | "column_types" => csv.types = option.types()?,
            "columns" => option.set_columns(csv)?,
            "all_varchar" => csv.is_all_text = option.truth()?,
            "verbatim" => csv.is_verbatim = option.truth()?,
            "null_padding" => csv.pads = option.truth()?,
            "ignore_errors" => csv.drops = option.truth()?,
            // These options have no effect here: columns widen whatever the sample was.
            "sample_size" | "parallel" | "buffer_size" | "max_line_size" | "maximum_line_size" => {}
            // Both are always on.
            "auto_detect" | "union_by_name" if option.truth()? => {}
            _ => return Err(option.unknown(CSV)),
        }
        Ok(())
    }
}

/// An option and the value that it was given.
struct NamedOption<'a> {
    function: &'a str,
    name: &'a str,
    value: &'a Expr,
}

impl NamedOption<'_> {
    /// Sets the names and types of all columns.
    fn set_columns(&self, csv: &mut CsvOptions) -> Result<()> {
        csv.types = self.types()?;
        let name = |(column, _): &(ColumnRef, String)| match column {
            ColumnRef::Named(name) => name.clone(),
            ColumnRef::At(at) => format!("column_{}", at + 1),
        };
        csv.names = csv.types.iter().map(name).collect();
        Ok(())
    }

    fn wrong(&self, wanted: &str) -> Error {
        let Self { function, name, value } = self;
        Error::invalid(format!("{name} => {value} is not understood"), format!("{function} wants {wanted} for {name}"))
    }

    fn unknown(&self, known: &[&str]) -> Error {
        let Self { function, name, .. } = self;
        Error::invalid(format!("{function} has no option '{name}'"), format!("its options are {}", known.join(", ")))
    }

    fn text(&self) -> Result<String> {
        text(self.value).ok_or_else(|| self.wrong("a text in quotes"))
    }

    fn texts(&self) -> Result<Vec<String>> {
        let all = match self.value {
            Expr::Array(array) => array.elem.iter().map(text).collect(),
            other => text(other).map(|one| vec![one]),
        };
        all.ok_or_else(|| self.wrong("a text in quotes, or several: ['…', '…']"))
    }

    /// Parses one ASCII character, or the empty string as `None`.
    fn byte(&self) -> Result<Option<u8>> {
        match self.text()?.as_str() {
            "" => Ok(None),
            "\\t" => Ok(Some(b'\t')),
            one => match one.as_bytes() {
                [byte] if byte.is_ascii() && !matches!(byte, b'\n' | b'\r') => Ok(Some(*byte)),
                _ => Err(self.wrong("one character")),
            },
        }
    }

    fn truth(&self) -> Result<bool> {
        match self.value {
            Expr::Value(value) => match &value.value {
                Value::Boolean(truth) => Ok(*truth),
                Value::Number(number, _) if number == "1" => Ok(true),
                Value::Number(number, _) if number == "0" => Ok(false),
                _ => Err(self.wrong("true or false")),
            },
            _ => Err(self.wrong("true or false")),
        }
    }

    fn count(&self) -> Result<usize> {
        let number = match self.value {
            Expr::Value(value) => match &value.value {
                Value::Number(number, _) => number.parse().ok(),
                _ => None,
            },
            _ => None,
        };
        number.ok_or_else(|| self.wrong("a number"))
    }

    /// Parses a format such as `%d.%m.%Y`.
    fn format(&self) -> Result<String> {
        let format = self.text()?;
        let is_known = !chrono::format::StrftimeItems::new(&format).any(|item| item == chrono::format::Item::Error);
        if is_known && format.contains('%') { Ok(format) } else { Err(self.wrong("a format as '%d.%m.%Y %H:%M:%S'")) }
    }

    fn types(&self) -> Result<Vec<(ColumnRef, String)>> {
        let wanted = "types by name, {'zip': 'VARCHAR'}, or by place, ['VARCHAR', 'BIGINT']";
        let checked = |column: ColumnRef, value: &Expr| {
            let name = text(value).ok_or_else(|| self.wrong(wanted))?;
            sql_type(&name)?;
            Ok((column, name))
        };
        match self.value {
            Expr::Dictionary(fields) => {
                fields.iter().map(|field| checked(ColumnRef::Named(field.key.value.clone()), &field.value)).collect()
            }
            Expr::Array(array) => {
                array.elem.iter().enumerate().map(|(at, value)| checked(ColumnRef::At(at), value)).collect()
            }
            _ => Err(self.wrong(wanted)),
        }
    }

    fn compression(&self) -> Result<Option<Compression>> {
        Ok(match self.text()?.to_ascii_lowercase().as_str() {
            "auto" | "auto_detect" => None,
            "none" | "uncompressed" => Some(Compression::None),
            "gzip" | "gz" => Some(Compression::Gzip),
            "zstd" | "zst" => Some(Compression::Zstd),
            "bzip2" | "bz2" => Some(Compression::Bzip2),
            "xz" => Some(Compression::Xz),
            _ => return Err(self.wrong("'none', 'gzip', 'zstd', 'bzip2' or 'xz'")),
        })
    }
}

fn text(value: &Expr) -> Option<String> {
    match value {
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) | Value::DoubleQuotedString(text) => Some(text.clone()),
            Value::EscapedStringLiteral(text) | Value::Number(text, _) => Some(text.clone()),
            _ => None,
        },
        // `-` before a number, as in `nullstr => -999`.
        Expr::UnaryOp { op: UnaryOperator::Minus, expr } => text(expr).map(|text| format!("-{text}")),
        _ => None,
    }
}

//! The records of CSV and JSON files: expressions that parse them, infer their schema and write them.

mod inference;
mod kernels;
mod options;

use datafusion::common::{Result, ScalarValue};
use datafusion::functions::core::expr_fn::named_struct;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::{FormatOptions, Settings, SparkType, StructField};

pub(crate) use self::inference::implementation;
pub(crate) use self::kernels::fields_of;
pub(crate) use self::options::{decode_options, encode_options, options_at};
use crate::collections::json::{self, JsonOptions, ParseMode};
use crate::collections::nullable;
use crate::csv::{self, CsvOptions};
use crate::function::FunctionFamily;

pub(crate) const FAMILIES: &[FunctionFamily] = &[kernels::FAMILY, csv::FAMILY];

/// CSV or JSON, with the options of a reader or a writer.
pub struct RecordFormat {
    parser: RecordParser,
    /// The options and the session's time zone, as the arguments of kernels.
    arguments: [Expr; 2],
}

enum RecordParser {
    Csv(CsvOptions),
    Json(JsonOptions),
}

/// What is needed to find the records of CSV.
#[derive(Debug, Clone, Copy)]
pub struct CsvDialect {
    /// The last byte of the delimiter.
    pub delimiter: u8,
    pub quote: u8,
    pub escape: u8,
    pub comment: Option<u8>,
    pub has_header: bool,
    pub is_multi_line: bool,
    pub infers_types: bool,
}

impl RecordParser {
    fn new(is_csv: bool, options: &FormatOptions, time_zone: &str) -> Result<Self> {
        Ok(match is_csv {
            true => Self::Csv(CsvOptions::new(options, time_zone)?),
            false => Self::Json(JsonOptions::new(options, time_zone)?),
        })
    }
}

impl RecordFormat {
    /// Reads the options of CSV, or else of JSON, and refuses unknown ones.
    pub fn new(is_csv: bool, options: &FormatOptions, settings: &Settings) -> Result<Self> {
        let arguments = [encode_options(options), lit(settings.time_zone.as_str())];
        Ok(Self { parser: RecordParser::new(is_csv, options, &settings.time_zone)?, arguments })
    }

    /// Returns `None` for JSON.
    pub fn dialect(&self) -> Option<CsvDialect> {
        let RecordParser::Csv(options) = &self.parser else { return None };
        let CsvOptions { quote, escape, comment, has_header, is_multi_line, infers_types, .. } = *options;
        let delimiter = options.delimiter.bytes().next_back()?;
        Some(CsvDialect { delimiter, quote, escape, comment, has_header, is_multi_line, infers_types })
    }

    /// Refuses columns that the format cannot hold.
    pub fn check(&self, columns: &[StructField]) -> Result<()> {
        if matches!(self.parser, RecordParser::Csv(_)) { columns.iter().try_for_each(csv::check_type) } else { Ok(()) }
    }

    /// Returns the rows of a record, as an array of structs. JSON may have several, and a dropped record has none.
    pub fn rows(&self, record: Expr, columns: &[StructField]) -> Expr {
        let kernel = if matches!(self.parser, RecordParser::Csv(_)) { kernels::CSV_ROWS } else { kernels::JSON_ROWS };
        kernel.call(self.with_options(record), &nullable(&SparkType::array(SparkType::Struct(columns.to_vec()))))
    }

    /// Returns the fields of a record for [`RecordFormat::column`], if no column depends on another. Then those that
    /// a query does not use are not parsed.
    pub fn fields(&self, record: Expr, columns: &[StructField]) -> Option<Expr> {
        let RecordParser::Csv(options) = &self.parser else { return None };
        let are_apart =
            options.mode == ParseMode::Permissive && columns.iter().all(|it| it.name != options.corrupt_record);
        are_apart.then(|| kernels::CSV_FIELDS.call(self.with_options(record), &SparkType::array(SparkType::String)))
    }

    pub fn column(&self, fields: Expr, position: usize, data_type: &SparkType) -> Expr {
        kernels::CSV_COLUMN.call([self.with_options(fields), vec![lit(position as i64)]].concat(), data_type)
    }

    /// Returns the aggregate that finds the types of records, for [`RecordFormat::schema`].
    pub fn types(&self, record: Expr) -> Expr {
        let is_csv = lit(matches!(self.parser, RecordParser::Csv(_)));
        implementation().call([self.with_options(record), vec![is_csv]].concat())
    }

    /// Returns the columns of records. Those of CSV need the first record, and are strings without `types`.
    pub fn schema(
        &self,
        first: Option<&str>,
        types: Option<&ScalarValue>,
        settings: &Settings,
    ) -> Result<Vec<StructField>> {
        let found = types.map(inference::decode).transpose()?.unwrap_or_default();
        Ok(match &self.parser {
            RecordParser::Csv(options) => {
                let names = first.into_iter().flat_map(|first| csv::column_names(first, options, settings));
                let column = |(at, name)| {
                    let known = found.get(at).filter(|known: &&SparkType| **known != SparkType::Null);
                    StructField::new(name, known.cloned().unwrap_or(SparkType::String))
                };
                names.enumerate().map(column).collect()
            }
            RecordParser::Json(options) => {
                match found.into_iter().next().and_then(|root| json::settle(root, options)) {
                    Some(SparkType::Struct(fields)) => fields,
                    _ => Vec::new(),
                }
            }
        })
    }

    /// Returns the record of a row.
    pub fn record(&self, columns: Vec<(String, Expr)>) -> Expr {
        let row = named_struct(columns.into_iter().flat_map(|(name, value)| [lit(name), value]).collect());
        let kernel = if matches!(self.parser, RecordParser::Csv(_)) { csv::TO } else { json::TO };
        kernel.call(self.with_options(row), &SparkType::String)
    }

    /// Returns the header of CSV.
    pub fn header<'a>(&self, names: impl Iterator<Item = &'a str>) -> Option<String> {
        let RecordParser::Csv(options) = &self.parser else { return None };
        options.has_header.then(|| csv::join(names.map(Some), options))
    }

    fn with_options(&self, value: Expr) -> Vec<Expr> {
        [value].into_iter().chain(self.arguments.clone()).collect()
    }
}

/// Returns a condition that computes all these values, and is false.
pub fn discard(values: Vec<Expr>) -> Expr {
    kernels::DISCARD.call_not_null(values, &SparkType::Boolean)
}

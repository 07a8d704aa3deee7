//! PostgreSQL's functions about names, types and the catalogue. Each takes texts and gives a text.
//!
//! `pg_uuid` is also the cast to `UUID`, which leaves 16 bytes as they are and marks them.

use std::collections::HashMap;
use std::sync::Arc;

use arrow::array::{Array, AsArray, StringBuilder};
use arrow::datatypes::{DataType, Field, FieldRef};
use datafusion::common::{Result as DfResult, exec_err};
use datafusion::logical_expr::{
    ColumnarValue, ReturnFieldArgs, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility,
};
use shoal_arrow::error::external;
use shoal_sql::postgres::{ColumnType, Lookup, array_elements, parse_ident, quote_ident, respelled_time};
use shoal_sql::{CATALOG, quoted_text};
use shoal_types::{Error, ErrorCode};

use super::TIME_TEXT;
use super::declared_values::parse_uuid;
use super::numerics::{DIGITS, digits};

const NAMES: [&str; 12] = [
    DIGITS,
    TIME_TEXT,
    Lookup::FUNCTION,
    "format_type",
    "pg_array_as_json",
    "pg_bytes_as_hex",
    "pg_format",
    "pg_name_parts",
    "pg_size_pretty",
    "pg_type_oid",
    "pg_uuid",
    "quote_ident",
];

const UUID_BYTES: DataType = DataType::FixedSizeBinary(16);

/// The most bytes that a function makes for one batch.
const BATCH_BYTES_MAX: usize = 64 << 20;

pub(super) fn all() -> impl Iterator<Item = Arc<ScalarUDF>> {
    NAMES.into_iter().map(named)
}

pub(super) fn named(name: &'static str) -> Arc<ScalarUDF> {
    Arc::new(TextFunction { name, signature: Signature::user_defined(Volatility::Immutable) }.into())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct TextFunction {
    name: &'static str,
    signature: Signature,
}

impl ScalarUDFImpl for TextFunction {
    fn name(&self) -> &'static str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        use DataType::{Binary, BinaryView, FixedSizeBinary, LargeBinary};
        Ok(match (self.name, types) {
            ("pg_uuid", [Binary | BinaryView | FixedSizeBinary(_) | LargeBinary]) => vec![Binary],
            _ => vec![DataType::Utf8; types.len()],
        })
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::Utf8)
    }

    fn return_field_from_args(&self, call: ReturnFieldArgs) -> DfResult<FieldRef> {
        Ok(Arc::new(match call.arg_fields {
            [value] if *value.data_type() == DataType::Binary => Field::new(self.name, UUID_BYTES, true)
                .with_metadata(HashMap::from([("ARROW:extension:name".to_owned(), "arrow.uuid".to_owned())])),
            _ => Field::new(self.name, DataType::Utf8, true),
        }))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        if let ([bytes], &UUID_BYTES) = (&call.args[..], call.return_type()) {
            return bytes.cast_to(&UUID_BYTES, None);
        }
        let (mut results, mut answers) = (StringBuilder::new(), None);
        for row in 0..call.number_rows {
            let texts: Vec<_> = call.args.iter().map(|values| text_at(values, row)).collect();
            results.append_option(match (self.name, &texts[..]) {
                (_, [None, ..]) | (Lookup::FUNCTION, [_, None, _]) => None,
                (Lookup::FUNCTION, [Some(lookup), Some(key), Some(json)]) => {
                    look_up(lookup, key, answers.get_or_insert_with(|| serde_json::from_str(json).unwrap_or_default()))?
                }
                (DIGITS, [Some(float)]) => digits(float),
                (TIME_TEXT, [Some(text), Some(oid)]) => {
                    let to = oid.parse().ok().and_then(ColumnType::of_oid);
                    Some(to.and_then(|to| respelled_time(text, to.base)).unwrap_or_else(|| (*text).to_owned()))
                }
                ("format_type", [Some(oid), typmod]) => Some(format_type(oid, *typmod)),
                ("pg_array_as_json", [Some(text)]) => Some(
                    array_elements(text).map_or_else(|| (*text).to_owned(), |it| serde_json::json!(it).to_string()),
                ),
                ("pg_bytes_as_hex", [Some(text)]) => Some(bytes_as_hex(text)?),
                ("pg_format", [Some(pattern), values @ ..]) => Some(format(pattern, values)?),
                ("pg_name_parts", [Some(name)]) => {
                    Some(parse_ident(name).ok_or_else(|| malformed(name, "name"))?.join("\u{1f}"))
                }
                ("pg_size_pretty", [Some(bytes)]) => {
                    Some(pretty_size(bytes.parse().map_err(|_| malformed(bytes, "size"))?))
                }
                ("pg_type_oid", [Some(name)]) => type_oid(name),
                ("pg_type_oid", [Some(name), _]) => Some(type_oid(name).ok_or_else(|| malformed(name, "type"))?),
                ("pg_uuid", [Some(id)]) => Some(parse_uuid(id).ok_or_else(|| malformed(id, "UUID"))?.to_string()),
                ("quote_ident", [Some(name)]) => Some(quote_ident(name)),
                (name, _) => return exec_err!("{name} takes another number of arguments"),
            });
            check_size(results.values_slice().len())?;
        }
        Ok(ColumnarValue::Array(Arc::new(results.finish())))
    }
}

fn text_at(values: &ColumnarValue, row: usize) -> Option<&str> {
    match values {
        ColumnarValue::Scalar(value) => value.try_as_str()?,
        ColumnarValue::Array(values) => Some(values.as_string_opt::<i32>().filter(|it| it.is_valid(row))?.value(row)),
    }
}

fn malformed(text: &str, what: &str) -> datafusion::common::DataFusionError {
    external(Error::invalid(format!("'{text}' is no {what}"), "").with_code(ErrorCode::InvalidText))
}

fn check_size(bytes: usize) -> DfResult<()> {
    if bytes > BATCH_BYTES_MAX {
        return exec_err!(
            "a function would make more than {} MiB of text for one batch of rows",
            BATCH_BYTES_MAX >> 20
        );
    }
    Ok(())
}

fn look_up(lookup: &str, key: &str, answers: &HashMap<String, String>) -> DfResult<Option<String>> {
    let Some(lookup @ (Lookup::Oid | Lookup::OptionalOid)) = Lookup::named(lookup) else {
        return Ok(answers.get(key).cloned());
    };
    if key.parse::<u32>().is_ok() {
        return Ok(Some(key.to_owned()));
    }
    let parts: Vec<_> = parse_ident(key).iter().flatten().map(|part| quote_ident(part)).collect();
    let has_catalog = parts.len() == 3 && parts[0] == CATALOG;
    match answers.get(&parts[usize::from(has_catalog)..].join(".")) {
        None if lookup == Lookup::Oid => Err(external(
            Error::not_found(format!("there is no table {key}"), "to_regclass gives NULL for such a name")
                .with_code(ErrorCode::UndefinedTable),
        )),
        oid => Ok(oid.cloned()),
    }
}

fn bytes_as_hex(text: &str) -> DfResult<String> {
    match text.strip_prefix("\\x") {
        Some(digits) => Ok(digits.to_owned()),
        None if text.contains('\\') => {
            Err(external(Error::not_supported("bytes with escapes are not supported: write them as '\\x00ff'", "")))
        }
        None => Ok(text
            .bytes()
            .flat_map(|it| [it >> 4, it & 15])
            .filter_map(|it| char::from_digit(it.into(), 16))
            .collect()),
    }
}

fn type_oid(name: &str) -> Option<String> {
    name.parse().ok().or_else(|| Some(ColumnType::named(name)?.oid())).map(|oid: u32| oid.to_string())
}

fn format_type(oid: &str, typmod: Option<&str>) -> String {
    match oid.parse().ok().and_then(ColumnType::of_oid) {
        Some(plain) => ColumnType { typmod: typmod.and_then(|it| it.parse().ok()).unwrap_or(-1), ..plain }.to_string(),
        None => if oid == "0" { "-" } else { "???" }.to_owned(),
    }
}

/// Takes the first unit in which the size is below 10,240.
fn pretty_size(mut size: f64) -> String {
    for unit in ["bytes", "kB", "MB", "GB", "TB"] {
        if size.abs().round() < 10_240.0 {
            return format!("{} {unit}", size.round());
        }
        size /= 1024.0;
    }
    format!("{} PB", size.round())
}

/// Fills in `%s`, `%I` and `%L`, each with an optional position, as in `%2$s`.
fn format(mut pattern: &str, values: &[Option<&str>]) -> DfResult<String> {
    let (mut text, mut position) = (String::new(), 0usize);
    while let Some((before, rest)) = pattern.split_once('%') {
        text.push_str(before);
        if let Some(rest) = rest.strip_prefix('%') {
            text.push('%');
            pattern = rest;
            continue;
        }
        let (digits, behind) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        (position, pattern) = digits.parse().ok().zip(behind.strip_prefix('$')).unwrap_or((position + 1, rest));
        let Some(value) = values.get(position.wrapping_sub(1)) else {
            return exec_err!("format has no argument {position}");
        };
        text.push_str(&match (pattern.chars().next(), value) {
            (Some('s'), _) => value.unwrap_or_default().to_owned(),
            (Some('L'), _) => value.map_or_else(|| "NULL".to_owned(), quoted_text),
            (Some('I'), Some(name)) => quote_ident(name),
            _ => return exec_err!("format takes %s, %L, %% and, but for NULL, %I; pad a text with lpad or rpad"),
        });
        pattern = &pattern[1..];
        check_size(text.len())?;
    }
    Ok(text + pattern)
}

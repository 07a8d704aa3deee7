//! The functions that parse, search and write JSON.

use std::sync::Arc;

use arrow::array::{ArrayRef, Int32Array, StringViewArray};
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_arrow::error::external;
use shoal_spark_plan::{Literal, SparkType, StructField};

use super::parse::JsonSyntax;
use super::path::{follow, parse_path};
use super::read::malformed_record;
use super::write::to_json;
use super::{Json, JsonOptions, JsonParser, ParseMode, infer, read_records, settle};
use crate::collections::generators::{INNER, table};
use crate::collections::layout::{nullable, structs};
use crate::collections::lists::{ListColumn, column};
use crate::collections::typing::{exprs, type_error};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error, literal, records};

pub(in crate::collections) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["from_json"], from_json),
        SparkFunction::scalar(&["to_json"], build_to_json),
        SparkFunction::scalar(&["schema_of_json"], schema_of_json),
        SparkFunction::scalar(&["get_json_object"], |call| {
            Ok(GET.call(call.arguments_as([SparkType::String, SparkType::String])?.into(), &SparkType::String))
        }),
        SparkFunction::scalar(&["json_array_length"], |call| {
            Ok(LENGTH.call(call.arguments_as([SparkType::String])?.into(), &SparkType::Integer))
        }),
        SparkFunction::scalar(&["json_object_keys"], |call| {
            Ok(KEYS.call(call.arguments_as([SparkType::String])?.into(), &SparkType::array(SparkType::String)))
        }),
        SparkFunction::new(&["json_tuple"], INNER, json_tuple),
    ],
    kernels: &[FROM, TO, GET, LENGTH, KEYS, TUPLE],
};

/// Takes the texts, the options as JSON and the session's time zone.
const FROM: Kernel = Kernel { name: "spark_from_json", run: parse_texts };

/// Takes the values, the options as JSON and the session's time zone.
pub(crate) const TO: Kernel = Kernel {
    name: "spark_to_json",
    run: |arguments| {
        let (values, options) = (column(arguments, 0)?, kernel_options(arguments)?);
        let data_type = SparkType::of(values.data_type()).map_err(external)?;
        let values = to_json(&values, &data_type, &options)?;
        let texts = values.iter().map(|value| (*value != Json::Null).then(|| value.text(options.is_pretty)));
        Ok(Arc::new(texts.collect::<StringViewArray>()))
    },
};

const GET: Kernel = Kernel {
    name: "spark_get_json_object",
    run: |arguments| {
        let (texts, paths) = (arguments.text(0)?, arguments.text(1)?);
        let found = texts.iter().zip(&paths).map(|(text, path)| follow(&first_value(text)?, &parse_path(path?)?));
        Ok(Arc::new(found.collect::<StringViewArray>()))
    },
};

const LENGTH: Kernel = Kernel {
    name: "spark_json_array_length",
    run: |arguments| {
        let length = |text| if let Json::Array(items) = first_value(text)? { Some(items.len() as i32) } else { None };
        Ok(Arc::new(arguments.text(0)?.iter().map(length).collect::<Int32Array>()))
    },
};

const KEYS: Kernel = Kernel {
    name: "spark_json_object_keys",
    run: |arguments| {
        let texts = arguments.text(0)?;
        let objects: Vec<_> = texts.iter().map(object).collect();
        let keys = StringViewArray::from_iter_values(objects.iter().flatten().flatten().map(|(key, _)| key));
        let lengths: Vec<_> = objects.iter().map(|entries| entries.as_ref().map(Vec::len)).collect();
        ListColumn::from_lengths(Arc::new(keys), &lengths)?.finish(arguments.returns)
    },
};

const TUPLE: Kernel = Kernel {
    name: "spark_json_tuple_row",
    run: |arguments| {
        let texts = arguments.text(0)?;
        let objects: Vec<_> = texts.iter().map(object).collect();
        let field = |index| -> Result<ArrayRef> {
            let names = arguments.text(index)?;
            let values = objects.iter().zip(&names).map(|(entries, name)| {
                let mut present = entries.iter().flatten().filter(|(_, value)| *value != Json::Null);
                present.rfind(|(key, _)| Some(key.as_ref()) == name).map(|(_, value)| value.unquoted())
            });
            Ok(Arc::new(values.collect::<StringViewArray>()))
        };
        let rows = structs((1..arguments.values.len()).map(field).collect::<Result<_>>()?, None, arguments.rows)?;
        ListColumn::from_lengths(rows, &vec![Some(1); arguments.rows])?.finish(arguments.returns)
    },
};

/// Parses for the functions that have no options. What follows the value is ignored.
fn first_value(text: Option<&str>) -> Option<Json<'_>> {
    JsonParser::new(text?, JsonSyntax { single_quotes: true, control_characters: true, ..JsonSyntax::default() })
        .next()?
        .ok()
}

fn object(text: Option<&str>) -> Option<Vec<(std::borrow::Cow<'_, str>, Json<'_>)>> {
    if let Json::Object(entries) = first_value(text)? { Some(entries) } else { None }
}

fn from_json(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=3)?;
    let schema = call.arguments[1].evaluate();
    let Some(schema) = schema.as_ref().and_then(|schema| schema.try_as_str()?) else {
        let what = format!("The schema \"{}\" must be a constant string.", call.arguments[1].name);
        return Err(error("INVALID_SCHEMA.NON_STRING_LITERAL", what));
    };
    let returns = nullable(&shoal_spark_sql::parse_type(schema).map_err(external)?);
    let is_map = matches!(returns, SparkType::Map { .. });
    call.shown = Some(if is_map { "entries".into() } else { format!("from_json({})", call.arguments[0].name) });
    check_nested(call, &returns)?;
    if !has_text_keys(&returns) {
        return Err(type_error(call, "INVALID_JSON_MAP_KEY_TYPE", "the keys of maps must be strings"));
    }
    let (options, [encoded, zone]) = options_at(call, 2)?;
    if options.mode == ParseMode::DropMalformed {
        return Err(error("PARSE_MODE_UNSUPPORTED", "The modes of `from_json` are PERMISSIVE and FAILFAST."));
    }
    read_records(&[], &returns, &options)?;
    Ok(FROM.call(vec![call.argument(0, &SparkType::String)?, encoded, zone], &returns))
}

fn parse_texts(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (texts, options) = (arguments.text(0)?, kernel_options(arguments)?);
    let to = SparkType::of(arguments.returns).map_err(external)?;
    let wants_objects = matches!(&to, SparkType::Array { element, .. } if matches!(**element, SparkType::Struct(_)));
    let record = |text| {
        let value = match JsonParser::new(text, options.syntax).next()? {
            Ok(one @ Json::Object(_)) if wants_objects => Some(Json::Array(vec![one])),
            other => other.ok(),
        };
        Some((text, value))
    };
    Ok(read_records(&texts.iter().map(|text| record(text?)).collect::<Vec<_>>(), &to, &options)?.0)
}

fn build_to_json(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=2)?;
    call.shown = Some(format!("to_json({})", call.arguments[0].name));
    check_nested(call, &call.arguments[0].data_type)?;
    let (_, [encoded, zone]) = options_at(call, 1)?;
    Ok(TO.call(vec![call.arguments[0].expr.clone(), encoded, zone], &SparkType::String))
}

fn schema_of_json(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=2)?;
    call.shown = Some(format!("schema_of_json({})", call.arguments[0].name));
    let (text, (options, _)) =
        (call.arguments[0].evaluate().ok_or_else(|| call.not_constant(0))?, options_at(call, 1)?);
    let text = match text.try_as_str() {
        Some(Some(text)) => text,
        _ if text.is_null() => return Err(type_error(call, "UNEXPECTED_NULL", "the JSON must not be NULL")),
        _ => return Err(call.mismatch(0, "\"STRING\"")),
    };
    let value =
        JsonParser::new(text, options.syntax).next().unwrap_or(Ok(Json::Null)).map_err(|_| malformed_record(text))?;
    let inferred = infer(&value, &options)?;
    let nothing = match &inferred {
        SparkType::Struct(_) => "STRUCT<>",
        SparkType::Array { element, .. } if matches!(**element, SparkType::Struct(_)) => "ARRAY<STRUCT<>>",
        _ => "STRING",
    };
    let schema = settle(inferred, &options).map_or(nothing.into(), |settled| ddl(&settled));
    Ok(literal(&Literal::String(schema), call.context)?.expr)
}

/// Returns an inferred type as text that can be parsed.
fn ddl(data_type: &SparkType) -> String {
    let field = |StructField { name, data_type, .. }: &StructField| {
        let is_word = name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
        let is_bare = is_word && !name.starts_with(|c: char| c.is_ascii_digit());
        format!("{}: {}", if is_bare { name.clone() } else { format!("`{}`", name.replace('`', "``")) }, ddl(data_type))
    };
    match data_type {
        SparkType::Array { element, .. } => format!("ARRAY<{}>", ddl(element)),
        SparkType::Struct(fields) => format!("STRUCT<{}>", fields.iter().map(field).collect::<Vec<_>>().join(", ")),
        simple => simple.sql(),
    }
}

fn json_tuple(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=usize::MAX)?;
    if call.arguments.iter().any(|argument| argument.data_type != SparkType::String) {
        return Err(type_error(call, "NON_STRING_TYPE", "all arguments must be strings"));
    }
    let columns = (0..call.arguments.len() - 1).map(|index| StructField::new(format!("c{index}"), SparkType::String));
    Ok(TUPLE.call_not_null(exprs(call), &table(columns.collect())))
}

fn check_nested(call: &FunctionCall<'_>, data_type: &SparkType) -> Result<()> {
    match data_type {
        SparkType::Struct(_) | SparkType::Array { .. } | SparkType::Map { .. } => Ok(()),
        other => {
            Err(type_error(call, "INVALID_JSON_SCHEMA", &format!("\"{}\" is no struct, array or map", other.sql())))
        }
    }
}

fn has_text_keys(data_type: &SparkType) -> bool {
    match data_type {
        SparkType::Map { key, value, .. } => **key == SparkType::String && has_text_keys(value),
        SparkType::Array { element, .. } => has_text_keys(element),
        SparkType::Struct(fields) => fields.iter().all(|field| has_text_keys(&field.data_type)),
        _ => true,
    }
}

/// Reads the options in an argument, if it is there. Also returns the two literals that bring them to a kernel.
fn options_at(call: &FunctionCall<'_>, index: usize) -> Result<(JsonOptions, [Expr; 2])> {
    let options = records::options_at(call, index)?;
    let encoded = records::encode_options(&options);
    Ok((JsonOptions::new(&options, &call.context.settings.time_zone)?, [encoded, call.time_zone()]))
}

fn kernel_options(arguments: &KernelArguments<'_>) -> Result<JsonOptions> {
    JsonOptions::new(&records::decode_options(arguments.constant_text(1)?)?, arguments.constant_text(2)?)
}

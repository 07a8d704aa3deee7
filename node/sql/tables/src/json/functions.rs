//! SQL functions on JSON strings, such as `payload ->> '$.user.name'`.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, StringBuilder, StringViewArray, StringViewBuilder};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Field};
use arrow::json::writer::{EncoderOptions, make_encoder};
use datafusion::common::{Result as DfResult, ScalarValue, exec_datafusion_err, exec_err, plan_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use shoal_arrow::error::external;
use shoal_arrow::function_names::{JSON_EXTRACT, JSON_EXTRACT_TEXT};
use shoal_types::{Error, ErrorCode};

use super::text::JsonType;
use super::{JsonParser, JsonReadError};

/// An error shows at most this many characters of a value.
const SHOWN_CHARS_MAX: usize = 60;

pub fn functions() -> impl Iterator<Item = Arc<ScalarUDF>> {
    const ALL: [(JsonOperation, &str, &[&str]); 7] = [
        (JsonOperation::Extract, JSON_EXTRACT, &["json_extract_path"]),
        (
            JsonOperation::ExtractText,
            JSON_EXTRACT_TEXT,
            &["json_extract_path_text", "json_value", "json_extract_scalar"],
        ),
        (JsonOperation::Length, "json_array_length", &[]),
        (JsonOperation::Keys, "json_keys", &["json_object_keys"]),
        (JsonOperation::IsValid, "json_valid", &[]),
        (JsonOperation::Write, "to_json", &["row_to_json"]),
        (JsonOperation::WriteMember, "__json_member", &[]),
    ];
    ALL.into_iter().map(|(what, name, aliases)| {
        let signature = Signature::user_defined(Volatility::Immutable);
        let aliases = aliases.iter().map(|alias| (*alias).to_owned()).collect();
        Arc::new(ScalarUDF::from(JsonFunction { what, name, aliases, signature }))
    })
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum JsonOperation {
    Extract,
    ExtractText,
    Length,
    Keys,
    IsValid,
    Write,
    /// Like `Write`, but refuses a text that may be meant as a document.
    WriteMember,
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct JsonFunction {
    what: JsonOperation,
    name: &'static str,
    aliases: Vec<String>,
    signature: Signature,
}

impl ScalarUDFImpl for JsonFunction {
    fn name(&self) -> &str {
        self.name
    }

    fn aliases(&self) -> &[String] {
        &self.aliases
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        let of = |of: &DataType| match of {
            DataType::Utf8 | DataType::LargeUtf8 | DataType::Null => DataType::Utf8View,
            other => other.clone(),
        };
        match (self.what, types) {
            (JsonOperation::Extract | JsonOperation::ExtractText, [json, path])
                if path.is_string() || path.is_integer() =>
            {
                Ok(vec![of(json), DataType::Utf8View])
            }
            (JsonOperation::Extract | JsonOperation::ExtractText, _) => {
                plan_err!("{} takes JSON and a path, as '$.user.name'", self.name)
            }
            (_, [json]) => Ok(vec![of(json)]),
            _ => plan_err!("{} takes one argument", self.name),
        }
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(match self.what {
            JsonOperation::Extract | JsonOperation::ExtractText | JsonOperation::Write | JsonOperation::WriteMember => {
                DataType::Utf8View
            }
            JsonOperation::Length => DataType::Int64,
            JsonOperation::Keys => DataType::List(Arc::new(Field::new_list_field(DataType::Utf8, true))),
            JsonOperation::IsValid => DataType::Boolean,
        })
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let constant = args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_)));
        let rows = if constant { 1 } else { args.number_rows };
        let arrays = args.args.iter().map(|arg| arg.to_array(rows)).collect::<DfResult<Vec<_>>>()?;
        let Some(json) = arrays.first() else { return exec_err!("{} takes an argument", self.name) };
        if self.what == JsonOperation::WriteMember && json.data_type().is_string() {
            refuse_documents(cast(json, &DataType::Utf8View)?.as_string_view())?;
        }
        let writes = matches!(self.what, JsonOperation::Write | JsonOperation::WriteMember);
        let texts =
            if json.data_type().is_string() && !writes { cast(json, &DataType::Utf8View)? } else { encode_json(json)? };
        let texts = texts.as_string_view();
        let values: ArrayRef = match self.what {
            JsonOperation::Write | JsonOperation::WriteMember => Arc::new(texts.clone()),
            JsonOperation::Extract | JsonOperation::ExtractText => {
                let Some(paths) = arrays.get(1) else { return exec_err!("{} takes a path", self.name) };
                Arc::new(extract_values(texts, paths.as_string_view(), self.what == JsonOperation::ExtractText)?)
            }
            JsonOperation::Length => {
                let length = |text: Option<&str>| text.map(length).transpose();
                Arc::new(texts.iter().map(length).collect::<DfResult<Int64Array>>()?)
            }
            JsonOperation::Keys => {
                let mut keys = arrow::array::ListBuilder::new(StringBuilder::new());
                for text in texts {
                    match text.map(names).transpose()?.flatten() {
                        Some(names) => keys.append_value(names.into_iter().map(Some)),
                        None => keys.append_null(),
                    }
                }
                Arc::new(keys.finish())
            }
            JsonOperation::IsValid => {
                let is_valid = |text: &str| {
                    let mut read = JsonParser::of_text(text);
                    // The parser takes a number at the end of the input for a truncated one.
                    let whole = format!("{text} ");
                    read.skip().is_ok() || JsonParser::of_text(&whole).skip().is_ok()
                };
                Arc::new(texts.iter().map(|text| text.map(is_valid)).collect::<arrow::array::BooleanArray>())
            }
        };
        Ok(match constant {
            true => ColumnarValue::Scalar(ScalarValue::try_from_array(&values, 0)?),
            false => ColumnarValue::Array(values),
        })
    }
}

fn refuse_documents(texts: &StringViewArray) -> DfResult<()> {
    let is_document = |text: &&str| text.starts_with(['{', '[']) && JsonParser::of_text(text).skip().is_ok();
    texts.iter().flatten().find(is_document).map_or(Ok(()), |text| {
        let what = format!("'{text:.SHOWN_CHARS_MAX$}' may be JSON or a text");
        Err(shoal_arrow::error::external(shoal_types::Error::invalid(
            what,
            "cast it: ::json nests it, ::text quotes it",
        )))
    })
}

/// Encodes values of any type as JSON.
fn encode_json(values: &ArrayRef) -> DfResult<ArrayRef> {
    let field = Arc::new(Field::new("value", values.data_type().clone(), true));
    let options = EncoderOptions::default().with_explicit_nulls(true);
    let mut encoder = make_encoder(&field, values.as_ref(), &options)?;
    let (mut texts, mut out) = (StringViewBuilder::with_capacity(values.len()), Vec::new());
    for at in 0..values.len() {
        if encoder.is_null(at) {
            texts.append_null();
            continue;
        }
        out.clear();
        encoder.encode(at, &mut out);
        texts.append_value(std::str::from_utf8(&out).map_err(|error| exec_datafusion_err!("{error}"))?);
    }
    Ok(Arc::new(texts.finish()))
}

fn extract_values(texts: &StringViewArray, paths: &StringViewArray, unquoted: bool) -> DfResult<StringViewArray> {
    let mut values = StringViewBuilder::with_capacity(texts.len());
    let mut known: Option<(&str, Vec<PathStep>)> = None;
    for (text, path) in texts.iter().zip(paths) {
        let (Some(text), Some(path)) = (text, path) else {
            values.append_null();
            continue;
        };
        let steps = match &known {
            Some((last, steps)) if *last == path => steps,
            _ => &known.insert((path, steps(path)?)).1,
        };
        let value = find_value(text, steps).map_err(|read_error| no_json(text, &read_error))?;
        match value {
            None => values.append_null(),
            Some("null") if unquoted => values.append_null(),
            Some(value) if unquoted && value.starts_with('"') => values
                .append_value(JsonParser::of_text(value).string().map_err(|read_error| no_json(text, &read_error))?),
            Some(value) => values.append_value(value),
        }
    }
    Ok(values.finish())
}

pub(super) fn no_json(text: &str, read_error: &JsonReadError) -> datafusion::error::DataFusionError {
    let shown: String = text.chars().take(SHOWN_CHARS_MAX).collect();
    let what = match read_error {
        JsonReadError::Syntax { what, .. } => what.as_str(),
        JsonReadError::Misfit { .. } => "it does not fit",
    };
    invalid_text(format!("'{shown}' is no JSON: {what}; json_valid(…) tells which values are"))
}

fn invalid_text(what: String) -> datafusion::common::DataFusionError {
    external(Error::invalid(what, "").with_code(ErrorCode::InvalidText))
}

/// One step of a path.
#[derive(Debug, PartialEq)]
enum PathStep {
    Member(String),
    /// An array index: from 0, or from the end if negative.
    Item(i64),
}

/// Parses a path: `$.a[0]."b c"`, `/a/0`, or a single name or number.
fn steps(path: &str) -> DfResult<Vec<PathStep>> {
    if let Some(rest) = path.strip_prefix('/') {
        let step = |part: &str| part.parse().map_or_else(|_| PathStep::Member(part.to_owned()), PathStep::Item);
        return Ok(rest.split('/').map(step).collect());
    }
    let Some(mut rest) = path.strip_prefix('$') else {
        return Ok(vec![path.parse().map_or_else(|_| PathStep::Member(path.to_owned()), PathStep::Item)]);
    };
    let wrong = || invalid_text(format!("'{path}' is no path within JSON; for example '$.items[0].name'"));
    let mut steps = Vec::new();
    while !rest.is_empty() {
        let (step, behind) = if let Some(index) = rest.strip_prefix('[') {
            let (index, behind) = index.split_once(']').ok_or_else(wrong)?;
            let name = index.trim_matches(['\'', '"']);
            let step = match index.replace('#', "").parse() {
                Ok(at) => PathStep::Item(at),
                Err(_) if name.len() < index.len() => PathStep::Member(name.to_owned()),
                Err(_) => return Err(wrong()),
            };
            (step, behind)
        } else if let Some(name) = rest.strip_prefix(".\"") {
            let (name, behind) = name.split_once('"').ok_or_else(wrong)?;
            (PathStep::Member(name.to_owned()), behind)
        } else {
            let name = rest.strip_prefix('.').ok_or_else(wrong)?;
            let end = name.find(['.', '[']).unwrap_or(name.len());
            if end == 0 {
                return Err(wrong());
            }
            (PathStep::Member(name[..end].to_owned()), &name[end..])
        };
        steps.push(step);
        rest = behind;
    }
    Ok(steps)
}

/// Returns the raw text of the value at a path.
fn find_value<'t>(json: &'t str, steps: &[PathStep]) -> Result<Option<&'t str>, JsonReadError> {
    let mut value = json.trim();
    for step in steps {
        let mut text = JsonParser::of_text(value);
        let next = match (text.peek()?, step) {
            (JsonType::Object, PathStep::Member(wanted)) => member(&mut text, wanted)?,
            // `'$.0'` and `-> '0'` name members too.
            (JsonType::Object, PathStep::Item(at)) => member(&mut text, &at.to_string())?,
            (JsonType::Array, PathStep::Item(at)) => {
                let items = items(&mut text)?;
                let at = if *at < 0 { at + items.len() as i64 } else { *at };
                usize::try_from(at).ok().and_then(|at| items.get(at).copied())
            }
            _ => None,
        };
        let Some(next) = next else { return Ok(None) };
        value = next;
    }
    Ok(Some(value))
}

/// Returns a member's value. Of several members with that name, the last wins.
fn member<'t>(text: &mut JsonParser<'t>, wanted: &str) -> Result<Option<&'t str>, JsonReadError> {
    let mut value = None;
    let mut next = text.object()?.map(|name| name == wanted);
    while let Some(is_wanted) = next {
        if is_wanted {
            value = Some(text.raw()?)
        } else {
            text.skip()?
        }
        next = text.next_name()?.map(|name| name == wanted);
    }
    Ok(value)
}

fn items<'t>(text: &mut JsonParser<'t>) -> Result<Vec<&'t str>, JsonReadError> {
    let (mut items, mut next) = (Vec::new(), text.array()?);
    while next.is_some() {
        items.push(text.raw()?);
        next = text.next_item()?;
    }
    Ok(items)
}

fn length(json: &str) -> DfResult<i64> {
    let of = || {
        let mut text = JsonParser::of_text(json);
        match text.peek()? {
            JsonType::Array => Ok(items(&mut text)?.len() as i64),
            _ => Ok(0),
        }
    };
    of().map_err(|read_error| no_json(json, &read_error))
}

/// Returns the names of an object's members, or `None` for other values.
fn names(json: &str) -> DfResult<Option<Vec<String>>> {
    let of = || {
        let mut text = JsonParser::of_text(json);
        if text.peek()? != JsonType::Object {
            return Ok(None);
        }
        let (mut names, mut next) = (Vec::new(), text.object()?.map(str::to_owned));
        while let Some(name) = next {
            names.push(name);
            text.skip()?;
            next = text.next_name()?.map(str::to_owned);
        }
        Ok(Some(names))
    };
    of().map_err(|read_error| no_json(json, &read_error))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_value_is_found_by_its_path() {
        let json = r#" {"a": {"b c": [1, {"d": "x"}, null]}, "0": true, "a": {"e": -1.50}} "#;
        for (path, expected) in [
            ("$", Some(json.trim())),
            ("$.a.e", Some("-1.50")),
            ("a", Some(r#"{"e": -1.50}"#)),
            ("0", Some("true")),
            ("$.missing.x", None),
            ("$.a[0]", None),
        ] {
            assert_eq!(find_value(json, &steps(path).unwrap()).unwrap(), expected, "{path}");
        }
        let list = r#"{"b c": [1, {"d": "x"}, null]}"#;
        for path in [r#"$."b c"[1].d"#, "$['b c'][-2].d", "/b c/1/d"] {
            assert_eq!(find_value(list, &steps(path).unwrap()).unwrap(), Some("\"x\""), "{path}");
        }
        assert!(steps("$a").is_err() && steps("$.a[x]").is_err() && steps("$..a").is_err());
        assert!(find_value("{\"a\": 1", &steps("b").unwrap()).is_err());
    }
}

//! The operators of PostgreSQL's `jsonb`, which take a text as a document, and the functions that make rows of one.

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, BooleanArray, ListBuilder, StringViewArray, StringViewBuilder};
use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use shoal_arrow::allowance;
use shoal_arrow::cancellation::check_cancelled;
use shoal_arrow::function_names::{JSON_CANONICAL, JSON_CONTAINS, JSON_DELETE, JSON_MERGE};
use shoal_types::limits::JSON_DEPTH_MAX;

use super::functions::no_json;
use super::text::JsonType;
use super::{JsonParser, JsonReadError};

const HAS_KEY: &str = "__json_has_key";
const KEYS: &str = "__json_each_key";
const VALUES: &str = "__json_each_value";
const TEXTS: &str = "__json_each_text";
const ARRAY: &str = "__json_array";

pub fn functions() -> impl Iterator<Item = Arc<ScalarUDF>> {
    let names = [JSON_MERGE, JSON_CANONICAL, JSON_CONTAINS, JSON_DELETE, HAS_KEY, KEYS, VALUES, TEXTS, ARRAY];
    names.into_iter().map(function).chain([super::document_mark::function()])
}

/// Returns the function of one of those names.
pub fn function(name: &'static str) -> Arc<ScalarUDF> {
    Arc::new(DocumentFunction { name, signature: Signature::user_defined(Volatility::Immutable) }.into())
}

pub fn is_document(text: &str) -> bool {
    Document::parse(text).is_ok()
}

/// Writes a document as PostgreSQL writes a `jsonb`: with sorted, distinct keys and uniform spaces.
pub fn as_jsonb(text: &str) -> DfResult<String> {
    Ok(Document::parse(text)?.write(false))
}

#[derive(Debug, Clone, PartialEq)]
enum Document {
    /// By the length of the name and then the name, which is PostgreSQL's order.
    Object(BTreeMap<(usize, String), Document>),
    Array(Vec<Document>),
    Text(String),
    /// A number, `true`, `false` or `null`, as it was written.
    Bare(String),
}

impl Document {
    fn parse(text: &str) -> DfResult<Self> {
        // The parser takes a number at the end of its input for a truncated one.
        let padded = format!("{text} ");
        let mut parser = JsonParser::new(padded.as_bytes());
        let document = Self::read(&mut parser, 0).map_err(|error| no_json(text, &error))?;
        match padded.get(parser.at()..).is_some_and(|rest| rest.trim().is_empty()) {
            true => Ok(document),
            false => {
                Err(no_json(text, &JsonReadError::Syntax { what: "more follows its end".into(), at: parser.at() }))
            }
        }
    }

    fn read(parser: &mut JsonParser<'_>, depth: usize) -> Result<Self, JsonReadError> {
        if depth > JSON_DEPTH_MAX {
            return Err(JsonReadError::Syntax {
                what: format!("it nests more than {JSON_DEPTH_MAX} deep"),
                at: parser.at(),
            });
        }
        Ok(match parser.peek()? {
            JsonType::Object => {
                let mut members = BTreeMap::new();
                let mut next = parser.object()?.map(str::to_owned);
                while let Some(name) = next {
                    members.insert((name.len(), name), Self::read(parser, depth + 1)?);
                    next = parser.next_name()?.map(str::to_owned);
                }
                Self::Object(members)
            }
            JsonType::Array => {
                let mut items = Vec::new();
                let mut has_next = parser.array()?.is_some();
                while has_next {
                    items.push(Self::read(parser, depth + 1)?);
                    has_next = parser.next_item()?.is_some();
                }
                Self::Array(items)
            }
            JsonType::String => Self::Text(parser.string()?.to_owned()),
            _ => Self::Bare(parser.raw()?.to_owned()),
        })
    }

    /// Writes the document as PostgreSQL does. If `is_canonical`, equal numbers are written alike.
    fn write(&self, is_canonical: bool) -> String {
        let quoted = |text: &str| serde_json::Value::from(text).to_string();
        match self {
            Self::Object(members) => {
                let members =
                    members.iter().map(|((_, name), it)| format!("{}: {}", quoted(name), it.write(is_canonical)));
                format!("{{{}}}", members.collect::<Vec<_>>().join(", "))
            }
            Self::Array(items) => {
                format!("[{}]", items.iter().map(|it| it.write(is_canonical)).collect::<Vec<_>>().join(", "))
            }
            Self::Text(text) => quoted(text),
            Self::Bare(bare) => is_canonical.then(|| canonical_number(bare)).flatten().unwrap_or_else(|| bare.clone()),
        }
    }

    fn merge(self, other: Self) -> Self {
        let items = |document| if let Self::Array(items) = document { items } else { vec![document] };
        match (self, other) {
            (Self::Object(mut members), Self::Object(more)) => {
                members.extend(more);
                Self::Object(members)
            }
            (one, other) => Self::Array([items(one), items(other)].concat()),
        }
    }

    /// Two arrays take the product of their lengths, so it gives up once its statement is cancelled.
    fn contains(&self, part: &Self, is_top: bool) -> bool {
        match (self, part) {
            (Self::Object(members), Self::Object(parts)) => {
                parts.iter().all(|(name, part)| members.get(name).is_some_and(|it| it.contains(part, false)))
            }
            (Self::Array(items), Self::Array(parts)) => {
                parts.iter().all(|part| check_cancelled().is_ok() && items.iter().any(|it| it.contains(part, false)))
            }
            (Self::Array(items), Self::Text(_) | Self::Bare(_)) => {
                is_top && items.iter().any(|it| it.contains(part, false))
            }
            (Self::Bare(_), Self::Bare(_)) => self.write(true) == part.write(true),
            _ => self == part,
        }
    }

    fn has_key(&self, key: &str) -> bool {
        match self {
            Self::Object(members) => members.contains_key(&(key.len(), key.to_owned())),
            Self::Array(items) => items.iter().any(|item| matches!(item, Self::Text(text) if text == key)),
            other => matches!(other, Self::Text(text) if text == key),
        }
    }

    fn without_key(mut self, key: &str) -> DfResult<Self> {
        match &mut self {
            Self::Object(members) => _ = members.remove(&(key.len(), key.to_owned())),
            Self::Array(items) => items.retain(|item| !item.has_key(key) || !matches!(item, Self::Text(_))),
            _ => return exec_err!("a key is deleted from an object or an array, not from {}", self.write(false)),
        }
        Ok(self)
    }
}

/// Writes a number as its significant digits and an exponent.
fn canonical_number(number: &str) -> Option<String> {
    let (mantissa, exponent) = number.split_once(['e', 'E']).unwrap_or((number, "0"));
    let (whole, fraction) = mantissa.split_once('.').unwrap_or((mantissa, ""));
    let digits = format!("{}{fraction}", whole.trim_start_matches('-'));
    let exponent = exponent.parse::<i32>().ok().filter(|_| digits.bytes().all(|byte| byte.is_ascii_digit()))?;
    let zeros = digits.len() - digits.trim_end_matches('0').len();
    let exponent = i64::from(exponent) + zeros as i64 - fraction.len() as i64;
    Some(match digits.trim_matches('0') {
        "" => "0".to_owned(),
        digits => format!("{}{digits}e{exponent}", if whole.starts_with('-') { "-" } else { "" }),
    })
}

/// Returns the name or the position of each part of an object or an array, with its text. Other values have no parts.
fn parts(json: &str) -> Result<Vec<(String, &str)>, JsonReadError> {
    let mut parser = JsonParser::new(json.as_bytes());
    let mut parts = Vec::new();
    match parser.peek()? {
        JsonType::Object => {
            let mut next = parser.object()?.map(str::to_owned);
            while let Some(name) = next {
                parts.push((name, parser.raw()?));
                next = parser.next_name()?.map(str::to_owned);
            }
        }
        JsonType::Array => {
            let mut has_next = parser.array()?.is_some();
            while has_next {
                parts.push((parts.len().to_string(), parser.raw()?));
                has_next = parser.next_item()?.is_some();
            }
        }
        _ => {}
    }
    Ok(parts)
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct DocumentFunction {
    name: &'static str,
    signature: Signature,
}

impl DocumentFunction {
    fn text(&self, json: &str, other: &str) -> DfResult<String> {
        Ok(match self.name {
            JSON_MERGE => Document::parse(json)?.merge(Document::parse(other)?).write(false),
            JSON_DELETE => Document::parse(json)?.without_key(other)?.write(false),
            ARRAY if json.trim_start().starts_with('[') => json.to_owned(),
            ARRAY => return exec_err!("json_array_elements takes an array; json_each gives the members of an object"),
            // A column takes any text, and one that is no JSON equals only itself.
            _ => Document::parse(json).map_or_else(|_| json.to_owned(), |document| document.write(true)),
        })
    }

    fn truth(&self, json: &str, other: &str) -> DfResult<bool> {
        let document = Document::parse(json)?;
        if self.name == HAS_KEY {
            return Ok(document.has_key(other));
        }
        let contains = document.contains(&Document::parse(other)?, true);
        check_cancelled().map(|()| contains)
    }

    fn lists(&self, texts: &StringViewArray) -> DfResult<ArrayRef> {
        let mut lists = ListBuilder::new(StringViewBuilder::new());
        for json in texts {
            let failed = |error| no_json(json.unwrap_or_default(), &error);
            for (key, value) in json.map(parts).transpose().map_err(failed)?.unwrap_or_default() {
                match self.name {
                    KEYS => lists.values().append_value(key),
                    TEXTS if value == "null" => lists.values().append_null(),
                    TEXTS if value.starts_with('"') => {
                        lists.values().append_value(JsonParser::new(value.as_bytes()).string().map_err(failed)?);
                    }
                    _ => lists.values().append_value(value),
                }
            }
            lists.append(json.is_some());
        }
        Ok(Arc::new(lists.finish()))
    }
}

impl ScalarUDFImpl for DocumentFunction {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn coerce_types(&self, types: &[DataType]) -> DfResult<Vec<DataType>> {
        match types.iter().all(|of| of.is_string() || of.is_null()) {
            true => Ok(vec![DataType::Utf8View; types.len()]),
            false => datafusion::common::plan_err!(
                "JSON is taken as a text; unnest gives the items of a list, and to_json(…) a text"
            ),
        }
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(match self.name {
            JSON_CONTAINS | HAS_KEY => DataType::Boolean,
            KEYS | VALUES | TEXTS => DataType::new_list(DataType::Utf8View, true),
            _ => DataType::Utf8View,
        })
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let args = call.args.iter().map(|arg| arg.to_array(call.number_rows)).collect::<DfResult<Vec<_>>>()?;
        let (Some(first), Some(last)) = (args.first(), args.last()) else { return exec_err!("JSON is missing") };
        if args.iter().map(|texts| texts.as_string_view().total_buffer_bytes_used()).sum::<usize>()
            > allowance::call_bytes()
        {
            return exec_err!("a batch of rows has too much JSON for one function; {}", allowance::MORE_MEMORY);
        }
        let pairs = first.as_string_view().iter().zip(last.as_string_view()).map(|(one, other)| one.zip(other));
        Ok(ColumnarValue::Array(match call.return_type() {
            DataType::Boolean => {
                let truths = pairs.map(|pair| pair.map(|(json, other)| self.truth(json, other)).transpose());
                Arc::new(truths.collect::<DfResult<BooleanArray>>()?)
            }
            DataType::List(_) => self.lists(first.as_string_view())?,
            _ => {
                let texts = pairs.map(|pair| pair.map(|(json, other)| self.text(json, other)).transpose());
                Arc::new(texts.collect::<DfResult<StringViewArray>>()?)
            }
        }))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn equal_documents_are_written_alike() {
        let canonical = |text| Document::parse(text).unwrap().write(true);
        assert_eq!(
            canonical(r#"{"bb":1.50,"c":[1e2,-0.0],"c":[100,0]}"#),
            canonical(r#"{ "c": [1E+2, 0], "bb": 15e-1 }"#)
        );
        assert_ne!(canonical("12345678901234567890"), canonical("12345678901234567891"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn a_document_is_read_back_as_it_was_written(text in r#"[\[{]?("[aé]":)?([0-9.e-]{1,4}|"a"|null|\[\]),?[0-9]?[\]}]?"#) {
            if let Ok(document) = Document::parse(&text) {
                prop_assert!(document.contains(&document, true));
                prop_assert_eq!(Document::parse(&document.write(false)).unwrap(), document);
            }
        }
    }
}

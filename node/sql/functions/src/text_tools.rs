//! Functions of texts that DuckDB has and no macro can express. Queries call them through `shoal-sql`'s macros.

use std::borrow::Cow;
use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, Float64Array, ListBuilder, StringBuilder, StringViewArray};
use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, exec_datafusion_err, exec_err, plan_err};
use datafusion::logical_expr::{ReturnFieldArgs, ScalarUDF};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use regex::Regex;
use shoal_arrow::allowance;
use shoal_arrow::cancellation::check_cancelled;
use unicode_normalization::UnicodeNormalization;
use unicode_normalization::char::is_combining_mark;

use crate::kernel::{ScalarDefinition, is_text};

const RESERVED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The distance of two texts costs the product of their lengths, which may be this at most.
const COMPARED_PAIRS_MAX: usize = 1 << 20;

type Compute = fn(&[ArrayRef], &DataType) -> DfResult<ArrayRef>;

pub(crate) fn functions() -> impl Iterator<Item = Arc<ScalarUDF>> {
    let of_texts: [(&str, Compute); 4] = [
        ("__url_encode", |args, _| each_text(args, |text| Ok(utf8_percent_encode(text, RESERVED).into()))),
        ("__url_decode", |args, _| each_text(args, url_decode)),
        ("__nfc_normalize", |args, _| each_text(args, |text| Ok(unless_ascii(text, || text.nfc().collect())))),
        ("__strip_accents", |args, _| {
            each_text(args, |it| Ok(unless_ascii(it, || it.nfd().filter(|c| !is_combining_mark(*c)).nfc().collect())))
        }),
    ];
    let of_pairs: [(&str, Compute); 4] = [
        ("__jaro", |args, _| each_pair(args, |one, other| Ok(strsim::jaro(one, other)))),
        ("__jaro_winkler", |args, _| each_pair(args, |one, other| Ok(strsim::jaro_winkler(one, other)))),
        ("__damerau", |args, _| each_pair(args, |one, other| Ok(strsim::damerau_levenshtein(one, other) as f64))),
        ("__hamming", |args, _| each_pair(args, hamming)),
    ];
    let define = |gives: fn(&ReturnFieldArgs) -> DataType| {
        move |(name, compute): (&'static str, Compute)| ScalarDefinition { name, takes, gives, compute }.into_function()
    };
    let split = define(|_| DataType::new_list(DataType::Utf8, true))(("__regexp_split", regexp_split));
    let texts = of_texts.into_iter().map(define(|_| DataType::Utf8View));
    texts.chain(of_pairs.into_iter().map(define(|_| DataType::Float64))).chain([split])
}

fn takes(types: &[DataType]) -> DfResult<Vec<DataType>> {
    match types.iter().find(|of| !is_text(of)) {
        Some(other) => plan_err!("a function of texts takes no {}", shoal_arrow::type_names::sql_type_name(other)),
        None => Ok(vec![DataType::Utf8View; types.len()]),
    }
}

fn texts(args: &[ArrayRef], at: usize) -> DfResult<&StringViewArray> {
    args.get(at).and_then(AsArray::as_string_view_opt).ok_or_else(|| exec_datafusion_err!("a text is missing"))
}

fn check_size(bytes: usize) -> DfResult<()> {
    match bytes > allowance::call_bytes() {
        true => exec_err!("a function would make too much text for one batch of rows; {}", allowance::MORE_MEMORY),
        false => Ok(()),
    }
}

fn unless_ascii(text: &str, change: impl FnOnce() -> String) -> Cow<'_, str> {
    if text.is_ascii() { text.into() } else { change().into() }
}

fn each_text(args: &[ArrayRef], change: fn(&str) -> DfResult<Cow<'_, str>>) -> DfResult<ArrayRef> {
    let mut bytes = 0;
    let change = |text| {
        let changed = Option::map(text, change).transpose()?;
        bytes += changed.as_deref().map_or(0, str::len);
        check_size(bytes).map(|()| changed)
    };
    Ok(Arc::new(texts(args, 0)?.iter().map(change).collect::<DfResult<StringViewArray>>()?))
}

fn each_pair(args: &[ArrayRef], measure: fn(&str, &str) -> DfResult<f64>) -> DfResult<ArrayRef> {
    let measure = |pair: (Option<&str>, Option<&str>)| match pair {
        (Some(one), Some(other)) if one.len().saturating_mul(other.len()) > COMPARED_PAIRS_MAX => {
            exec_err!(
                "texts of {} and {} bytes are too long to be compared; take left(…, 1000)",
                one.len(),
                other.len()
            )
        }
        (Some(one), Some(other)) => check_cancelled().and_then(|()| measure(one, other)).map(Some),
        _ => Ok(None),
    };
    Ok(Arc::new(texts(args, 0)?.iter().zip(texts(args, 1)?).map(measure).collect::<DfResult<Float64Array>>()?))
}

fn url_decode(text: &str) -> DfResult<Cow<'_, str>> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map_err(|_| exec_datafusion_err!("url_decode finds bytes that are not UTF-8 in '{text:.60}'"))
}

fn hamming(one: &str, other: &str) -> DfResult<f64> {
    let distance = strsim::hamming(one, other).map_err(|_| exec_datafusion_err!("hamming takes texts of one length"));
    distance.map(|distance| distance as f64)
}

/// Splits at each match. An empty match splits only between characters.
fn regexp_split(args: &[ArrayRef], _: &DataType) -> DfResult<ArrayRef> {
    let mut lists = ListBuilder::new(StringBuilder::new());
    let mut compiled: Option<Regex> = None;
    for pair in texts(args, 0)?.iter().zip(texts(args, 1)?) {
        let (Some(text), Some(pattern)) = pair else {
            lists.append_null();
            continue;
        };
        check_cancelled()?;
        let regex = match compiled.take().filter(|regex| regex.as_str() == pattern) {
            Some(regex) => regex,
            None => Regex::new(pattern).map_err(|error| exec_datafusion_err!("{error}"))?,
        };
        let mut start = 0;
        for found in regex.find_iter(text) {
            check_cancelled()?;
            if !found.is_empty() || start < found.start() && found.start() < text.len() {
                lists.values().append_value(&text[start..found.start()]);
                start = found.end();
            }
        }
        lists.values().append_value(&text[start..]);
        lists.append(true);
        check_size(lists.values().values_slice().len() + size_of_val(lists.values().offsets_slice()))?;
        compiled = Some(regex);
    }
    Ok(Arc::new(lists.finish()))
}

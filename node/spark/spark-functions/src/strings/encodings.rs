//! Text from and to bytes: character sets, Base64, and checks of UTF-8.

use arrow::array::ArrayRef;
use data_encoding::{BASE64, HEXLOWER_PERMISSIVE};
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType::{Binary, Boolean};

use super::calls::{TEXT, apply, text_or_binary};
use crate::by_row::LastCompiled;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["encode"], |call| apply(call, &ENCODE, [TEXT; 2], Binary)),
        SparkFunction::scalar(&["decode"], |call| match call.arguments.len() {
            3.. => decode_by_search(call),
            _ => apply(call, &DECODE, [Binary, TEXT], TEXT),
        }),
        SparkFunction::scalar(&["base64"], |call| apply(call, &TO_BASE64, [Binary], TEXT)),
        SparkFunction::scalar(&["unbase64"], |call| {
            let [text] = call.arguments_as([TEXT])?;
            Ok(TO_BINARY.call_strict(vec![text, lit("mime"), lit(false)], &Binary))
        }),
        SparkFunction::scalar(&["to_binary", "try_to_binary"], to_binary),
        SparkFunction::scalar(&["is_valid_utf8"], |call| apply(call, &IS_UTF8, [text_or_binary(call, [0])], Boolean)),
        SparkFunction::scalar(&["make_valid_utf8", "validate_utf8", "try_validate_utf8"], |call| {
            let [value] = call.arguments_as([text_or_binary(call, [0])])?;
            Ok(TO_UTF8.call(vec![value, lit(call.name)], &TEXT))
        }),
    ],
    kernels: &[ENCODE, DECODE, TO_BASE64, TO_BINARY, IS_UTF8, TO_UTF8],
};

const ENCODE: Kernel = Kernel {
    name: "spark_encode",
    run: |arguments| {
        let (texts, names, mut charsets) = (arguments.text(0)?, arguments.text(1)?, LastCompiled::new());
        arguments.bytes_by_row(|row, out| {
            let charset = charsets.get(names.value(row), Charset::named)?;
            check_coding(charset.encode(texts.value(row), out), "encode", names.value(row))
        })
    },
};
const DECODE: Kernel = Kernel {
    name: "spark_decode",
    run: |arguments| {
        let (values, names, mut charsets) = (arguments.byte_views(0)?, arguments.text(1)?, LastCompiled::new());
        arguments.text_by_row(|row, out| {
            let text = charsets.get(names.value(row), Charset::named)?.decode(values.value(row));
            check_coding(text.map(|text| *out = text), "decode", names.value(row))
        })
    },
};
const TO_BASE64: Kernel = Kernel {
    name: "spark_base64",
    run: |arguments| {
        /// MIME's lines have 76 characters.
        const LINE_BYTES: usize = 57;
        let values = arguments.byte_views(0)?;
        arguments.text_by_row(|row, out| {
            for line in values.value(row).chunks(LINE_BYTES) {
                out.push_str(if out.is_empty() { "" } else { "\r\n" });
                BASE64.encode_append(line, out);
            }
            Ok(true)
        })
    },
};
const TO_BINARY: Kernel = Kernel { name: "spark_to_binary", run: parse_bytes };
const IS_UTF8: Kernel = Kernel {
    name: "spark_is_valid_utf8",
    run: |arguments| {
        let values = arguments.byte_views(0)?;
        arguments.boolean_by_row(|row| Ok(str::from_utf8(values.value(row)).is_ok()))
    },
};
const TO_UTF8: Kernel = Kernel { name: "spark_validate_utf8", run: validate };

#[derive(Debug, Clone, Copy)]
enum Charset {
    Utf8,
    /// One byte for each character up to this one.
    Bytes(char),
    /// `None` writes a byte order mark, and follows one.
    Utf16 {
        is_big_endian: Option<bool>,
    },
    Utf32,
}

impl Charset {
    fn named(name: &str) -> Result<Self> {
        Ok(match name.to_lowercase().as_str() {
            "utf-8" => Self::Utf8,
            "us-ascii" => Self::Bytes('\x7f'),
            "iso-8859-1" => Self::Bytes('ÿ'),
            "utf-16" => Self::Utf16 { is_big_endian: None },
            "utf-16be" => Self::Utf16 { is_big_endian: Some(true) },
            "utf-16le" => Self::Utf16 { is_big_endian: Some(false) },
            "utf-32" => Self::Utf32,
            _ => {
                let known = "iso-8859-1, us-ascii, utf-8, utf-16, utf-16be, utf-16le and utf-32";
                return Err(error(
                    "INVALID_PARAMETER_VALUE.CHARSET",
                    format!("The charset {name} is none of {known}."),
                ));
            }
        })
    }

    fn encode(self, text: &str, out: &mut Vec<u8>) -> Option<()> {
        match self {
            Self::Utf8 => out.extend(text.as_bytes()),
            Self::Bytes(last) if text.chars().any(|letter| letter > last) => return None,
            Self::Bytes(_) => out.extend(text.chars().map(|letter| letter as u8)),
            Self::Utf16 { is_big_endian } => {
                let mark = (is_big_endian.is_none() && !text.is_empty()).then_some(0xFEFF);
                let bytes = if is_big_endian == Some(false) { u16::to_le_bytes } else { u16::to_be_bytes };
                out.extend(mark.into_iter().chain(text.encode_utf16()).flat_map(bytes));
            }
            Self::Utf32 => out.extend(text.chars().flat_map(|letter| u32::from(letter).to_be_bytes())),
        }
        Some(())
    }

    fn decode(self, bytes: &[u8]) -> Option<String> {
        match self {
            Self::Utf8 => str::from_utf8(bytes).ok().map(Into::into),
            Self::Bytes(last) => bytes.iter().map(|&byte| Some(char::from(byte)).filter(|&c| c <= last)).collect(),
            Self::Utf16 { is_big_endian } => {
                let (is_big_endian, bytes) = match (is_big_endian, bytes) {
                    (None, [0xFF, 0xFE, rest @ ..]) => (false, rest),
                    (None, [0xFE, 0xFF, rest @ ..]) => (true, rest),
                    _ => (is_big_endian.unwrap_or(true), bytes),
                };
                let (units, []) = bytes.as_chunks() else { return None };
                let unit = if is_big_endian { u16::from_be_bytes } else { u16::from_le_bytes };
                char::decode_utf16(units.iter().copied().map(unit)).map(Result::ok).collect()
            }
            Self::Utf32 => {
                let (unit, bytes): (fn([u8; 4]) -> u32, _) = match bytes {
                    [0xFF, 0xFE, 0, 0, rest @ ..] => (u32::from_le_bytes, rest),
                    [0, 0, 0xFE, 0xFF, rest @ ..] | rest => (u32::from_be_bytes, rest),
                };
                let (units, []) = bytes.as_chunks() else { return None };
                units.iter().copied().map(unit).map(char::from_u32).collect()
            }
        }
    }
}

fn check_coding(result: Option<()>, function: &str, charset: &str) -> Result<bool> {
    let message = || format!("Invalid value found when performing `{function}` with {charset}.");
    result.map(|()| true).ok_or_else(|| error("MALFORMED_CHARACTER_CODING", message()))
}

/// `decode(value, search, result, …, otherwise)` is a `CASE` in which NULL equals NULL.
fn decode_by_search(call: &FunctionCall<'_>) -> Result<Expr> {
    let mut branches = call.arguments[1..].to_vec();
    for [search, _] in branches.as_chunks_mut().0 {
        *search = call.context.call("<=>", vec![call.arguments[0].clone(), search.clone()])?;
    }
    Ok(call.context.call("when", branches)?.expr)
}

fn to_binary(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=2)?;
    let is_try = call.name.starts_with("try_");
    let format = match call.arguments.get(1) {
        Some(given) if given.constant().is_some_and(ScalarValue::is_null) => None,
        Some(_) => Some(call.constant_text(1)?.to_lowercase()),
        None => Some("hex".into()),
    };
    match format.as_deref() {
        Some(format @ ("hex" | "base64" | "utf-8" | "utf8")) => {
            Ok(TO_BINARY.call(vec![call.argument(0, &TEXT)?, lit(format), lit(is_try)], &Binary))
        }
        Some(other) if !is_try => Err(error(
            "DATATYPE_MISMATCH.INVALID_ARG_VALUE",
            format!("The format {other} is not hex, base64 or utf-8."),
        )),
        _ => Ok(lit(ScalarValue::Binary(None))),
    }
}

fn parse_bytes(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (texts, format) = (arguments.text(0)?, arguments.constant_text(1)?);
    let is_try = arguments.constant(2) == Some(&true.into());
    arguments.bytes_by_row(|row, out| {
        let text = texts.value(row);
        let bytes = match format {
            "hex" => HEXLOWER_PERMISSIVE.decode([&"0"[..text.len() % 2], text].concat().as_bytes()).ok(),
            "base64" => from_base64(text, |byte| byte.is_ascii_whitespace()),
            "mime" => from_base64(text, |_| true),
            _ => Some(text.into()),
        };
        if bytes.is_none() && !is_try {
            let message = format!("The value '{text}' is malformed. Use `try_to_binary` to get NULL instead.");
            return Err(error("CONVERSION_INVALID_INPUT", message));
        }
        Ok(bytes.map(|bytes| *out = bytes).is_some())
    })
}

/// Padding may be missing, and some bytes that are no digits are skipped.
fn from_base64(text: &str, is_skipped: fn(u8) -> bool) -> Option<Vec<u8>> {
    let is_digit = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'+' | b'/' | b'=');
    let mut digits: Vec<u8> = text.bytes().filter(|&byte| is_digit(byte) || !is_skipped(byte)).collect();
    let count = digits.iter().position(|&byte| byte == b'=').unwrap_or(digits.len());
    let (padded, padding) = (count.next_multiple_of(4), digits.split_off(count));
    if count % 4 == 1 || !(padding.is_empty() || padding == b"=="[..padded - count]) {
        return None;
    }
    digits.resize(padded, b'A');
    let mut bytes = BASE64.decode(&digits).ok()?;
    bytes.truncate(count * 3 / 4);
    Some(bytes)
}

fn validate(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (values, function) = (arguments.byte_views(0)?, arguments.constant_text(1)?);
    arguments.text_by_row(|row, out| {
        match (str::from_utf8(values.value(row)), function) {
            (Ok(text), _) => out.push_str(text),
            (_, "make_valid_utf8") => out.push_str(&String::from_utf8_lossy(values.value(row))),
            (Err(why), "validate_utf8") => return Err(error("INVALID_UTF8_STRING", format!("A string has an {why}."))),
            _ => return Ok(false),
        }
        Ok(true)
    })
}

//! Carries keys such as `a//b` or `a/../b` through a listing of `object_store`, which would fail at the first.
//!
//! They stay in the listing. So a pattern can leave one out, and a query that selects one fails with its name.

use std::borrow::Cow;

use data_encoding::HEXLOWER;

use crate::location::is_valid_key;

/// Begins a key that is written in hexadecimal. A real key that begins so is escaped too.
const MARK: &str = "shoal-odd-key:";

/// Escapes the text of each element that `opening` begins, if it is an odd key or prefix.
pub(super) fn escape_keys(xml: &str, opening: &str) -> String {
    let mut parts = xml.split(opening);
    let mut page = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (text, rest) = part.split_at(part.find('<').unwrap_or(0));
        let key = decode_entities(text);
        page += opening;
        if key.is_empty() || is_valid_key(key.strip_suffix('/').unwrap_or(&key)) && !key.starts_with(MARK) {
            page += text;
        } else {
            page += MARK;
            page += &HEXLOWER.encode(key.as_bytes());
        }
        page += rest;
    }
    page
}

/// The key that a listed one stands for.
pub(super) fn unescape_key(listed: &str) -> Cow<'_, str> {
    let bytes = listed.strip_prefix(MARK).and_then(|hex| HEXLOWER.decode(hex.as_bytes()).ok());
    bytes.and_then(|bytes| String::from_utf8(bytes).ok()).map_or(Cow::Borrowed(listed), Cow::Owned)
}

/// Replaces `&amp;`, `&#10;` and their like. It also takes the control characters that XML forbids and S3 sends.
fn decode_entities(text: &str) -> String {
    let decode = |name: &str| match name {
        "amp" => Some('&'),
        "lt" => Some('<'),
        "gt" => Some('>'),
        "quot" => Some('"'),
        "apos" => Some('\''),
        _ => char::from_u32(match name.strip_prefix("#x") {
            Some(hex) => u32::from_str_radix(hex, 16).ok()?,
            None => name.strip_prefix('#')?.parse().ok()?,
        }),
    };
    let mut parts = text.split('&');
    let mut decoded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (first, rest) =
            part.split_once(';').and_then(|(name, rest)| Some((decode(name)?, rest))).unwrap_or(('&', part));
        decoded.push(first);
        decoded += rest;
    }
    decoded
}

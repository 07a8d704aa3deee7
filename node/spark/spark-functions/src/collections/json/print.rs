//! Prints JSON as Spark does.

use std::borrow::Cow;
use std::fmt::Write;

use shoal_spark_plan::with_stack;

use super::{Json, special_double};
use crate::cast::double_text;

impl Json<'_> {
    /// Returns the text of a part of parsed JSON. There, unlike in `to_json`, Spark escapes surrogate pairs.
    pub fn compact(&self) -> String {
        let mut out = String::new();
        for character in self.text(false).chars() {
            match character.encode_utf16(&mut [0; 2]) {
                [high, low] => _ = write!(out, "\\u{high:04X}\\u{low:04X}"),
                _ => out.push(character),
            }
        }
        out
    }

    pub(super) fn text(&self, is_pretty: bool) -> String {
        let mut out = String::new();
        self.print(&mut out, is_pretty.then_some(0));
        out
    }

    /// Returns a string without its quotes, and anything else as JSON.
    pub(super) fn unquoted(&self) -> Cow<'_, str> {
        if let Json::Text(text) = self { Cow::Borrowed(text) } else { self.compact().into() }
    }

    /// `indent` counts the objects around a pretty value.
    fn print(&self, out: &mut String, indent: Option<usize>) {
        let space = if indent.is_some() { " " } else { "" };
        match self {
            Json::Null => out.push_str("null"),
            Json::Boolean(value) => out.push_str(if *value { "true" } else { "false" }),
            Json::Exact(digits) => out.push_str(digits),
            Json::Fraction(word) => {
                let number = special_double(word).or_else(|| word.parse().ok()).unwrap_or(f64::NAN);
                Json::of_float(number.is_finite(), double_text(number)).print(out, indent);
            }
            Json::Text(text) => print_text(out, text),
            Json::Array(items) => {
                out.push('[');
                for (at, item) in items.iter().enumerate() {
                    out.extend([if at == 0 { "" } else { "," }, space]);
                    with_stack(|| item.print(out, indent));
                }
                out.extend([space, "]"]);
            }
            Json::Object(entries) => {
                let inner = indent.map(|indent| indent + 1);
                out.push('{');
                for (at, (name, value)) in entries.iter().enumerate() {
                    out.push_str(if at == 0 { "" } else { "," });
                    new_line(out, inner);
                    print_text(out, name);
                    out.extend([space, ":", space]);
                    with_stack(|| value.print(out, inner));
                }
                if entries.is_empty() {
                    out.push_str(space)
                } else {
                    new_line(out, indent)
                }
                out.push('}');
            }
        }
    }

    /// NaN and the infinities are strings.
    pub(super) fn of_float(is_finite: bool, text: String) -> Self {
        if is_finite { Json::Exact(text.into()) } else { Json::Text(text.into()) }
    }
}

fn new_line(out: &mut String, indent: Option<usize>) {
    if let Some(indent) = indent {
        out.push('\n');
        out.extend(std::iter::repeat_n("  ", indent));
    }
}

fn print_text(out: &mut String, text: &str) {
    out.push('"');
    for character in text.chars() {
        match character {
            '"' | '\\' => out.extend(['\\', character]),
            '\u{8}' => out.push_str("\\b"),
            '\u{c}' => out.push_str("\\f"),
            '\n' => out.push_str("\\n"),
            '\r' => out.push_str("\\r"),
            '\t' => out.push_str("\\t"),
            ..' ' => _ = write!(out, "\\u{:04X}", u32::from(character)),
            _ => out.push(character),
        }
    }
    out.push('"');
}

//! Translates PostgreSQL's time formats into the `strftime` formats that DataFusion takes.
//!
//! ```text
//! before:  to_char(t, 'YYYY-MM-DD HH24:MI')
//! after:   to_char(t, '%Y-%m-%d %H:%M')
//! ```

use datafusion::sql::sqlparser::ast::{Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Value};
use shoal_types::{Error, Result};

/// Each pattern and its translation, empty if unsupported. A pattern precedes its prefixes.
const PARTS: [(&str, &str); 30] = [
    ("YYYY", "%Y"),
    ("IYYY", "%G"),
    ("YY", "%y"),
    ("MONTH", "%B"),
    ("MON", "%b"),
    ("MM", "%m"),
    ("MI", "%M"),
    ("MS", "%3f"),
    ("DAY", "%A"),
    ("DDD", "%j"),
    ("DD", "%d"),
    ("DY", "%a"),
    ("D", ""),
    ("HH24", "%H"),
    ("HH12", "%I"),
    ("HH", "%I"),
    ("SS", "%S"),
    ("US", "%6f"),
    ("AM", "%p"),
    ("PM", "%p"),
    ("IW", "%V"),
    ("ID", "%u"),
    ("TZH", ""),
    ("TZ", "%Z"),
    ("OF", "%:z"),
    ("Q", ""),
    ("WW", ""),
    ("W", ""),
    ("J", ""),
    ("FM", ""),
];

/// Rewrites the format of `to_char(t, 'YYYY')` and the like.
pub(super) fn desugar(call: &mut Function) -> Result<()> {
    let name = call.name.to_string().to_lowercase();
    if !["to_char", "to_date", "to_timestamp"].contains(&name.as_str()) {
        return Ok(());
    }
    let FunctionArguments::List(list) = &mut call.args else { return Ok(()) };
    if let [_, FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::Value(value)))] = &mut list.args[..]
        && let Value::SingleQuotedString(format) = &mut value.value
        && !format.contains('%')
        // These two are formats of durations.
        && !["pretty", "iso8601"].contains(&format.as_str())
        && format.chars().any(char::is_alphabetic)
    {
        *format = translate_format(&name, format)?;
    }
    Ok(())
}

fn translate_format(function: &str, format: &str) -> Result<String> {
    let (mut text, mut rest) = (String::new(), format);
    while let Some(sign) = rest.chars().next() {
        if let Some(quoted) = rest.strip_prefix('"') {
            let (plain, behind) = quoted.split_once('"').unwrap_or((quoted, ""));
            text.push_str(plain);
            rest = behind;
            continue;
        }
        if !sign.is_alphabetic() {
            text.push(sign);
            rest = &rest[sign.len_utf8()..];
            continue;
        }
        let found = PARTS
            .iter()
            .find(|(part, _)| rest.get(..part.len()).is_some_and(|beginning| beginning.eq_ignore_ascii_case(part)));
        match found {
            // The separator of ISO 8601.
            None if sign == 'T' => {
                text.push('T');
                rest = &rest[1..];
            }
            Some((part, meant)) if !meant.is_empty() => {
                // PostgreSQL's capitalization and padding are not reproduced.
                text.push_str(meant);
                rest = &rest[part.len()..];
            }
            _ => {
                return Err(Error::invalid(
                    format!("{function}: '{format}' is not understood at '{rest}'"),
                    "for example 'YYYY-MM-DD HH24:MI:SS', or '%Y-%m-%d %H:%M:%S'",
                ));
            }
        }
    }
    Ok(text)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_format_of_postgres_has_the_same_parts() {
        for (format, expected) in [
            ("YYYY-MM-DD HH24:MI:SS", "%Y-%m-%d %H:%M:%S"),
            ("dd.mm.yy", "%d.%m.%y"),
            ("YYYY-MM-DDTHH24:MI", "%Y-%m-%dT%H:%M"),
            ("Dy, DD Mon YYYY \"at\" HH12 AM", "%a, %d %b %Y at %I %p"),
        ] {
            assert_eq!(translate_format("to_char", format).unwrap(), expected);
        }
        assert!(translate_format("to_char", "YYYY-Q").is_err() && translate_format("to_char", "hello").is_err());
    }
}

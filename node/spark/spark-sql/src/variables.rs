//! Replaces `${name}` by a setting of the session. Spark does that before it parses, so also inside quotes.

use std::borrow::Cow;

use shoal_spark_plan::{spark_error, unsupported};
use shoal_types::Result;

use crate::TEXT_BYTES_MAX;

/// Values may refer to others, this many levels deep.
const DEPTH_MAX: usize = 32;

/// Returns the value that a session has set for a key.
pub type VariableLookup<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Returns a text with the value of each `${name}` in its place. A name without a value stands for nothing.
pub fn substitute<'t>(text: &'t str, variables: VariableLookup<'_>) -> Result<Cow<'t, str>> {
    let is_off =
        || variables("spark.sql.variable.substitute").is_some_and(|it| it.trim().eq_ignore_ascii_case("false"));
    if !text.contains("${") || is_off() {
        return Ok(text.into());
    }
    let mut substitution = Substitution { variables, result: String::new(), bytes_read: 0 };
    substitution.append(text, 0)?;
    Ok(substitution.result.into())
}

struct Substitution<'a> {
    variables: VariableLookup<'a>,
    result: String,
    /// Of the text and of all values. It bounds the work, also where the result stays short.
    bytes_read: usize,
}

impl Substitution<'_> {
    fn append(&mut self, mut text: &str, depth: usize) -> Result<()> {
        self.bytes_read += text.len();
        if self.bytes_read > TEXT_BYTES_MAX {
            let what = format!("With its variables, the text has more than {} MiB.", TEXT_BYTES_MAX >> 20);
            return Err(spark_error("PLAN_TOO_LARGE", what));
        }
        while let Some((before, rest)) = text.split_once("${") {
            self.result.push_str(before);
            let (name, rest) =
                rest.split_at(rest.find(|it: char| it == '}' || it.is_whitespace()).unwrap_or(rest.len()));
            if let Some(after) = rest.strip_prefix('}')
                && let Some(value) = self.value(name)?
            {
                if depth == DEPTH_MAX {
                    let what = format!("The variable {name:.60} refers to itself, or to others {DEPTH_MAX} deep.");
                    return Err(spark_error("ILLEGAL_ARGUMENT", what));
                }
                self.append(&value, depth + 1)?;
                text = after;
            } else {
                self.result.extend(["${", name]);
                text = rest;
            }
        }
        self.result.push_str(text);
        Ok(())
    }

    /// Returns `None` for a name that is left as it stands.
    fn value(&self, name: &str) -> Result<Option<String>> {
        let is_word =
            |prefix: &str| !prefix.is_empty() && prefix.bytes().all(|it| it.is_ascii_alphanumeric() || it == b'_');
        let key = match name.split_once(':').filter(|(prefix, key)| is_word(prefix) && !key.is_empty()) {
            None if name.is_empty() => return Ok(None),
            None => name,
            Some(("spark" | "sparkconf" | "hivevar" | "hiveconf", key)) => key,
            Some((prefix @ ("env" | "system"), _)) => {
                return Err(unsupported(
                    format!("${{{prefix}:…}} in SQL"),
                    "pass the value as a parameter, or with SET",
                ));
            }
            Some(_) => return Ok(None),
        };
        Ok(Some((self.variables)(key).unwrap_or_default()))
    }
}

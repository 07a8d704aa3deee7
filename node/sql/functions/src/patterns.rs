//! Translates the patterns of `LIKE … ESCAPE` and `SIMILAR TO`: a constant at once, any other row by row.

use std::sync::Arc;

use arrow::array::{ArrayRef, AsArray, StringArray};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::common::{Result as DfResult, ScalarValue, exec_err, plan_err};
use datafusion::logical_expr::expr::{Like, ScalarFunction};
use datafusion::logical_expr::{
    ColumnarValue, Expr, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility, lit,
};

/// The default escape character.
const BACKSLASH: char = '\\';

/// Rewrites the pattern of a `LIKE` to escape with backslashes.
pub fn translate_like(like: Like) -> DfResult<Like> {
    translate(like, &LIKE)
}

/// Rewrites the pattern of a `SIMILAR TO` as a regular expression.
pub fn translate_similar(like: Like) -> DfResult<Like> {
    translate(like, &SIMILAR)
}

fn translate(like: Like, to: &'static PatternSyntax) -> DfResult<Like> {
    let escape = like.escape_char.unwrap_or(BACKSLASH);
    let pattern = match *like.pattern {
        Expr::Literal(value, metadata) => match value.try_as_str() {
            Some(Some(pattern)) => match (to.translate)(pattern, escape) {
                Some(pattern) => lit(pattern),
                None => return plan_err!("{}", nothing_to_escape(pattern)),
            },
            _ => Expr::Literal(value, metadata),
        },
        pattern => Expr::ScalarFunction(ScalarFunction::new_udf(function(to), vec![pattern, lit(escape.to_string())])),
    };
    Ok(Like { pattern: Box::new(pattern), escape_char: None, ..like })
}

/// A pattern syntax and its translation.
#[derive(Debug)]
struct PatternSyntax {
    name: &'static str,
    /// Returns `None` if the pattern ends with the escape character.
    translate: fn(&str, char) -> Option<String>,
}

static LIKE: PatternSyntax = PatternSyntax { name: "like_pattern", translate: like };
static SIMILAR: PatternSyntax = PatternSyntax { name: "similar_pattern", translate: similar };

fn nothing_to_escape(pattern: &str) -> String {
    format!("the pattern '{pattern}' ends with the character that escapes the next one")
}

/// Rewrites a LIKE pattern to escape with backslashes.
fn like(pattern: &str, escape: char) -> Option<String> {
    let mut out = String::with_capacity(pattern.len() + 4);
    let mut signs = pattern.chars();
    while let Some(sign) = signs.next() {
        match sign {
            _ if sign == escape => out.extend([BACKSLASH, signs.next()?]),
            BACKSLASH => out.push_str(r"\\"),
            _ => out.push(sign),
        }
    }
    Some(out)
}

/// Translates a SIMILAR TO pattern into an anchored regular expression.
fn similar(pattern: &str, escape: char) -> Option<String> {
    let mut out = String::from("(?s)^(?:");
    let mut signs = pattern.chars();
    let mut in_brackets = false;
    while let Some(sign) = signs.next() {
        match sign {
            _ if sign == escape => {
                let escaped = signs.next()?;
                if !escaped.is_alphanumeric() {
                    out.push(BACKSLASH);
                }
                out.push(escaped);
            }
            '[' | ']' => {
                in_brackets = sign == '[';
                out.push(sign);
            }
            _ if in_brackets => out.push(sign),
            '%' => out.push_str(".*"),
            '_' => out.push('.'),
            '.' | '^' | '$' | BACKSLASH => out.extend([BACKSLASH, sign]),
            _ => out.push(sign),
        }
    }
    out.push_str(")$");
    Some(out)
}

pub(crate) fn like_pattern() -> Arc<ScalarUDF> {
    function(&LIKE)
}

pub(crate) fn similar_pattern() -> Arc<ScalarUDF> {
    function(&SIMILAR)
}

fn function(to: &'static PatternSyntax) -> Arc<ScalarUDF> {
    let signature = Signature::string(2, Volatility::Immutable);
    Arc::new(ScalarUDF::from(TranslatePattern { to, signature }))
}

/// Translates a column of patterns: `like_pattern(pattern, escape)`.
#[derive(Debug)]
struct TranslatePattern {
    to: &'static PatternSyntax,
    signature: Signature,
}

impl PartialEq for TranslatePattern {
    fn eq(&self, other: &Self) -> bool {
        self.to.name == other.to.name
    }
}

impl Eq for TranslatePattern {}

impl std::hash::Hash for TranslatePattern {
    fn hash<H: std::hash::Hasher>(&self, state: &mut H) {
        self.to.name.hash(state);
    }
}

impl ScalarUDFImpl for TranslatePattern {
    fn name(&self) -> &str {
        self.to.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::Utf8)
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [patterns, ColumnarValue::Scalar(escape)] = &args.args[..] else {
            return exec_err!("{} takes a pattern and a constant", self.name());
        };
        let escape = escape.try_as_str().flatten().and_then(|text| text.chars().next()).unwrap_or(BACKSLASH);
        let patterns = cast(&patterns.to_array(args.number_rows)?, &DataType::Utf8)?;
        let translated = patterns.as_string::<i32>().iter().map(|pattern| {
            let Some(pattern) = pattern else { return Ok(None) };
            match (self.to.translate)(pattern, escape) {
                Some(pattern) => Ok(Some(pattern)),
                None => exec_err!("{}", nothing_to_escape(pattern)),
            }
        });
        let translated: ArrayRef = Arc::new(translated.collect::<DfResult<StringArray>>()?);
        if args.args.iter().all(|arg| matches!(arg, ColumnarValue::Scalar(_))) {
            return Ok(ColumnarValue::Scalar(ScalarValue::try_from_array(&translated, 0)?));
        }
        Ok(ColumnarValue::Array(translated))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_like_pattern_keeps_what_it_means_with_another_escape() {
        for (pattern, expected) in
            [("50!%", r"50\%"), ("a!!b", r"a\!b"), ("a%_", "a%_"), (r"c:\dir", r"c:\\dir"), ("!_x", r"\_x")]
        {
            assert_eq!(like(pattern, '!').as_deref(), Some(expected), "{pattern}");
        }
        assert_eq!(like("a!", '!'), None);
    }

    #[test]
    fn a_similar_pattern_becomes_an_expression_for_the_whole_text() {
        for (pattern, expected) in [
            ("a%b_", "(?s)^(?:a.*b.)$"),
            ("(a|b)+", "(?s)^(?:(a|b)+)$"),
            ("a.b", r"(?s)^(?:a\.b)$"),
            ("[%_.]", "(?s)^(?:[%_.])$"),
            (r"100\%", r"(?s)^(?:100\%)$"),
        ] {
            assert_eq!(similar(pattern, BACKSLASH).as_deref(), Some(expected), "{pattern}");
        }
    }
}

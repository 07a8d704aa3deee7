//! Pads the names of months and days in `to_char` to nine characters, unless they have the prefix `FM`.
//!
//! ```text
//! before:  to_char(at, 'DD Month')
//! after:   to_char(at, 'DD ') || rpad(to_char(at, 'Month'), 9)
//! ```

use std::sync::LazyLock;

use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr};
use regex::Regex;
use shoal_types::Result;

use crate::walk::count_expressions;
use crate::{limits, tree};

/// The length of `September` and of `Wednesday`.
const NAME_LENGTH: usize = 9;

/// Finds quoted texts, names with a prefix, and, as the first group, names without one.
static NAMES: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(r#""[^"]*"|(?i:[ft]m(?:month|day))|(MONTH|[Mm]onth|DAY|[Dd]ay)"#).ok());

/// Returns the call in parts, if its pattern has such a name.
pub(super) fn with_padded_names(time: &Expr, pattern: &str) -> Result<Option<Expr>> {
    let names: Vec<_> = NAMES.iter().flat_map(|it| it.captures_iter(pattern)).filter_map(|it| it.get(1)).collect();
    if names.is_empty() {
        return Ok(None);
    }
    limits::check_expressions((2 * names.len() + 1) * count_expressions(time))?;
    let format = |part: &str| (!part.is_empty()).then(|| tree::call("to_char", [time.clone(), tree::text(part)]));
    let (mut parts, mut start) = (Vec::new(), 0);
    for name in names {
        parts.extend(format(&pattern[start..name.start()]));
        parts.extend(format(name.as_str()).map(|name| tree::call("rpad", [name, tree::number(NAME_LENGTH)])));
        start = name.end();
    }
    parts.extend(format(&pattern[start..]));
    Ok(tree::balanced(parts, |left, right| tree::nested(tree::binary(left, BinaryOperator::StringConcat, right))))
}

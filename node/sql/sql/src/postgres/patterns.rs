//! Gives written regular expressions and lists of patterns PostgreSQL's meaning.
//!
//! ```text
//! before:  s ~ '\ya.b',      s LIKE ANY (ARRAY['a%', 'b%'])
//! after:   s ~ '(?s)\ba.b',  (s LIKE 'a%' OR s LIKE 'b%')
//! ```

use datafusion::sql::sqlparser::ast::{Array, Expr, Function, FunctionArguments};
use regex::Regex;
use shoal_types::Result;

use super::alternatives::longest_first;
use super::casts::{constant_text, literal_text, read_array};
use super::expressions::values_of;
use super::functions::expanded;
use crate::walk::count_expressions;
use crate::{limits, tree};

/// Translates the escapes of a literal. Unless a flag says otherwise, a dot also matches a line break.
pub(super) fn respell(pattern: &mut Expr, flags: &str) {
    let Some(pattern) = literal_text(pattern) else { return };
    let (mut signs, mut respelled, mut has_dot) = (pattern.chars(), String::new(), false);
    while let Some(sign) = signs.next() {
        has_dot |= sign == '.';
        respelled.push(sign);
        match (sign == '\\').then(|| signs.next()).flatten() {
            Some('y') => respelled.push('b'),
            Some('Y') => respelled.push('B'),
            Some('m') => respelled.push('<'),
            Some('M') => respelled.push('>'),
            Some('Z') => respelled.push('z'),
            Some('B') => respelled.push('\\'),
            Some('b') => respelled.push_str("x08"),
            Some('<') => respelled.push_str("x3c"),
            Some('>') => respelled.push_str("x3e"),
            other => respelled.extend(other),
        }
    }
    let respelled = longest_first(&respelled).unwrap_or(respelled);
    let is_by_line = flags.contains('m') || pattern.starts_with("(?m");
    *pattern = if has_dot && !is_by_line { format!("(?s){respelled}") } else { respelled };
}

/// Respells the pattern in a call of one of PostgreSQL's functions.
pub(super) fn respell_argument(call: &mut Function) {
    let flags_at = match tree::function_name(call).as_str() {
        "regexp_like" | "regexp_match" | "regexp_split_to_array" | "regexp_split_to_table" => 2,
        "regexp_count" | "regexp_replace" => 3,
        "regexp_substr" => 4,
        "regexp_instr" => 5,
        _ => return,
    };
    let flags = tree::arguments(call).get(flags_at).and_then(|it| constant_text(it)).unwrap_or_default().to_owned();
    if let FunctionArguments::List(list) = &mut call.args
        && let Some(pattern) = values_of(&mut list.args).nth(1)
    {
        respell(pattern, &flags);
    }
}

/// Expands a `regexp_match` with optional groups. Arrow leaves out those that match nothing, which shifts the others.
pub(super) fn with_all_groups(text: &Expr, pattern: &Expr, flags: Option<&Expr>) -> Result<Option<Expr>> {
    let regex = constant_text(pattern).and_then(|it| Regex::new(it).ok());
    let Some(regex) = regex.filter(|it| it.static_captures_len() != Some(it.captures_len())) else { return Ok(None) };
    limits::check_expressions(regex.captures_len() * (count_expressions(text) + regex.as_str().len()))?;
    let no_flags = tree::text("");
    let group = |at| expanded("pg_regexp_group", &[text, pattern, &tree::number(at), flags.unwrap_or(&no_flags)]);
    let elem = (1..regex.captures_len()).map(group).collect::<Result<_>>()?;
    expanded("pg_unless_null", &[&group(0)?, &Expr::Array(Array { elem, named: true })]).map(Some)
}

/// Expands `LIKE ANY` and `LIKE ALL` over a written array.
pub(super) fn expand_like(expr: &mut Expr) -> Result<()> {
    let (Expr::Like { any, pattern, .. } | Expr::ILike { any, pattern, .. }) = expr else { return Ok(()) };
    let mut list = match tree::without_parentheses(pattern) {
        Expr::Function(call) if tree::function_name(call) == "all" => match tree::arguments(call)[..] {
            [list] => list.clone(),
            _ => return Ok(()),
        },
        list if *any => list.clone(),
        _ => return Ok(()),
    };
    read_array(&mut list)?;
    let Expr::Array(Array { elem, .. }) = list else { return Ok(()) };
    let (is_any, _) = (std::mem::take(any), tree::take(pattern));
    limits::check_expressions(elem.len() * count_expressions(expr))?;
    let tests = elem.into_iter().map(|one| {
        let mut test = expr.clone();
        if let Expr::Like { pattern, .. } | Expr::ILike { pattern, .. } = &mut test {
            **pattern = one;
        }
        test
    });
    *expr = tree::nested(if is_any { tree::any(tests) } else { tree::all(tests) });
    Ok(())
}

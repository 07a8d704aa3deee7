//! The functions that a rule may call.

use datafusion::sql::sqlparser::ast::{
    Array, BinaryOperator, CeilFloorKind, DateTimeField, Expr, Function, FunctionArguments, UnaryOperator, Value,
};
use shoal_types::{Error, Result};

use super::RuleUse;
use super::portable::{PortabilityCheck, RuleDialect};
use super::value_kind::ValueKind;
use crate::desugar::number_literal;
use crate::table_statement::call;
use crate::tree;

/// The functions that have another name in Spark: Shoal's, then Spark's.
pub(super) const SPARK_NAMES: [(&str, &str); 3] =
    [("now", "current_timestamp"), ("starts_with", "startswith"), ("ends_with", "endswith")];

/// Further names of functions, each behind the usual one.
const ALIASES: [(&str, &str); 10] = [
    ("coalesce", "ifnull"),
    ("coalesce", "nvl"),
    ("current_date", "today"),
    ("day", "dayofmonth"),
    ("length", "char_length"),
    ("length", "character_length"),
    ("random", "rand"),
    ("regexp_like", "regexp_matches"),
    ("trim", "btrim"),
    ("uuid", "gen_random_uuid"),
];

impl PortabilityCheck<'_> {
    pub(super) fn call(&self, expr: &mut Expr) -> Result<Option<ValueKind>> {
        use ValueKind::*;
        let Expr::Function(function) = &*expr else { return Ok(None) };
        let Some((name, mut arguments)) = plain_call(function) else { return Ok(None) };
        let name = SPARK_NAMES.iter().chain(&ALIASES).find(|(_, other)| *other == name).map_or(&*name, |pair| pair.0);
        if let ("uuid" | "random", RuleUse::Check)
        | ("uuid" | "random" | "now" | "current_date", RuleUse::Generation(_)) = (name, self.used)
        {
            return Err(Error::invalid(format!("{name}() gives another value each time"), "use it in a DEFAULT"));
        }
        let kinds = arguments.iter_mut().map(|argument| self.kind_of(argument)).collect::<Result<Vec<_>>>()?;
        let are_texts = kinds.iter().all(|kind| kind.is_text());
        let is_positive = |count: &Expr| number_literal(count).is_some_and(|it| it.parse::<i32>().is_ok_and(|n| n > 0));
        let kind = match (name, &kinds[..]) {
            ("now", []) => Some(Timestamp),
            ("current_date", []) => Some(Date),
            ("uuid", []) => Some(Text),
            ("random", []) => Some(Float),
            ("length" | "octet_length", [_]) if are_texts => Some(Integer),
            ("lower" | "upper" | "trim" | "ltrim" | "rtrim" | "md5", [_]) if are_texts => Some(Text),
            ("starts_with" | "ends_with" | "contains", [_, _]) if are_texts => Some(Truth),
            ("substr", [Text, _] | [Text, _, _]) | ("left" | "right", [Text, _]) => {
                arguments[1..].iter().all(is_positive).then_some(Text)
            }
            ("regexp_like", [Text, _]) => text_literal(&arguments[1]).and_then(portable_pattern).map(|pattern| {
                arguments[1] = tree::text(pattern);
                Truth
            }),
            ("abs" | "floor" | "ceil", [kind]) if kind.is_number() => Some(*kind),
            ("round", [Decimal] | [Decimal, Integer]) => Some(Decimal),
            ("year" | "quarter" | "month" | "day", [Date | Timestamp]) | ("hour" | "minute", [Timestamp]) => {
                Some(Integer)
            }
            ("coalesce" | "greatest" | "least", [_, _, ..]) | ("nullif", [_, _]) => {
                kinds.iter().copied().try_fold(Null, ValueKind::common)
            }
            _ => None,
        };
        *expr = call(name, arguments);
        Ok(kind)
    }
}

/// Rewrites the calls that have a syntax of their own, and those of Spark for which Shoal has one.
pub(super) fn as_call(expr: &Expr, dialect: RuleDialect) -> Option<Expr> {
    let search = |text: &Expr, pattern: &Expr, is_negated: bool| {
        let found = call("regexp_like", vec![text.clone(), pattern.clone()]);
        if is_negated { Expr::UnaryOp { op: UnaryOperator::Not, expr: Box::new(found) } } else { found }
    };
    let of = |name: &str, argument: &Expr| call(name, vec![argument.clone()]);
    Some(match expr {
        Expr::RLike { negated, expr, pattern, .. } => search(expr, pattern, *negated),
        Expr::BinaryOp { left, op: BinaryOperator::PGRegexMatch, right } => search(left, right, false),
        Expr::BinaryOp { left, op: BinaryOperator::PGRegexNotMatch, right } => search(left, right, true),
        Expr::Trim { expr, trim_where: None, trim_what: None, trim_characters: None } => of("trim", expr),
        Expr::Extract { field, expr, .. } => of(&field.to_string(), expr),
        Expr::Floor { expr, field: CeilFloorKind::DateTimeField(DateTimeField::NoDateTime) } => of("floor", expr),
        Expr::Ceil { expr, field: CeilFloorKind::DateTimeField(DateTimeField::NoDateTime) } => of("ceil", expr),
        Expr::Substring { expr, substring_from: Some(from), substring_for, .. } => {
            call("substr", [expr, from].into_iter().chain(substring_for).map(|part| Expr::clone(part)).collect())
        }
        Expr::Function(function) if dialect == RuleDialect::Spark => match plain_call(function)? {
            (name, elem) if name == "make_array" => Expr::Array(Array { elem, named: false }),
            // Shoal's concat would skip NULL.
            (name, parts) if name == "concat" => tree::nested(tree::balanced(parts, |one, other| {
                tree::binary(one, BinaryOperator::StringConcat, other)
            })?),
            _ => return None,
        },
        _ => return None,
    })
}

pub(super) fn text_literal(expr: &Expr) -> Option<&str> {
    let Expr::Value(literal) = expr else { return None };
    if let Value::SingleQuotedString(text) = &literal.value { Some(text) } else { None }
}

/// The name and arguments of a call that has nothing else.
fn plain_call(function: &Function) -> Option<(String, Vec<Expr>)> {
    let (name, arguments) =
        (tree::function_name(function), Vec::from_iter(tree::arguments(function).into_iter().cloned()));
    let Expr::Function(plain) = call(&name, arguments.clone()) else { return None };
    let is_plain =
        function.args == FunctionArguments::None || *function == Function { name: function.name.clone(), ..plain };
    (is_plain && function.name.0.len() == 1).then_some((name, arguments))
}

/// Spells a regular expression so that Java and Rust read it alike. In Java, `\d`, `\w` and `\s` are ASCII.
fn portable_pattern(pattern: &str) -> Option<String> {
    let (mut spelled, mut rest) = (String::new(), pattern.chars());
    while let Some(next) = rest.next() {
        let behind = rest.as_str();
        match next {
            '\\' => match rest.next()? {
                'd' => spelled += "[0-9]",
                'w' => spelled += "[0-9A-Za-z_]",
                's' => spelled += r"[\t-\r ]",
                'S' => spelled += r"[^\t-\r ]",
                '<' | '>' => return None,
                plain if plain.is_ascii_punctuation() || "tnr".contains(plain) => spelled.extend(['\\', plain]),
                _ => return None,
            },
            // Named classes, flags, possessive repetitions, and differences of classes.
            '[' if behind.starts_with(':') => return None,
            '(' if behind.starts_with('?') && !behind.starts_with("?:") => return None,
            '*' | '+' | '?' | '}' if behind.starts_with('+') => return None,
            '-' | '~' if behind.starts_with(next) => return None,
            plain => spelled.push(plain),
        }
    }
    regex::Regex::new(&spelled).is_ok().then_some(spelled)
}

//! Binds the parameters of a statement: values that travel apart from its text.
//!
//! ```text
//! text:    SELECT * FROM $table WHERE day IN $days
//! values:  {"table": "trips/", "days": [{"date": "2026-01-31"}]}
//! tree:    SELECT * FROM 'trips/' WHERE day IN (DATE '2026-01-31')
//! ```
//!
//! The parser gets the tokens of a literal in the place of each placeholder. A text is one token
//! that no tokenizer has read, so it cannot end early. Every kind of statement takes parameters,
//! wherever its grammar takes a literal.

mod literal;

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::keywords::Keyword;
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan, Tokenizer};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use shoal_types::{Error, QuerySource, Result};

use self::literal::ParameterValue;
use crate::dialect::ShoalDialect;
use crate::session::{Session, SessionSettings};

/// The most bytes of values in a statement. A value counts each time that it is used.
const BOUND_BYTES_MAX: usize = 4 << 20;

/// What comes with the text of a statement: the values of its placeholders, and the settings of its session.
#[derive(Debug, Default)]
pub struct Parameters {
    values: ParameterValues,
    settings: Option<SessionSettings>,
}

#[derive(Debug, Default)]
enum ParameterValues {
    /// The statement came without any; it is parsed as it is.
    #[default]
    None,
    /// They are not known: each placeholder is a text that holds its own name.
    Unknown,
    /// By name or by position from 1, each with its size in bytes.
    Given(BTreeMap<String, (ParameterValue, usize)>),
}

/// The bytes of a source of [`Parameters::FRONT_END`] or [`Session::FRONT_END`].
#[derive(Serialize, Deserialize)]
pub(crate) struct Request<'a> {
    pub sql: String,
    #[serde(borrow)]
    pub params: Option<&'a RawValue>,
    pub session: Option<String>,
}

impl Parameters {
    /// The name of the front end whose sources are JSON: `{"sql": …, "params": …}`.
    pub const FRONT_END: &str = "sql-with-parameters";

    /// Returns the text and the parameters of a source of any SQL front end.
    ///
    /// # Errors
    /// A value is malformed, a placeholder has no value, or a value has no placeholder.
    pub fn decode(source: &QuerySource) -> Result<(String, Self)> {
        if !is_json(source) {
            let sql = str::from_utf8(&source.bytes);
            let sql = sql.map_err(|_| Error::invalid("the query is not UTF-8", "send it as UTF-8"))?;
            return Ok((sql.to_owned(), Self::default()));
        }
        let Request { sql, params, .. } = request(source)?;
        let settings = Session::of_source(source)?.map(|session| session.settings);
        if params.is_none() && settings.is_some() {
            return Ok((sql, Self::without_values(settings)));
        }
        let values = values(params.unwrap_or(RawValue::NULL))?;
        // The parser reports a text that has no tokens.
        if let Ok(tokens) = Tokenizer::new(&ShoalDialect, &sql).tokenize_with_location() {
            check_names(&placeholders(&tokens), &values)?;
        }
        Ok((sql, Self { values: ParameterValues::Given(values), settings }))
    }

    pub fn without_values(settings: Option<SessionSettings>) -> Self {
        Self { values: ParameterValues::None, settings }
    }

    pub fn has_values(&self) -> bool {
        matches!(&self.values, ParameterValues::Given(values) if !values.is_empty())
    }

    /// Counts the parameters given as `{"null": "unknown"}`. They stay placeholders, whose types a description tells.
    pub fn count_untyped(&self) -> usize {
        let ParameterValues::Given(values) = &self.values else { return 0 };
        values.values().filter(|(value, _)| matches!(value, ParameterValue::Untyped)).count()
    }

    /// The settings of the statement's session; `None` outside a session.
    pub fn settings(&self) -> Option<&SessionSettings> {
        self.settings.as_ref()
    }

    /// See [`SessionSettings::apply`].
    pub fn apply_settings(&self, statement: &mut Statement) -> Result<()> {
        self.settings().map_or(Ok(()), |settings| settings.apply(statement))
    }

    /// Returns the text alone, without looking at the values; `None` if the source is malformed.
    pub fn text_of(source: &QuerySource) -> Option<Cow<'_, str>> {
        match is_json(source) {
            true => request(source).ok().map(|request| Cow::Owned(request.sql)),
            false => str::from_utf8(&source.bytes).ok().map(Cow::Borrowed),
        }
    }

    /// Stand-ins that let a statement parse without its values: `$name` is the text `'$name'`. As in a session, the
    /// table that it writes may have a bare name.
    pub(crate) fn unknown() -> Self {
        let settings = SessionSettings::in_some_schema();
        Self { values: ParameterValues::Unknown, settings: Some(settings) }
    }

    /// Returns the text that a placeholder such as `$name` stands for.
    pub(crate) fn text(&self, placeholder: &str) -> Option<&str> {
        let ParameterValues::Given(values) = &self.values else { return None };
        match values.get(placeholder.strip_prefix('$')?)? {
            (ParameterValue::Text(text), _) => Some(text),
            _ => None,
        }
    }

    /// Replaces each placeholder that has a value. The literal has the placeholder's position.
    pub(crate) fn bind(&self, tokens: Vec<TokenWithSpan>) -> Vec<TokenWithSpan> {
        if matches!(self.values, ParameterValues::None) {
            return tokens;
        }
        let mut placeholders = placeholders(&tokens).into_iter().peekable();
        let mut bound = Vec::with_capacity(tokens.len());
        for (at, token) in tokens.iter().enumerate() {
            let mut literal = Vec::new();
            match (placeholders.next_if(|(place, _)| *place == at), &self.values) {
                (Some((_, name)), ParameterValues::Given(values)) if values.contains_key(&name) => {
                    match (&values[&name].0, PlaceholderSite::of(&tokens, at)) {
                        (ParameterValue::Untyped, place) => literal.push(untyped(&name, place, &mut bound)),
                        (value, place) => value.write(place, &mut literal),
                    }
                }
                (Some((_, name)), ParameterValues::Unknown) => {
                    let (text, place) = (ParameterValue::Text(format!("${name}")), PlaceholderSite::of(&tokens, at));
                    let stand_in =
                        if place == PlaceholderSite::AfterIn { ParameterValue::List(vec![text]) } else { text };
                    stand_in.write(place, &mut literal);
                }
                _ => literal.push(token.token.clone()),
            }
            bound.extend(literal.into_iter().map(|part| TokenWithSpan::new(part, token.span)));
        }
        bound
    }
}

/// The syntax around a placeholder, which decides how a list is written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PlaceholderSite {
    /// `IN $x`, `VALUES $x`: the values in parentheses.
    AfterIn,
    /// `IN ($x)`: the bare values.
    WithinIn,
    /// `ANY($x)`, `unnest($x)`: a list, also for a row.
    ListArgument,
    Other,
}

impl PlaceholderSite {
    fn of(tokens: &[TokenWithSpan], at: usize) -> Self {
        let is_syntax = |token: &&Token| !matches!(token, Token::Whitespace(_));
        let mut before = tokens[..at].iter().rev().map(|token| &token.token).filter(is_syntax);
        let after = tokens[at + 1..].iter().map(|token| &token.token).find(is_syntax);
        let keyword = |token: Option<&Token>| match token {
            Some(Token::Word(word)) => word.keyword,
            _ => Keyword::NoKeyword,
        };
        let last = before.next();
        match (keyword(before.next()), last) {
            _ if matches!(keyword(last), Keyword::IN | Keyword::VALUES) => Self::AfterIn,
            (Keyword::IN, Some(Token::LParen)) if after == Some(&Token::RParen) => Self::WithinIn,
            (Keyword::ANY | Keyword::ALL | Keyword::SOME | Keyword::UNNEST, Some(Token::LParen)) => Self::ListArgument,
            _ => Self::Other,
        }
    }
}

/// Returns the placeholder of a parameter without a type. `x = ANY($1)` would not plan, and becomes `x = ($1[])`.
fn untyped(name: &str, place: PlaceholderSite, before: &mut Vec<TokenWithSpan>) -> Token {
    if place != PlaceholderSite::ListArgument {
        return Token::Placeholder(format!("${name}"));
    }
    if let Some(at) = before.iter().rposition(|it| matches!(it.token, Token::Word(_))) {
        before.remove(at);
    }
    Token::Placeholder(format!("${name}[]"))
}

fn is_json(source: &QuerySource) -> bool {
    [Parameters::FRONT_END, Session::FRONT_END].contains(&source.front_end.as_str())
}

pub(crate) fn request(source: &QuerySource) -> Result<Request<'_>> {
    serde_json::from_slice(&source.bytes).map_err(|error| {
        Error::invalid(format!("the query is malformed: {error}"), r#"send {"sql": "SELECT $1", "params": [7]}"#)
    })
}

fn values(params: &RawValue) -> Result<BTreeMap<String, (ParameterValue, usize)>> {
    let named: BTreeMap<String, &RawValue> = match serde_json::from_str::<Vec<&RawValue>>(params.get()) {
        Ok(list) => (1..).map(|position: usize| position.to_string()).zip(list).collect(),
        Err(_) => serde_json::from_str(params.get()).map_err(|_| {
            Error::invalid("params is neither an array nor an object", "an array gives $1, $2, …; an object, $name")
        })?,
    };
    let decode = |(name, json): (String, &RawValue)| {
        let literal = ParameterValue::decode(json, &name)?;
        Ok((name, (literal, json.get().len())))
    };
    named.into_iter().map(decode).collect()
}

/// Returns the index and the name of each placeholder. The n-th `?` has the name n.
fn placeholders(tokens: &[TokenWithSpan]) -> Vec<(usize, String)> {
    let mut marks = 0;
    let named = tokens.iter().enumerate().filter_map(|(at, token)| match &token.token {
        Token::Placeholder(mark) if mark == "?" => {
            marks += 1;
            Some((at, marks.to_string()))
        }
        Token::Placeholder(name) if name.len() > 1 => Some((at, name.get(1..)?.to_owned())),
        _ => None,
    });
    named.collect()
}

fn check_names(placeholders: &[(usize, String)], values: &BTreeMap<String, (ParameterValue, usize)>) -> Result<()> {
    let mut bytes = 0;
    for (_, name) in placeholders {
        let Some((_, size)) = values.get(name) else {
            let known: Vec<&str> = values.keys().map(String::as_str).collect();
            let hint = if known.is_empty() { String::new() } else { format!("there are: {}", known.join(", ")) };
            return Err(Error::invalid(format!("the query has ${name}, which is not in params"), hint));
        };
        bytes += size;
        if bytes > BOUND_BYTES_MAX {
            return Err(Error::invalid(
                format!("the values of the query have more than {BOUND_BYTES_MAX} bytes, counting each use"),
                "put long lists into a table and join it",
            ));
        }
    }
    let used: BTreeSet<&String> = placeholders.iter().map(|(_, name)| name).collect();
    let unused: Vec<&str> = values.keys().filter(|name| !used.contains(name)).map(String::as_str).collect();
    match unused.first() {
        Some(first) => {
            Err(Error::invalid(format!("params has {}, and the query has no ${first}", unused.join(", ")), ""))
        }
        None => Ok(()),
    }
}

#[cfg(test)]
mod tests;

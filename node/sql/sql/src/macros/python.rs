//! Parses `CREATE FUNCTION … LANGUAGE python`. Such a function is a macro whose body marks the place of a call.
//!
//! ```text
//! function:  shop.stem(word TEXT) RETURNS TEXT
//! body:      __python_0(CAST(NULL AS TEXT), CAST(word AS TEXT))
//! ```

use std::collections::BTreeSet;
use std::num::NonZeroU32;

use datafusion::common::DataFusionError;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{Expr, Ident, Query, Value};
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;
use serde::Serialize;
use shoal_arrow::error::external;
use shoal_types::{Error, ProgramNeeds, Result};

use super::{CreateMacro, MacroDefinition, value_of};
use crate::session::{SessionSettings, statement_of};
use crate::table_statement::cast;
use crate::tree;
use crate::words::{is_word, take_words};

pub(super) const USAGE: &str =
    "for example: CREATE FUNCTION shop.initial(name TEXT) RETURNS TEXT LANGUAGE python AS $$ return name[:1] $$";

/// The clauses that take a value.
const SETTINGS: [&str; 11] = [
    "LANGUAGE",
    "AS",
    "HANDLER",
    "PARAMETER STYLE",
    "PACKAGES",
    "INTERPRETER",
    "BATCH_SIZE",
    "GPUS",
    "MEMORY",
    "LABELS",
    "CONCURRENCY",
];

/// A Python function. Its process gets it as JSON.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize)]
pub struct PythonFunction {
    pub name: String,
    /// See [`MacroDefinition::creation_id`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(super) creation_id: Option<String>,
    /// Its parameters and result, for people.
    pub(super) signature: String,
    /// As they were written, since Python tells capitals apart.
    parameters: Vec<String>,
    source: String,
    /// The function or class that `source` defines. Without one, `source` is the body of a function.
    handler: Option<String>,
    /// `arrow` or `pandas`, if it takes whole columns.
    style: Option<String>,
    batch_size: Option<NonZeroU32>,
    /// Whether a NULL among its arguments gives NULL without a call.
    is_strict: bool,
    pub interpreter: Option<String>,
    pub needs: ProgramNeeds,
}

/// The names and defaults of a macro's parameters.
pub(super) type MacroParameters = Vec<(String, Option<Expr>)>;

impl PythonFunction {
    pub(crate) const MARKER: &str = "__python_";

    /// The name that marks the calls of a statement's function with this number.
    pub fn marker(number: usize) -> String {
        format!("{}{number}", Self::MARKER)
    }

    fn set(&mut self, clause: &str, value: String) -> Result<()> {
        let no_count = |_| Error::invalid(format!("{clause} takes a whole number from 1"), "");
        match (clause, value.to_lowercase().as_str()) {
            ("LANGUAGE", "python" | "plpython3u") | ("PARAMETER STYLE", "scalar") => {}
            ("LANGUAGE", _) => {
                return Err(Error::not_supported(
                    format!("LANGUAGE {value} is not supported; for SQL, use CREATE MACRO"),
                    "",
                ));
            }
            ("PARAMETER STYLE", style @ ("arrow" | "pandas")) => self.style = Some(style.into()),
            ("PARAMETER STYLE", _) => return Err(Error::invalid("PARAMETER STYLE is SCALAR, ARROW or PANDAS", "")),
            ("PACKAGES", lock) if lock.ends_with(".lock") => self.needs.packages = Some(value),
            ("PACKAGES", _) => {
                return Err(Error::invalid("PACKAGES takes the lock file that `shoal packages NAME…` prints", ""));
            }
            ("HANDLER", _) => self.handler = Some(value),
            ("INTERPRETER", _) => self.interpreter = Some(value),
            ("BATCH_SIZE", _) => self.batch_size = Some(value.parse().map_err(no_count)?),
            ("CONCURRENCY", _) => self.needs.concurrency = Some(value.parse().map_err(no_count)?),
            ("MEMORY", _) => {
                self.needs.memory_bytes =
                    value.parse().map_err(|_| Error::invalid("MEMORY takes a number of bytes", ""))?
            }
            ("GPUS", _) => self.needs.milli_gpus = ProgramNeeds::parse_gpus(&value)?,
            ("LABELS", _) => {
                let labels = value.split(',').map(|label| ProgramNeeds::parse_label(label.trim()));
                self.needs.labels = labels.collect::<Result<_>>()?;
            }
            _ => self.source = value,
        }
        Ok(())
    }

    pub(super) fn check(&self) -> Result<()> {
        if self.style.is_none() && self.batch_size.is_some() {
            return Err(Error::invalid("a function of single rows has no BATCH_SIZE", "add PARAMETER STYLE ARROW"));
        }
        if self.style.is_some() && self.parameters.is_empty() {
            return Err(Error::invalid("a function of batches needs a parameter", "leave out PARAMETER STYLE"));
        }
        if self.interpreter.is_some() && self.needs.packages.is_some() {
            return Err(Error::invalid("the lock file of PACKAGES chooses the Python", "leave out INTERPRETER"));
        }
        self.needs.check()
    }
}

impl CreateMacro {
    /// Returns a query of NULLs in the types of a Python function. It can be planned if they all exist.
    pub fn types_query(&self, settings: &SessionSettings) -> Result<Statement> {
        let mut body = self.body.clone();
        let Expr::Function(call) = value_of(&mut body)? else { return Err(Error::bug("a function has no call")) };
        let columns = tree::arguments(call).into_iter().enumerate().filter_map(|(at, typed)| {
            let Expr::Cast { data_type, .. } = typed else { return None };
            Some(tree::named(cast(Expr::value(Value::Null), data_type.clone()), at.to_string()))
        });
        let query = statement_of(tree::query_of(tree::select(columns.collect(), None)));
        let mut query = crate::statement::check_query(query)?;
        settings.apply(&mut query)?;
        crate::desugar::desugar(&mut query)?;
        Ok(query)
    }
}

impl SessionSettings {
    /// Keeps only the names of temporary Python functions. A view calls those of its reader, so its file has no code.
    #[must_use]
    pub fn without_code(mut self) -> Self {
        for encoded in self.macros.values_mut() {
            if MacroDefinition::decode(encoded).and_then(|it| it.parse()).is_ok_and(|it| it.python.is_some()) {
                encoded.clear();
            }
        }
        self
    }
}

/// Whether `RETURNS` or `LANGUAGE` stands between the parameters of a CREATE statement and its `AS`.
pub(super) fn is_declared<'a>(tokens: impl Iterator<Item = &'a Token>) -> bool {
    let mut depth = 0_isize;
    let outside = tokens.skip_while(|token| **token != Token::LParen).filter(|token| {
        depth += isize::from(**token == Token::LParen) - isize::from(**token == Token::RParen);
        depth == 0
    });
    outside.take_while(|it| !is_word(it, "AS")).any(|it| is_word(it, "RETURNS") || is_word(it, "LANGUAGE"))
}

/// Parses all that follows the name and its opening parenthesis.
pub(super) fn parse(parser: &mut Parser) -> Result<(MacroParameters, Query, PythonFunction), DataFusionError> {
    let parameter = |parser: &mut Parser| {
        let (name, data_type) = (parser.parse_identifier()?.value, parser.parse_data_type()?);
        let has_default = take_words(parser, "DEFAULT") || parser.consume_token(&Token::Assignment);
        Ok((name, data_type, has_default.then(|| parser.parse_expr()).transpose()?))
    };
    let typed = parser.parse_comma_separated0(parameter, Token::RParen)?;
    parser.expect_token(&Token::RParen)?;
    if !take_words(parser, "RETURNS") {
        return Ok(parser.expected("RETURNS", parser.peek_token())?);
    }
    if take_words(parser, "TABLE") || take_words(parser, "SETOF") {
        return Err(ParserError::ParserError("a function gives one value; return a list, and unnest it".into()).into());
    }
    let returns = parser.parse_data_type()?;
    let mut function = clauses(parser)?;
    let mut body = tree::call(&PythonFunction::marker(0), [cast(Expr::value(Value::Null), returns.clone())]);
    let (mut parameters, mut shown) = (Vec::new(), Vec::new());
    for (name, data_type, default) in typed {
        shown.push(format!("{name} {data_type}{}", if default.is_some() { " DEFAULT …" } else { "" }));
        if let Expr::Function(call) = &mut body {
            tree::push_argument(call, cast(Expr::Identifier(tree::quoted(name.clone())), data_type));
        }
        parameters.push((name.to_lowercase(), default));
        function.parameters.push(name);
    }
    function.signature = format!("({}) RETURNS {returns}", shown.join(", "));
    Ok((parameters, tree::query_of(tree::select(vec![tree::named(body, "__value")], None)), function))
}

fn clauses(parser: &mut Parser) -> Result<PythonFunction, DataFusionError> {
    let (mut function, mut seen) = (PythonFunction::default(), BTreeSet::new());
    while !matches!(parser.peek_token_ref().token, Token::EOF | Token::SemiColon) {
        let mut take = |clauses: &[&'static str]| clauses.iter().copied().find(|words| take_words(parser, words));
        let clause = if let Some(words) = take(&["STRICT", "RETURNS NULL ON NULL INPUT", "CALLED ON NULL INPUT"]) {
            function.is_strict = !words.starts_with("CALLED");
            "the rule for NULL"
        } else if take(&["IMMUTABLE", "STABLE", "DETERMINISTIC"]).is_some() {
            "the volatility"
        } else if let Some(words) = take(&["VOLATILE", "NOT DETERMINISTIC"]) {
            let why = "equal calls in a row share their value, and a task may run twice";
            return Err(external(Error::not_supported(format!("{words} is not supported: {why}"), "")));
        } else if let Some(clause) = take(&SETTINGS) {
            function.set(clause, value(parser, clause)?).map_err(external)?;
            clause
        } else {
            return Ok(parser.expected(&format!("{} or STRICT", SETTINGS.join(", ")), parser.peek_token())?);
        };
        if !seen.insert(clause) {
            return Err(ParserError::ParserError(format!("{clause} is given twice")).into());
        }
    }
    match ["LANGUAGE", "AS"].into_iter().find(|clause| !seen.contains(clause)) {
        Some(missing) => Ok(parser.expected(missing, parser.peek_token())?),
        None => Ok(function),
    }
}

fn value(parser: &mut Parser, clause: &str) -> Result<String, ParserError> {
    let _ = parser.consume_token(&Token::Eq);
    let next = parser.next_token();
    match &next.token {
        Token::DollarQuotedString(text) => Ok(text.value.clone()),
        Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) => Ok(text.clone()),
        Token::Number(number, _) if clause != "AS" => Ok(number.clone()),
        Token::Word(word) if clause != "AS" => Ok(word.value.clone()),
        // Snowflake lists requirements here. The caller's error tells how to pin them.
        Token::LParen if clause == "PACKAGES" => Ok(String::new()),
        _ => parser.expected(&format!("a quoted text after {clause}"), next.clone()),
    }
}

/// Adds a function to those that a statement calls, and puts its number into the body of a call.
pub(super) fn mark_call(body: &mut Query, function: &PythonFunction, called: &mut Vec<PythonFunction>) -> Result<()> {
    let number = called.iter().position(|known| known == function).unwrap_or(called.len());
    if number == called.len() {
        called.push(function.clone());
    }
    let Expr::Function(call) = value_of(body)? else { return Err(Error::bug("a function has no call")) };
    call.name = vec![Ident::new(PythonFunction::marker(number))].into();
    Ok(())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use crate::MacroDefinition;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn clauses_stand_in_any_order_once_each_and_the_source_stays_text(
            source in "[a;'\"\\\\ \n#?()-]{0,12}",
            chosen in prop::collection::vec(0..3_usize, 0..5),
        ) {
            let clauses = [format!("AS $${source}$$"), "LANGUAGE python".to_owned(), "STRICT".to_owned()];
            let given: Vec<_> = chosen.iter().map(|at| clauses[*at].as_str()).collect();
            let statement = format!("CREATE FUNCTION s.f(x INT) RETURNS INT {}", given.join(" "));
            let parsed = MacroDefinition { statement, settings: Default::default(), creation_id: None }.parse();
            let count = |clause: usize| chosen.iter().filter(|at| **at == clause).count();
            let expected = (count(0) == 1 && count(1) == 1 && count(2) < 2).then_some((source, count(2) == 1));
            prop_assert_eq!(parsed.ok().and_then(|it| it.python).map(|it| (it.source, it.is_strict)), expected);
        }
    }
}

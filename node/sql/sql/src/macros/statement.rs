//! Parses `CREATE MACRO` and `DROP MACRO`. Both may say `FUNCTION`.

use std::fmt;

use datafusion::common::DataFusionError;
use datafusion::sql::sqlparser::ast::{Expr, ObjectName, Query};
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};

use super::python::{self, MacroParameters, PythonFunction};
use crate::dialect::ShoalDialect;
use crate::parameters::Parameters;
use crate::session::{SessionSettings, TEMPORARY_SCHEMA};
use crate::shorthand::parse_with_shorthand;
use crate::statement::{check_length, tokenize};
use crate::table_name::{TableName, is_bare, normalized_path, quoted_name};
use crate::table_statement::IfExists;
use crate::words::{is_word, leading_words, take_words};
use crate::{limits, tree};

const USAGE: &str = "for example: CREATE MACRO shop.gross(net, tax := 0.19) AS net * (1 + tax); \
                     CREATE MACRO shop.since(day) AS TABLE SELECT …; DROP MACRO shop.gross";

const PARAMETERS_MAX: usize = 256;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct MacroName {
    /// A temporary macro has none.
    pub schema: Option<String>,
    pub name: String,
}

pub enum MacroStatement {
    Create(Box<CreateMacro>),
    /// It drops the first of the macros that exists.
    Drop {
        names: Vec<MacroName>,
        if_exists: bool,
        says_function: bool,
    },
}

pub struct CreateMacro {
    pub name: MacroName,
    pub if_exists: IfExists,
    pub is_table: bool,
    pub python: Option<PythonFunction>,
    /// Each in lowercase, with its default.
    pub(super) parameters: MacroParameters,
    /// A value is the one column of a query.
    pub(super) body: Query,
}

/// What is kept of a macro, as JSON. Later releases may add keys.
#[derive(Debug, Serialize, Deserialize)]
pub struct MacroDefinition {
    /// The CREATE statement as its author wrote it.
    pub statement: String,
    pub settings: SessionSettings,
    /// Identifies the execution of the CREATE statement of a Python function. Two creations share no process.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub creation_id: Option<String>,
}

impl MacroName {
    /// Its key among the views of a statement.
    pub fn key(&self) -> Vec<String> {
        vec!["macro".into(), self.schema.clone().unwrap_or_default(), self.name.clone(), "()".into()]
    }
}

impl fmt::Display for MacroName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.schema.iter().try_for_each(|schema| write!(f, "{}.", quoted_name(schema)))?;
        f.write_str(&quoted_name(&self.name))
    }
}

impl MacroDefinition {
    pub fn encode(&self) -> Result<String> {
        serde_json::to_string(self).map_err(|error| Error::bug(format!("writing a macro: {error}")))
    }

    pub fn decode(encoded: &str) -> Result<Self> {
        serde_json::from_str(encoded).map_err(|_| damaged())
    }

    /// Removes the creation id from an encoded definition, so that equal statements compare equal.
    pub fn without_creation_id(encoded: &str) -> String {
        let decoded = Self::decode(encoded).ok().filter(|it| it.creation_id.is_some());
        let stripped = decoded.and_then(|it| Self { creation_id: None, ..it }.encode().ok());
        stripped.unwrap_or_else(|| encoded.to_owned())
    }

    pub fn parse(&self) -> Result<Box<CreateMacro>> {
        match parse_macro_statement(&self.statement, &Parameters::without_values(Some(self.settings.clone())))? {
            Some(MacroStatement::Create(mut create)) => {
                if let Some(function) = &mut create.python {
                    function.creation_id.clone_from(&self.creation_id);
                }
                Ok(create)
            }
            _ => Err(damaged()),
        }
    }
}

impl CreateMacro {
    /// What messages call it.
    pub fn noun(&self) -> &'static str {
        if self.python.is_some() { "function" } else { "macro" }
    }

    /// Shows how it is called.
    pub fn usage(&self) -> String {
        if let Some(function) = &self.python {
            return format!("{}{}", self.name, function.signature);
        }
        let shown = |(name, default): &(String, Option<Expr>)| match default {
            Some(default) => format!("{name} := {default}"),
            None => name.clone(),
        };
        format!("{}({})", self.name, self.parameters.iter().map(shown).collect::<Vec<_>>().join(", "))
    }
}

/// Parses a statement about a macro; returns `None` for any other.
pub fn parse_macro_statement(sql: &str, parameters: &Parameters) -> Result<Option<MacroStatement>> {
    let words = leading_words(sql, 5);
    let mut words = words.iter().map(|(word, _)| word.as_str());
    let usage = match (words.next(), words.find(|word| !["OR", "REPLACE", "TEMP", "TEMPORARY"].contains(word))) {
        (Some("CREATE" | "DROP"), Some("MACRO")) => USAGE,
        (Some("CREATE" | "DROP"), Some("FUNCTION")) => python::USAGE,
        _ => return Ok(None),
    };
    check_length(sql)?;
    if parameters.has_values() {
        return Err(Error::invalid("a macro cannot have placeholders", "write the values into it, or pass arguments"));
    }
    let search_path = parameters.settings().map_or(&[][..], |it| &it.search_path);
    let parse = |sql: &str| {
        let parser = Parser::new(&ShoalDialect).with_recursion_limit(limits::PARSER_DEPTH_MAX);
        let tokens = tokenize(sql, parameters)?;
        let is_python = python::is_declared(tokens.iter().map(|it| &it.token));
        let parser = &mut parser.with_tokens_with_locations(tokens);
        let statement = if take_words(parser, "DROP") {
            drop(parser, search_path)?
        } else {
            create(parser, search_path, is_python)?
        };
        while parser.consume_token(&Token::SemiColon) {}
        parser.expect_token(&Token::EOF)?;
        Ok(statement)
    };
    let malformed = |(error, _)| shoal_arrow::error::planning_error(error).with_hint(usage);
    limits::with_stack_for(sql, || parse_with_shorthand(sql, parse).map_err(malformed)?.map(Some))
}

fn drop(parser: &mut Parser, search_path: &[String]) -> Result<Result<MacroStatement>, ParserError> {
    let says_function = is_word(&parser.next_token().token, "FUNCTION");
    take_words(parser, "TABLE");
    let if_exists = take_words(parser, "IF EXISTS");
    let name = parser.parse_object_name(false)?;
    // A name has one function, so its types choose nothing.
    if says_function && parser.consume_token(&Token::LParen) {
        parser.parse_comma_separated0(Parser::parse_data_type, Token::RParen)?;
        parser.expect_token(&Token::RParen)?;
    }
    let names = [None].into_iter().chain(search_path.iter().map(Some)).map(|schema| checked_name(&name, schema));
    Ok(names.collect::<Result<_>>().map(|names| MacroStatement::Drop { names, if_exists, says_function }))
}

fn create(
    parser: &mut Parser,
    search_path: &[String],
    is_python: bool,
) -> Result<Result<MacroStatement>, DataFusionError> {
    parser.advance_token();
    let replaces = take_words(parser, "OR REPLACE");
    let is_temporary = take_words(parser, "TEMP") || take_words(parser, "TEMPORARY");
    parser.advance_token();
    let if_exists = match replaces {
        true => IfExists::Replace,
        false if take_words(parser, "IF NOT EXISTS") => IfExists::Keep,
        false => IfExists::Fail,
    };
    let name = parser.parse_object_name(false)?;
    parser.expect_token(&Token::LParen)?;
    let (mut parameters, body, is_table, mut python) = match is_python {
        true => python::parse(parser).map(|(parameters, body, function)| (parameters, body, false, Some(function)))?,
        false => sql_macro(parser).map(|(parameters, body, is_table)| (parameters, body, is_table, None))?,
    };
    Ok(checked_name(&name, search_path.first().filter(|_| !is_temporary)).and_then(|name| {
        if is_temporary && name.schema.is_some() {
            return Err(Error::invalid(
                format!("{name} is the name of a stored macro"),
                "leave out TEMP or the schema",
            ));
        }
        let is_repeated = |at: usize| parameters[..at].iter().any(|(name, _)| *name == parameters[at].0);
        if parameters.len() > PARAMETERS_MAX || (0..parameters.len()).any(is_repeated) {
            let what = format!("a macro has at most {PARAMETERS_MAX} parameters, each with a name of its own");
            return Err(Error::invalid(what, USAGE));
        }
        parameters.iter_mut().try_for_each(|(_, default)| limits::check(default))?;
        if let Some(function) = &mut python {
            function.name = name.to_string();
            function.check()?;
        }
        Ok(MacroStatement::Create(Box::new(CreateMacro {
            name,
            if_exists,
            is_table,
            python,
            parameters,
            body: limits::checked(body)?,
        })))
    }))
}

/// Parses the parameters and the body of a macro. The flag tells whether it gives a table.
fn sql_macro(parser: &mut Parser) -> Result<(MacroParameters, Query, bool), ParserError> {
    let parameter = |parser: &mut Parser| {
        let name = parser.parse_identifier()?.value.to_lowercase();
        let has_default = parser.consume_token(&Token::Assignment) || parser.consume_token(&Token::RArrow);
        Ok((name, has_default.then(|| parser.parse_expr()).transpose()?))
    };
    let parameters = parser.parse_comma_separated0(parameter, Token::RParen)?;
    parser.expect_token(&Token::RParen)?;
    if !take_words(parser, "AS") {
        return parser.expected("AS", parser.peek_token());
    }
    let is_table = take_words(parser, "TABLE");
    let body = match is_table {
        true => *parser.parse_query()?,
        false => tree::query_of(tree::select(vec![tree::named(parser.parse_expr()?, "__value")], None)),
    };
    Ok((parameters, body, is_table))
}

/// `schema` is that of a bare name.
fn checked_name(name: &ObjectName, schema: Option<&String>) -> Result<MacroName> {
    let whole = crate::session::in_schema(name, schema.map(String::as_str));
    if !is_bare(&whole) {
        TableName::of(&whole)?;
    }
    let mut path = normalized_path(&whole);
    Ok(MacroName { name: path.pop().unwrap_or_default(), schema: path.pop().filter(|it| it != TEMPORARY_SCHEMA) })
}

fn damaged() -> Error {
    Error::invalid("the definition of a macro is damaged", "say CREATE OR REPLACE MACRO")
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn creations_of_a_function_differ_only_in_their_ids() {
        let created = |id: Option<&str>| MacroDefinition {
            statement: "CREATE FUNCTION s.f() RETURNS INT LANGUAGE python AS 'return 1'".into(),
            settings: Default::default(),
            creation_id: id.map(str::to_owned),
        };
        let [without_id, first, second] = [None, Some("1"), Some("2")].map(|id| created(id).encode().unwrap());
        let function = |encoded: &str| MacroDefinition::decode(encoded).unwrap().parse().unwrap().python;
        assert_ne!(function(&first), function(&second));
        assert!(!without_id.contains("creation_id"));
        for encoded in [&without_id, &first, &second] {
            assert_eq!(MacroDefinition::without_creation_id(encoded), without_id);
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn a_definition_keeps_its_parameters_and_no_word_is_ignored(
            given in prop::collection::vec("[a-d]( := [0-9]| := '[a ,)]{0,3}')?", 0..4),
        ) {
            let usage = format!("s.m({})", given.join(", "));
            let parse = |end: &str| {
                let statement = format!("create macro {usage} as {end}");
                MacroDefinition { statement, settings: Default::default(), creation_id: None }.parse()
            };
            let names: std::collections::BTreeSet<_> = given.iter().map(|it| &it[..1]).collect();
            prop_assert_eq!(parse("1;").ok().map(|it| it.usage()), (names.len() == given.len()).then(|| usage.clone()));
            prop_assert!(parse("1 2").is_err());
        }
    }
}

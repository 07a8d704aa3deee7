//! Parses and runs `SET`, `RESET`, `USE` and `DISCARD`.

use datafusion::common::DataFusionError;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::Token;
use shoal_types::{Error, ErrorCode, Result};

use super::control::modes;
use super::known_settings::{DEFAULT_ISOLATION, DEFAULT_READ_ONLY, ISOLATION, READ_ONLY};
use super::setting_values::canonical;
use super::zone_names::minutes;
use super::{Session, SessionSettings, Setting, SqlDialect, TransactionModes};
use crate::dialect::ShoalDialect;
use crate::limits::PARSER_DEPTH_MAX;
use crate::parameters::Parameters;
use crate::statement::{check_length, tokenize};
use crate::table_name::{CATALOG, normalized_path, quoted_name};
use crate::words::{leading_words, take_words};

const USAGE: &str = "there are SET [LOCAL] name = 'value', RESET name, SHOW name, USE schema and SET VARIABLE x = 1";

/// A statement that changes the settings of its session.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum SettingStatement {
    Set(Vec<SettingChange>),
    Use(String),
    ResetAll,
    DiscardAll,
    /// Its value is the answer of the statement as a query.
    SetVariable(String),
    ResetVariable(String),
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SettingChange {
    pub(super) name: String,
    /// `None` resets it.
    pub(super) value: Option<String>,
    /// Whether it ends with the transaction.
    pub(super) is_local: bool,
}

/// Returns the command tag of a statement that only changes settings or variables, by its first words.
pub fn setting_statement_tag(sql: &str) -> Option<&'static str> {
    let words = leading_words(sql, 2);
    match words.iter().map(|(word, _)| word.as_str()).collect::<Vec<_>>()[..] {
        ["SET", "TRANSACTION"] | ["DISCARD", "TEMP" | "TEMPORARY"] => None,
        ["SET" | "USE", ..] => Some("SET"),
        ["RESET", ..] => Some("RESET"),
        ["DISCARD", "PLANS"] => Some("DISCARD PLANS"),
        ["DISCARD", "SEQUENCES"] => Some("DISCARD SEQUENCES"),
        ["DISCARD", ..] => Some("DISCARD ALL"),
        _ => None,
    }
}

/// Parses a statement that has a [`setting_statement_tag`].
pub fn parse_setting_statement(sql: &str, parameters: &Parameters) -> Result<SettingStatement> {
    let parser = &mut parser_of(sql, parameters)?;
    let statement = if take_words(parser, "SET VARIABLE") {
        return Ok(SettingStatement::SetVariable(variable_name(parser)?));
    } else if take_words(parser, "RESET VARIABLE") {
        SettingStatement::ResetVariable(variable_name(parser)?)
    } else if take_words(parser, "RESET ALL") {
        SettingStatement::ResetAll
    } else if take_words(parser, "DISCARD ALL") {
        SettingStatement::DiscardAll
    } else if take_words(parser, "DISCARD PLANS") || take_words(parser, "DISCARD SEQUENCES") {
        SettingStatement::Set(Vec::new())
    } else if take_words(parser, "USE") {
        match &normalized_path(&parser.parse_object_name(false).map_err(malformed)?)[..] {
            [schema] => SettingStatement::Use(schema.clone()),
            [catalog, schema] if catalog == CATALOG => SettingStatement::Use(schema.clone()),
            _ => return Err(Error::invalid("USE takes the name of a schema", "for example: USE shop")),
        }
    } else if take_words(parser, "SET SESSION CHARACTERISTICS AS TRANSACTION") {
        let TransactionModes { is_read_only, reads_committed } = modes(parser)?;
        let values = [(DEFAULT_READ_ONLY, is_read_only.map(flag)), (DEFAULT_ISOLATION, reads_committed.map(level))];
        let change = |(name, value): (&str, Option<&str>)| {
            Some(SettingChange { name: name.into(), value: Some(value?.into()), is_local: false })
        };
        SettingStatement::Set(values.into_iter().filter_map(change).collect())
    } else if take_words(parser, "RESET") {
        SettingStatement::Set(vec![SettingChange { name: setting_name(parser)?, value: None, is_local: false }])
    } else if take_words(parser, "SET") {
        SettingStatement::Set(vec![assignment(parser, parameters.settings().map(|it| it.dialect).unwrap_or_default())?])
    } else {
        return Err(Error::invalid("DISCARD wants ALL or TEMP", "DISCARD ALL makes the session as new"));
    };
    expect_end(parser).map(|()| statement)
}

impl Session {
    /// Runs a statement, unless it has a value to compute.
    pub fn change_settings(&mut self, statement: &SettingStatement) -> Result<()> {
        match statement {
            SettingStatement::Set(changes) => changes.iter().try_for_each(|change| self.change_setting(change)),
            SettingStatement::Use(schema) => self.change_lasting(|it| it.set("search_path", &quoted_name(schema))),
            SettingStatement::ResetAll => self.change_lasting(SessionSettings::reset_all),
            SettingStatement::DiscardAll if self.transaction.is_some() => {
                Err(Error::invalid("DISCARD ALL cannot run inside a transaction", "run it after COMMIT")
                    .with_code(ErrorCode::ActiveTransaction))
            }
            SettingStatement::DiscardAll => {
                self.temporary.clear();
                self.settings.variables.clear();
                self.settings.macros.clear();
                self.settings.reset_all()
            }
            SettingStatement::SetVariable(_) => Err(Error::bug("a variable is set without its value")),
            SettingStatement::ResetVariable(name) => self.change_lasting(|settings| {
                settings.variables.remove(name);
                Ok(())
            }),
        }
    }

    /// Returns the settings with the modes of the open transaction.
    pub fn current_settings(&self) -> SessionSettings {
        let mut settings = self.settings.clone();
        let modes = self.transaction.iter();
        for (name, value) in
            modes.flat_map(|it| [(ISOLATION, level(it.reads_committed)), (READ_ONLY, flag(it.is_read_only))])
        {
            if settings.get(name).is_ok_and(|default| default != value) {
                settings.of_client.insert(name.into(), value.into());
            }
        }
        settings
    }

    /// Changes the settings, also for the time after the transaction's commit.
    pub fn change_lasting(&mut self, change: impl Fn(&mut SessionSettings) -> Result<()>) -> Result<()> {
        change(&mut self.settings)?;
        self.transaction.iter_mut().flat_map(|it| &mut it.lasting_settings).try_for_each(change)
    }

    fn change_setting(&mut self, change: &SettingChange) -> Result<()> {
        let mode = Setting::find(&change.name).filter(|it| [ISOLATION, READ_ONLY].contains(&it.name));
        match (&mut self.transaction, mode.zip(change.value.as_ref())) {
            (Some(transaction), Some((mode, value))) => {
                let differs = Some(canonical(mode, value)? != mode.default);
                let (is_read_only, reads_committed) =
                    if mode.name == READ_ONLY { (differs, None) } else { (None, differs) };
                transaction.set_modes(TransactionModes { is_read_only, reads_committed })
            }
            _ if !change.is_local => self.change_lasting(|settings| change.apply(settings)),
            (Some(transaction), _) => {
                transaction.lasting_settings.get_or_insert_with(|| self.settings.clone());
                change.apply(&mut self.settings)
            }
            // In PostgreSQL the statement is its own transaction.
            (None, _) if self.settings.dialect == SqlDialect::Postgres => change.apply(&mut self.settings.clone()),
            (None, _) => Err(Error::invalid("SET LOCAL lasts for a transaction, and none is open", "leave out LOCAL")),
        }
    }
}

impl SettingChange {
    pub(super) fn apply(&self, settings: &mut SessionSettings) -> Result<()> {
        match &self.value {
            Some(value) => settings.set(&self.name, value),
            None => settings.reset(&self.name),
        }
    }
}

/// Parses what follows SET.
fn assignment(parser: &mut Parser, dialect: SqlDialect) -> Result<SettingChange> {
    if take_words(parser, "GLOBAL") {
        return Err(Error::not_supported(
            "SET GLOBAL is not supported",
            "leave out GLOBAL: a setting lasts for its session",
        ));
    }
    let is_local = take_words(parser, "LOCAL");
    let name = setting_name(parser)?;
    let _ = parser.consume_token(&Token::Eq) || take_words(parser, "TO");
    if take_words(parser, "DEFAULT") || name == "timezone" && take_words(parser, "LOCAL") {
        return Ok(SettingChange { name, value: None, is_local });
    }
    if name == "timezone" && take_words(parser, "INTERVAL") {
        let offset = parser.parse_literal_string().map_err(malformed)?;
        let _ = take_words(parser, "HOUR TO MINUTE") || take_words(parser, "HOUR");
        let value = Some(minutes(&offset).map_or(offset, |east| (east / 60.0).to_string()));
        return Ok(SettingChange { name, value, is_local });
    }
    let is_path = ["search_path", "schema"].contains(&name.as_str());
    let values = parser.parse_comma_separated(|parser| {
        // A number that was a parameter has parentheses.
        let is_nested = parser.consume_token(&Token::LParen);
        let sign = if !parser.consume_token(&Token::Plus) && parser.consume_token(&Token::Minus) { "-" } else { "" };
        let token = parser.next_token();
        let value = match &token.token {
            Token::Word(word) if word.quote_style.is_none() => word.value.to_ascii_lowercase(),
            Token::Word(word) if is_path => quoted_name(&word.value),
            Token::Word(word) => word.value.clone(),
            Token::SingleQuotedString(text) if is_path && dialect == SqlDialect::Postgres => quoted_name(text),
            Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) | Token::Number(text, _) => {
                text.clone()
            }
            _ => return parser.expected("a value", token),
        };
        if is_nested {
            parser.expect_token(&Token::RParen)?;
        }
        Ok(format!("{sign}{value}"))
    });
    Ok(SettingChange { name, value: Some(values.map_err(malformed)?.join(", ")), is_local })
}

pub(super) fn setting_name(parser: &mut Parser) -> Result<String> {
    if parser.peek_nth_token_ref(1).token != Token::Period {
        take_words(parser, "SESSION");
    }
    let phrases = [
        ("TIME ZONE", "timezone"),
        ("NAMES", "client_encoding"),
        ("AUTHORIZATION", "role"),
        ("TRANSACTION ISOLATION LEVEL", ISOLATION),
    ];
    match phrases.iter().find(|(words, _)| take_words(parser, words)) {
        Some((_, name)) => Ok((*name).to_owned()),
        None => Ok(normalized_path(&parser.parse_object_name(false).map_err(malformed)?).join(".").to_lowercase()),
    }
}

pub(super) fn variable_name(parser: &mut Parser) -> Result<String> {
    Ok(parser.parse_identifier().map_err(malformed)?.value.to_lowercase())
}

pub(super) fn parser_of(sql: &str, parameters: &Parameters) -> Result<Parser<'static>> {
    check_length(sql)?;
    Ok(Parser::new(&ShoalDialect)
        .with_recursion_limit(PARSER_DEPTH_MAX)
        .with_tokens_with_locations(tokenize(sql, parameters).map_err(malformed)?))
}

pub(super) fn expect_end(parser: &mut Parser) -> Result<()> {
    while parser.consume_token(&Token::SemiColon) {}
    parser.expect_token(&Token::EOF).map(drop).map_err(malformed)
}

pub(super) fn malformed(error: impl Into<DataFusionError>) -> Error {
    shoal_arrow::error::planning_error(error.into()).with_hint(USAGE)
}

fn flag(is_on: bool) -> &'static str {
    if is_on { "on" } else { "off" }
}

fn level(reads_committed: bool) -> &'static str {
    if reads_committed { "read committed" } else { "repeatable read" }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;
    use crate::quoted_text;

    fn run(session: &mut Session, sql: &str) -> Result<()> {
        let parameters = Parameters::without_values(Some(session.settings.clone()));
        session.change_settings(&parse_setting_statement(sql, &parameters)?)
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn what_is_shown_can_be_set_again_and_reset_goes_back_to_the_start(
            name in prop::sample::select(&["TimeZone", "search_path", "lock_timeout", "app.x"][..]),
            value in "[-+]?[0-9]{1,2}(:30|s|min)?|[aB\",' é]{0,6}|europe/berlin|GMT-0[0-9]:00",
            dialect in prop::sample::select(&[SqlDialect::Shoal, SqlDialect::Postgres][..]),
        ) {
            let mut start = Session::with_settings(SessionSettings { dialect, ..Default::default() });
            start.settings.set_initial("search_path", "shop").unwrap();
            let (mut session, mut again) = (start.clone(), start.settings.clone());
            let sql = format!("SET {name} TO {}", quoted_text(&value));
            if run(&mut session, &sql).is_ok() {
                again.set(name, &session.settings.get(name).unwrap()).unwrap();
            }
            prop_assert_eq!(&again, &session.settings);
            prop_assert!(run(&mut session, &(sql + " more")).is_err());
            run(&mut session, "RESET ALL").unwrap();
            prop_assert_eq!(session, start);
        }
    }
}

//! Turns `SHOW name`, `SHOW ALL` and `SHOW FUNCTIONS` into queries.

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, Query, Select};
use datafusion::sql::sqlparser::parser::Parser;
use shoal_types::{Error, ErrorCode, Result};

use super::Setting;
use super::setting_statement::{expect_end, malformed, parser_of, setting_name};
use crate::parameters::Parameters;
use crate::table_name::INFORMATION_SCHEMA;
use crate::table_statement::table;
use crate::tree;
use crate::words::take_words;

pub(crate) fn show_query(sql: &str, parameters: &Parameters) -> Result<Statement> {
    let (parser, settings) = (&mut parser_of(sql, parameters)?, parameters.settings().cloned().unwrap_or_default());
    parser.advance_token();
    let name = setting_name(parser)?;
    let query = if name == "functions" {
        functions(parser)?
    } else if name == "all" {
        let row = |it: &Setting| Ok([it.name, &settings.get(it.name)?, it.description].map(tree::text).to_vec());
        let rows = tree::values(Setting::all().iter().map(row).collect::<Result<_>>()?);
        let column = |(at, name)| tree::named(ast::Expr::Identifier(tree::quoted(format!("column{at}"))), name);
        let columns = (1..).zip(["name", "setting", "description"]).map(column).collect();
        tree::select(columns, Some(tree::derived(tree::query(rows), None)))
    } else {
        let value = settings.get(&name).map_err(|_| {
            let hint = "there are SHOW TABLES, DESCRIBE and SUMMARIZE, SHOW FUNCTIONS, and SHOW ALL for the settings";
            Error::invalid(format!("SHOW {} is not there", name.to_uppercase()), hint)
                .with_code(ErrorCode::UndefinedSetting)
        })?;
        tree::select(
            vec![tree::named(tree::text(value), Setting::find(&name).map_or(name.as_str(), |it| it.name))],
            None,
        )
    };
    expect_end(parser).map(|()| statement_of(tree::query_of(query)))
}

/// Parses what follows SHOW FUNCTIONS.
fn functions(parser: &mut Parser) -> Result<Select> {
    let name = vec![tree::quoted(INFORMATION_SCHEMA), tree::quoted("functions")];
    let mut select = tree::select(vec![tree::wildcard([])], Some(table(name.into(), None, None)));
    if take_words(parser, "LIKE") || take_words(parser, "ILIKE") {
        let pattern = Box::new(tree::text(parser.parse_literal_string().map_err(malformed)?));
        let expr = Box::new(ast::Expr::Identifier(tree::quoted("name")));
        select.selection = Some(ast::Expr::ILike { negated: false, any: false, expr, pattern, escape_char: None });
    }
    Ok(select)
}

pub(crate) fn statement_of(query: Query) -> Statement {
    Statement::Statement(Box::new(ast::Statement::Query(Box::new(query))))
}

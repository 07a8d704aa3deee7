//! Turns `SHOW name` and `SHOW ALL` into queries of constants.

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, Query};
use shoal_types::{Error, Result};

use super::Setting;
use super::setting_statement::{expect_end, parser_of, setting_name};
use crate::parameters::Parameters;
use crate::tree;

pub(crate) fn show_query(sql: &str, parameters: &Parameters) -> Result<Statement> {
    let (parser, settings) = (&mut parser_of(sql, parameters)?, parameters.settings().cloned().unwrap_or_default());
    parser.advance_token();
    let name = setting_name(parser)?;
    let query = if name == "all" {
        let row = |it: &Setting| Ok([it.name, &settings.get(it.name)?, it.description].map(tree::text).to_vec());
        let rows = tree::values(Setting::all().iter().map(row).collect::<Result<_>>()?);
        let column = |(at, name)| tree::named(ast::Expr::Identifier(tree::quoted(format!("column{at}"))), name);
        let columns = (1..).zip(["name", "setting", "description"]).map(column).collect();
        tree::select(columns, Some(tree::derived(tree::query(rows), None)))
    } else {
        let value = settings.get(&name).map_err(|_| {
            let hint = "there are SHOW TABLES, DESCRIBE and SUMMARIZE, SHOW FUNCTIONS, and SHOW ALL for the settings";
            Error::invalid(format!("SHOW {} is not there", name.to_uppercase()), hint)
        })?;
        tree::select(
            vec![tree::named(tree::text(value), Setting::find(&name).map_or(name.as_str(), |it| it.name))],
            None,
        )
    };
    expect_end(parser).map(|()| statement_of(tree::query_of(query)))
}

pub(crate) fn statement_of(query: Query) -> Statement {
    Statement::Statement(Box::new(ast::Statement::Query(Box::new(query))))
}

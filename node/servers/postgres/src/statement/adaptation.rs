//! Rewrites the statements of PostgreSQL that the engine has in another form, or without one of their clauses.

use std::ops::Range;

use shoal_sql::CATALOG;

use super::returning::Returning;
use super::{Command, Sql};
use crate::error::Result;
use crate::lexer::Lexer;

/// What the connection does beside running the rewritten statement.
#[derive(Debug, Default)]
pub(crate) struct Adaptation {
    pub warning: Option<&'static str>,
    /// Whether it creates a temporary table with `ON COMMIT DROP`.
    pub drops_at_commit: bool,
    pub returning: Option<Returning>,
}

pub(crate) fn adapt(sql: Sql) -> Result<(Sql, Adaptation)> {
    let (mut adaptation, mut lexer) = (Adaptation::default(), Lexer::new(&sql.text));
    let text = match lexer.eat_any(&[
        "CREATE DATABASE",
        "DROP DATABASE",
        "CREATE",
        "SELECT",
        "WITH",
        "INSERT",
        "UPDATE",
        "DELETE",
    ]) {
        Some(verb @ ("CREATE DATABASE" | "DROP DATABASE")) => database_as_schema(verb, lexer, &mut adaptation),
        Some("CREATE") => created_table(&sql.text, lexer, &mut adaptation),
        Some(_) if Command::of(&sql.text).is_none() => select_into(&sql.text),
        Some(_) => Returning::of(&sql)?.map(|(end, returning)| {
            adaptation.returning = Some(returning);
            sql.text[..end].to_owned()
        }),
        None => None,
    };
    Ok(match text {
        Some(text) if adaptation.returning.is_some() => (Sql { text, ..sql }, adaptation),
        Some(text) => (Sql::own(text), adaptation),
        None => (sql, adaptation),
    })
}

fn database_as_schema(verb: &str, mut lexer: Lexer, adaptation: &mut Adaptation) -> Option<String> {
    let if_exists = lexer.eat_any(&["IF EXISTS"]).unwrap_or_default();
    let name = lexer.next().filter(|name| !matches!(name.value().as_deref(), Some(CATALOG | "public")))?.text;
    // These ask for what is so anyway.
    const IDLE: [&str; 11] =
        ["WITH", "=", "(", ")", "FORCE", "ENCODING", "'UTF8'", "'UTF-8'", "UTF8", "TEMPLATE", "template0"];
    lexer.all(|option| option.is_any(&IDLE)).then_some(())?;
    adaptation.warning = Some("a database is a schema here; a connection to it has its bare names there");
    Some(match verb {
        "CREATE DATABASE" => format!("CREATE SCHEMA {name}"),
        _ => format!("DROP SCHEMA {if_exists} {name} CASCADE"),
    })
}

/// `SELECT … INTO [TEMP] [TABLE] name FROM …` is `CREATE [TEMP] TABLE name AS SELECT … FROM …`.
fn select_into(sql: &str) -> Option<String> {
    let mut lexer = Lexer::new(sql);
    let into = lexer.find(|token| token.depth == 0 && token.is("INTO"))?;
    if Lexer::new(&sql[..into.start]).last()?.is_any(&["AS", "."]) {
        return None;
    }
    let kind = lexer.eat_any(&["TEMPORARY", "TEMP", "UNLOGGED"]).unwrap_or_default();
    lexer.eat("TABLE");
    let name = qualified_name(&mut lexer)?;
    Some(format!("CREATE {kind} TABLE {} AS {} {}", &sql[name.clone()], &sql[..into.start], &sql[name.end..]))
}

fn created_table(sql: &str, mut lexer: Lexer, adaptation: &mut Adaptation) -> Option<String> {
    lexer.eat_any(&["GLOBAL", "LOCAL", "OR REPLACE"]);
    let is_temporary = lexer.eat_any(&["TEMPORARY", "TEMP", "UNLOGGED"]).is_some_and(|word| word != "UNLOGGED");
    lexer.eat("TABLE").then(|| lexer.eat("IF NOT EXISTS"))?;
    qualified_name(&mut lexer)?;
    let mut edits = Vec::new();
    lexer.parenthesized();
    let start = lexer.offset();
    if is_temporary && lexer.eat("ON COMMIT DROP") {
        adaptation.drops_at_commit = true;
        edits.push((start..lexer.offset(), String::new()));
    }
    if let Some(query) = lexer.find(|token| token.depth == 0 && token.is("AS")) {
        let rest = Vec::from_iter(lexer);
        let ends = |words: &[&str]| {
            let last = rest.get(rest.len().checked_sub(words.len())?..)?;
            last.iter().zip(words).all(|(token, word)| token.is(word)).then(|| last[0].start)
        };
        if let Some(end) = ends(&["WITH", "NO", "DATA"]) {
            edits
                .push((query.end()..sql.len(), format!(" SELECT * FROM ({}) AS rows LIMIT 0", &sql[query.end()..end])));
        }
        edits.extend(ends(&["WITH", "DATA"]).map(|end| (end..sql.len(), String::new())));
    }
    let mut text = (!edits.is_empty()).then(|| sql.to_owned())?;
    edits.into_iter().rev().for_each(|(range, new)| text.replace_range(range, &new));
    Some(text)
}

/// Consumes a name with its schema, and returns where it stands.
pub(super) fn qualified_name(lexer: &mut Lexer) -> Option<Range<usize>> {
    let start = lexer.next()?.start;
    while lexer.eat(".") {
        lexer.next()?;
    }
    Some(start..lexer.offset())
}

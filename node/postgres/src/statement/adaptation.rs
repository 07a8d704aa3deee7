//! Rewrites the statements of PostgreSQL that the engine has in another form, or without one of their clauses.

use std::ops::Range;

use shoal_sql::CATALOG;

use super::returning::Returning;
use super::{Command, Sql};
use crate::error::Result;
use crate::lexer::{Lexer, Token};

const UNENFORCED_KEYS: &str = "keys are neither enforced nor kept: two rows may be equal, and a reference may dangle";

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
    if let Some(list) = lexer.parenthesized()
        && let Some(columns) = without_keys(&sql[list.clone()])
    {
        adaptation.warning = Some(UNENFORCED_KEYS);
        edits.push((list, columns));
    }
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

/// Leaves the keys out of a list of columns, if it has any. The columns of a primary key stay `NOT NULL`.
fn without_keys(list: &str) -> Option<String> {
    let tokens = Vec::from_iter(Lexer::new(list));
    let (mut kept, mut primary, mut has_keys) = (Vec::new(), Vec::new(), false);
    for item in tokens.split(|token| token.depth == 0 && token.is(",")).filter(|item| !item.is_empty()) {
        let rule = if item[0].is("CONSTRAINT") { item.get(2..)? } else { item };
        if let [kind, next, ..] = rule
            && (kind.is_any(&["PRIMARY", "FOREIGN"]) && next.is("KEY")
                || kind.is("UNIQUE") && next.is_any(&["(", "NULLS"]))
        {
            let names = rule.iter().skip(3).take_while(|token| token.depth > 0).filter(|token| !token.is(","));
            primary.extend(names.filter(|_| kind.is("PRIMARY")).filter_map(Token::value));
            has_keys = true;
            continue;
        }
        let whole = &list[item[0].end()..item.last()?.end()];
        let (mut rest, mut text, mut copied) = (Lexer::new(whole), item[0].text.to_owned(), 0);
        while rest.peek().is_some() {
            let start = rest.offset();
            if let Some(is_primary) = skip_column_key(&mut rest) {
                text += &whole[copied..start];
                primary.extend(item[0].value().filter(|_| is_primary));
                (copied, has_keys) = (rest.offset(), true);
            } else if rest.parenthesized().is_none() {
                rest.next();
            }
        }
        kept.push((item[0].value(), text + &whole[copied..]));
    }
    let required = |(name, text): (Option<String>, String)| match name.is_some_and(|name| primary.contains(&name)) {
        true => text + " NOT NULL",
        false => text,
    };
    has_keys.then(|| Vec::from_iter(kept.into_iter().map(required)).join(", "))
}

/// Consumes a key that is declared with its column, and returns whether it is the primary one.
fn skip_column_key(lexer: &mut Lexer) -> Option<bool> {
    const ACTIONS: [&str; 5] = ["NO ACTION", "RESTRICT", "CASCADE", "SET NULL", "SET DEFAULT"];
    const MODES: [&str; 6] =
        ["MATCH FULL", "MATCH SIMPLE", "NOT DEFERRABLE", "DEFERRABLE", "INITIALLY DEFERRED", "INITIALLY IMMEDIATE"];
    let mut ahead = lexer.clone();
    if ahead.eat("CONSTRAINT") {
        ahead.next();
    }
    let kind = ahead.eat_any(&["PRIMARY KEY", "UNIQUE", "REFERENCES"])?;
    if kind == "REFERENCES" {
        qualified_name(&mut ahead)?;
        ahead.parenthesized();
    }
    while ahead
        .eat_any(&MODES)
        .or_else(|| ahead.eat_any(&["ON DELETE", "ON UPDATE"]).and_then(|_| ahead.eat_any(&ACTIONS)))
        .is_some()
    {}
    *lexer = ahead;
    Some(kind == "PRIMARY KEY")
}

/// Consumes a name with its schema, and returns where it stands.
pub(super) fn qualified_name(lexer: &mut Lexer) -> Option<Range<usize>> {
    let start = lexer.next()?.start;
    while lexer.eat(".") {
        lexer.next()?;
    }
    Some(start..lexer.offset())
}

/// Recognises `ALTER TABLE name` with one change that has nothing to do here. Returns the name and a warning.
pub(super) fn idle_alteration(sql: &str) -> Option<(Option<&str>, &'static str)> {
    let mut lexer = Lexer::new(sql);
    lexer.eat_any(&["ALTER TABLE", "ALTER VIEW"])?;
    let may_be_missing = lexer.eat("IF EXISTS");
    lexer.eat("ONLY");
    let name = &sql[qualified_name(&mut lexer)?];
    let warning = if lexer.eat("OWNER TO") {
        "tables have no owner: rights belong to keys"
    } else {
        lexer.eat("ADD").then(|| lexer.eat("CONSTRAINT").then(|| lexer.next()))?;
        lexer.eat_any(&["PRIMARY KEY", "FOREIGN KEY", "UNIQUE ("]).map(|_| UNENFORCED_KEYS)?
    };
    (!lexer.any(|token| token.depth == 0 && token.is(","))).then_some(((!may_be_missing).then_some(name), warning))
}

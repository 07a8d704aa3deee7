//! Finds the parameters of a statement, and the types that its text gives them.

use shoal_sql::postgres::{ColumnType, PgType};

use crate::error::{PgError, Result, state};
use crate::lexer::{Lexer, TokenKind};

/// A message counts its parameters in 16 bits.
const PARAMETERS_MAX: usize = u16::MAX as usize;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Placeholder {
    pub is_used: bool,
    /// The OID of its type; 0 if that must be inferred.
    pub oid: u32,
}

/// Returns `$1`, `$2` and so on. A type that the client has `declared` comes before that of a cast.
pub(crate) fn placeholders(sql: &str, declared: &[u32]) -> Result<Vec<Placeholder>> {
    let of_client = |&oid: &u32| Placeholder { is_used: false, oid: if oid == PgType::UNKNOWN.oid { 0 } else { oid } };
    let mut all: Vec<_> = declared.iter().map(of_client).collect();
    let (mut lexer, mut before) = (Lexer::new(sql), "");
    while let Some(token) = lexer.next() {
        let before = std::mem::replace(&mut before, token.text);
        let TokenKind::Parameter(number) = token.kind else { continue };
        if !(1..=PARAMETERS_MAX).contains(&number) {
            return Err(PgError::new(state::UNKNOWN_PARAMETER, format!("there is no parameter ${number}")));
        }
        all.resize(all.len().max(number), Placeholder::default());
        let (this, mut ahead) = (&mut all[number - 1], lexer.clone());
        this.is_used = true;
        if this.oid != 0 {
            continue;
        }
        if ahead.eat(": :") || before == "(" && ahead.eat("AS") {
            this.oid = named_type(ahead).map_or(0, |named| named.oid());
        } else if ["LIMIT", "OFFSET", "FIRST", "NEXT"].iter().any(|word| word.eq_ignore_ascii_case(before)) {
            this.oid = PgType::INT8.oid;
        }
    }
    Ok(all)
}

fn named_type(mut lexer: Lexer) -> Option<ColumnType> {
    lexer.eat("pg_catalog .");
    let first = lexer.eat_any(&["double precision", "character varying"]).or_else(|| Some(lexer.next()?.text))?;
    let skip_size = |lexer: &mut Lexer| lexer.eat("(") && lexer.take(4).any(|token| token.is(")"));
    skip_size(&mut lexer);
    let zone = lexer.eat_any(&["with time zone", "without time zone"]).unwrap_or_default();
    let named = ColumnType::named(&format!("{first} {zone}"))?;
    Some(ColumnType { is_array: named.is_array || lexer.eat("["), ..named })
}

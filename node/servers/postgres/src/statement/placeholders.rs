//! Finds the parameters of a statement, and the types that its text gives them.

use shoal_sql::postgres::{ColumnType, PgType};

use crate::error::{PgError, Result, state};
use crate::lexer::{Lexer, TokenKind};

/// A message counts its parameters in 16 bits.
const PARAMETERS_MAX: usize = u16::MAX as usize;

#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Placeholder {
    pub is_used: bool,
    /// Whether it is the unit of `date_trunc` or `date_part`, which do not plan with a NULL there.
    pub is_time_unit: bool,
    /// The same for an argument of `generate_series`.
    pub is_in_series: bool,
    /// The OID of its type; 0 if that must be inferred.
    pub oid: u32,
}

/// Returns `$1`, `$2` and so on. A type that the client has `declared` comes before that of a cast.
pub(crate) fn placeholders(sql: &str, declared: &[u32]) -> Result<Vec<Placeholder>> {
    let oids = declared.iter().map(|oid| if *oid == PgType::UNKNOWN.oid { 0 } else { *oid });
    let mut all: Vec<_> = oids.map(|oid| Placeholder { oid, ..Placeholder::default() }).collect();
    let (mut lexer, mut last_two) = (Lexer::new(sql), [""; 2]);
    let (mut series_end, mut series_depth) = (0, usize::MAX);
    while let Some(token) = lexer.next() {
        if token.is("generate_series") {
            series_end = end_of_integers(lexer.clone()).unwrap_or(0);
            series_depth = series_depth.min(token.depth);
        } else if token.depth <= series_depth && token.is(")") {
            series_depth = usize::MAX;
        }
        let [function, before] = last_two;
        last_two = [before, token.text];
        let TokenKind::Parameter(number) = token.kind else { continue };
        if !(1..=PARAMETERS_MAX).contains(&number) {
            return Err(PgError::new(state::UNKNOWN_PARAMETER, format!("there is no parameter ${number}")));
        }
        all.resize(all.len().max(number), Placeholder::default());
        let (this, mut ahead) = (&mut all[number - 1], lexer.clone());
        this.is_used = true;
        this.is_in_series |= token.depth > series_depth;
        this.is_time_unit |=
            before == "(" && ["date_trunc", "date_part"].iter().any(|it| it.eq_ignore_ascii_case(function));
        if this.oid != 0 {
            continue;
        }
        if ahead.eat(": :") || before == "(" && ahead.eat("AS") {
            this.oid = named_type(ahead).map_or(0, |named| named.oid());
        } else if this.is_time_unit {
            this.oid = PgType::TEXT.oid;
        } else if token.start < series_end
            || ["LIMIT", "OFFSET", "FIRST", "NEXT"].iter().any(|word| word.eq_ignore_ascii_case(before))
        {
            this.oid = PgType::INT8.oid;
        }
    }
    Ok(all)
}

/// Returns the end of a list such as `(1, $1)`. A table function does not plan until its arguments have types.
fn end_of_integers(mut lexer: Lexer) -> Option<usize> {
    let is_part = |text: &str| text.bytes().all(|byte| b"($,-0123456789".contains(&byte));
    lexer.find(|token| !is_part(token.text)).filter(|token| token.is(")")).map(|token| token.start)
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

//! Reads and writes names and arrays as PostgreSQL has them in texts.

use std::collections::HashSet;
use std::sync::LazyLock;

use datafusion::sql::sqlparser::tokenizer::Tokenizer;

use crate::dialect::ShoalDialect;
use crate::words::is_word;

/// The words that are names only in quotes.
pub const RESERVED_WORDS: &str = "\
    all analyse analyze and any array as asc asymmetric authorization binary both case cast check collate \
    collation column concurrently constraint create cross current_catalog current_date current_role \
    current_schema current_time current_timestamp current_user default deferrable desc distinct do else end \
    except false fetch for foreign freeze from full grant group having ilike in initially inner intersect into is \
    isnull join lateral leading left like limit localtime localtimestamp natural not notnull null offset on only \
    or order outer overlaps placing primary references returning right select session_user similar some symmetric \
    table tablesample then to trailing true union unique user using variadic verbose when where window with";

/// Quotes a name if it needs that.
pub fn quote_ident(name: &str) -> String {
    static RESERVED: LazyLock<HashSet<&str>> = LazyLock::new(|| RESERVED_WORDS.split(' ').collect());
    let is_plain = name.starts_with(|c: char| !c.is_ascii_digit())
        && name.chars().all(|c| c.is_ascii_lowercase() || c.is_ascii_digit() || c == '_')
        && !RESERVED.contains(name);
    if is_plain { name.to_owned() } else { format!("\"{}\"", name.replace('"', "\"\"")) }
}

/// Splits a name such as `Shop."Big orders"` into its parts; `None` if it is malformed.
pub fn parse_ident(text: &str) -> Option<Vec<String>> {
    let (mut parts, mut chars, mut is_quoted) = (vec![String::new()], text.chars().peekable(), false);
    while let Some(c) = chars.next() {
        let part = parts.last_mut()?;
        match c {
            '"' if is_quoted && chars.next_if_eq(&'"').is_some() => part.push(c),
            '"' => is_quoted = !is_quoted,
            _ if is_quoted => part.push(c),
            '.' => parts.push(String::new()),
            ' ' if part.is_empty() || matches!(chars.peek(), None | Some(' ' | '.')) => {}
            ' ' => return None,
            _ => part.push(c.to_ascii_lowercase()),
        }
    }
    (!is_quoted && parts.iter().all(|part| !part.is_empty())).then_some(parts)
}

/// Returns the elements of `{a,"b c",NULL}`; `None` if it is malformed or has several dimensions.
pub fn array_elements(text: &str) -> Option<Vec<Option<String>>> {
    let mut chars = text.trim().strip_prefix('{')?.strip_suffix('}')?.trim().chars().peekable();
    let (mut elements, mut has_more) = (Vec::new(), chars.peek().is_some());
    while has_more {
        while chars.next_if(char::is_ascii_whitespace).is_some() {}
        let (mut element, is_quoted) = (String::new(), chars.next_if_eq(&'"').is_some());
        while let Some(c) = chars.next_if(|c| *c != '"' && (is_quoted || !",{}".contains(*c))) {
            element.push(if c == '\\' { chars.next()? } else { c });
        }
        elements.push(match element.trim_end() {
            _ if is_quoted => chars.next().map(|_| Some(element))?,
            "" => return None,
            word => (!word.eq_ignore_ascii_case("null")).then(|| word.to_owned()),
        });
        while chars.next_if(char::is_ascii_whitespace).is_some() {}
        has_more = chars.next_if_eq(&',').is_some();
    }
    chars.next().is_none().then_some(elements)
}

/// Returns the query of a CREATE VIEW as its author wrote it.
pub fn query_of_view(statement: &str) -> Option<&str> {
    let tokens = Tokenizer::new(&ShoalDialect, statement).tokenize_with_location().ok()?;
    let end = tokens.iter().find(|it| is_word(&it.token, "AS"))?.span.end;
    let line: usize = statement.split_inclusive('\n').take(end.line as usize - 1).map(str::len).sum();
    let (column, _) = statement[line..].char_indices().nth(end.column as usize - 1)?;
    Some(statement[line + column..].trim())
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..Default::default() })]

        #[test]
        fn quoted_names_and_elements_come_back(parts in prop::collection::vec(r#"[aB1é .,"{}\\]{1,5}"#, 1..4)) {
            let name: Vec<_> = parts.iter().map(|part| quote_ident(part)).collect();
            prop_assert_eq!(parse_ident(&name.join(".")), Some(parts.clone()));
            let quoted: Vec<_> = parts.iter().map(|part| format!("{part:?}")).collect();
            let wanted = parts.into_iter().map(Some).chain([None]).collect();
            prop_assert_eq!(array_elements(&format!("{{{}, null}}", quoted.join(" ,"))), Some(wanted));
            prop_assert_eq!(array_elements(&format!("{{{},}}", quoted.join(","))), None);
        }
    }
}

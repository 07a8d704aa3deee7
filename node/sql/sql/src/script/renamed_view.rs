//! Puts another name into the CREATE statement of a view. The rest stays as its author wrote it.

use datafusion::sql::sqlparser::ast::Spanned;
use datafusion::sql::sqlparser::parser::Parser;
use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

use super::Cursor;
use crate::dialect::ShoalDialect;
use crate::table_name::TableName;
use crate::words::take_words;

/// Returns the statement that creates the same view or external table as `name`; `None` for any other statement.
pub fn with_view_name(sql: &str, name: &TableName) -> Option<String> {
    let mut tokens = Vec::new();
    // Only the tokens up to the name count.
    let _ = Tokenizer::new(&ShoalDialect, sql).tokenize_with_location_into_buf(&mut tokens);
    let parser = &mut Parser::new(&ShoalDialect).with_tokens_with_locations(tokens);
    for words in [&["CREATE"][..], &["VIEW", "EXTERNAL TABLE"]] {
        while !words.iter().any(|words| take_words(parser, words)) {
            if parser.next_token() == Token::EOF {
                return None;
            }
        }
    }
    take_words(parser, "IF NOT EXISTS");
    let first = parser.peek_token().span;
    let span = parser.parse_object_name(false).ok()?.span().union(&first);
    let mut cursor = Cursor { text: sql, at: 0, line: 1, column: 1 };
    let (before, behind) = (&sql[..cursor.find(span.start)], &sql[cursor.find(span.end)..]);
    let gap = |is_needed: bool| if is_needed { " " } else { "" };
    let gaps = [before.ends_with(char::is_alphabetic), behind.starts_with(char::is_alphabetic)].map(gap);
    Some([before, gaps[0], &name.as_sql(), gaps[1], behind].concat())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_name_changes() {
        for (sql, expected) in [
            (
                "/* ü view */ create view\n shoal.\"S\".v (a) as from s.v2",
                "/* ü view */ create view\n s.n (a) as from s.v2",
            ),
            ("CREATE VIEW\"v\"AS SELECT 1", "CREATE VIEW s.n AS SELECT 1"),
            (
                "CREATE EXTERNAL TABLE IF NOT EXISTS 'a/b/' LOCATION 'x'",
                "CREATE EXTERNAL TABLE IF NOT EXISTS s.n LOCATION 'x'",
            ),
        ] {
            assert_eq!(with_view_name(sql, &TableName::of_folder("s/n")).as_deref(), Some(expected));
        }
    }
}

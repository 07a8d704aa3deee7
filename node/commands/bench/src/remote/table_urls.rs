//! Turns the table names in a query of TPC-H into URLs.

use crate::tpch_data::TABLES;

/// The keywords that begin a clause or a table in these queries.
const KEYWORDS: [&str; 8] = ["select", "from", "join", "on", "where", "group", "having", "order"];

/// Returns the query with `'FOLDER/NAME.parquet'` in the place of each table.
///
/// A word is a table where one can stand, since `nation` is also the name of a column.
pub(super) fn with_urls(sql: &str, folder: &str) -> String {
    let (mut keyword, mut previous) = ("", "");
    let mut rewritten = String::new();
    for piece in sql.split_inclusive(char::is_whitespace) {
        let word = piece.trim_end();
        let name = word.trim_end_matches([',', ')']);
        let is_place = matches!(keyword, "from" | "join") && (previous == keyword || previous.ends_with(','));
        match piece.strip_prefix(name) {
            Some(rest) if is_place && TABLES.contains(&name) => {
                rewritten.push_str(&format!("'{folder}/{name}.parquet'{rest}"));
            }
            _ => rewritten.push_str(piece),
        }
        if KEYWORDS.contains(&word) {
            keyword = word;
        }
        if !word.is_empty() {
            previous = word;
        }
    }
    rewritten
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_column_with_the_name_of_a_table_stays() {
        let sql = "select nation, extract(year from day) as y, n as nation from part,\n  nation n1 order by y, nation";
        let expected = "select nation, extract(year from day) as y, n as nation from 'f/part.parquet',\n  \
                        'f/nation.parquet' n1 order by y, nation";
        assert_eq!(with_urls(sql, "f"), expected);
    }

    #[test]
    fn no_query_keeps_a_table_of_the_mesh() {
        for number in 1..=22 {
            let sql = with_urls(shoal_engine::tpch_query(number).unwrap(), "f");
            let mut words = sql.split([' ', '\n', '\t', ',', '(', ')']);
            let has_column_nation = matches!(number, 8 | 9);
            let kept = words.find(|word| TABLES.contains(word) && !(has_column_nation && *word == "nation"));
            assert_eq!(kept, None, "{sql}");
        }
    }
}

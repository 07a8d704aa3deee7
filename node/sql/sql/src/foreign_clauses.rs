//! Recognizes the clauses of other dialects at which the parser stops, and says what to write in their place.

use datafusion::sql::sqlparser::tokenizer::{Token, Tokenizer};

use crate::dialect::ShoalDialect;
use crate::words::leading_words;

const LOAD_HINT: &str = "load a file with INSERT INTO shop.t FROM 'a.csv', or FROM read_csv('a.csv', delim => ';'); \
                                    a file of this machine goes into a mesh with: shoal append a.csv shop.t";
const SAMPLE: &str = "a SELECT can have USING SAMPLE 10% or USING SAMPLE 100 ROWS, before its ORDER BY";
const FRAME: &str = "end the frame at 1 PRECEDING, or subtract the row's own value";
const LAYOUT: &str = "leave it out, or write PARTITIONED BY (column)";
const CHOOSE: &str = "choose the rows in a subquery: WHERE id IN (SELECT id FROM shop.t ORDER BY id LIMIT 10)";
const TEMPORAL: &str = "for an earlier version of a table, write a constant time. In a join, leave it out: a materialized \
                        view joins each new row with the table as it is then, and ASOF JOIN finds a row by its time";

/// The verb of the statement or none for any, the clause's first words, its name, and the hint.
#[rustfmt::skip]
const CLAUSES: &[(&str, &str, &str, &str)] = &[
    ("", "PIVOT", "this form of PIVOT", "write PIVOT t ON kind USING sum(x) GROUP BY city"),
    ("", "UNPIVOT", "UNPIVOT … ON", "write it behind the table: FROM t UNPIVOT (value FOR name IN (jan, feb))"),
    ("", "USING SAMPLE", "this form of USING SAMPLE", SAMPLE),
    ("", "SAMPLE", "this form of USING SAMPLE", SAMPLE),
    ("", "EXCLUDE CURRENT", "EXCLUDE in a frame", FRAME),
    ("", "EXCLUDE GROUP", "EXCLUDE in a frame", FRAME),
    ("", "EXCLUDE TIES", "EXCLUDE in a frame", FRAME),
    ("", "POSITIONAL JOIN", "POSITIONAL JOIN", "number the rows of both sides with row_number(), and join on that"),
    ("", "SYSTEM_TIME", "this form of FOR SYSTEM_TIME", TEMPORAL),
    ("TRUNCATE", ",", "TRUNCATE of several tables", "empty each by a statement of its own"),
    ("TRUNCATE", "PARTITION", "TRUNCATE … PARTITION", "use DELETE FROM … WHERE"),
    ("OPTIMIZE", "FULL", "OPTIMIZE … FULL", "leave it out"),
    ("VACUUM", "FULL", "VACUUM … FULL", "leave it out"),
    ("VACUUM", "LITE", "VACUUM … LITE", "leave it out"),
    ("CREATE", "WITH NO DATA", "WITH NO DATA", "end the query with LIMIT 0"),
    ("CREATE", "WITH DATA", "WITH DATA", "leave it out"),
    ("CREATE", "WITH (", "WITH (…)", "properties are set by TBLPROPERTIES ('key' = 'value')"),
    ("CREATE", "OPTIONS", "OPTIONS", "properties are set by TBLPROPERTIES ('key' = 'value')"),
    ("CREATE", "CLUSTER BY", "CLUSTER BY", LAYOUT),
    ("CREATE", "CLUSTERED BY", "CLUSTERED BY", LAYOUT),
    ("CREATE", "DISTRIBUTED BY", "DISTRIBUTED BY", LAYOUT),
    ("CREATE", "SORTED BY", "SORTED BY", LAYOUT),
    ("CREATE", "STORED AS", "STORED AS", "leave it out for a Delta table; CREATE EXTERNAL TABLE names files of other formats"),
    ("CREATE", "ON COMMIT", "ON COMMIT", "leave it out: a temporary table lasts for its script"),
    ("CREATE", "ROW FORMAT", "ROW FORMAT", "leave it out for a Delta table; CREATE EXTERNAL TABLE names files of other formats"),
    ("CREATE", "ENGINE", "ENGINE", "leave it out: every table is a Delta table"),
    ("INSERT", "IGNORE", "INSERT IGNORE", "write INSERT OR IGNORE, or ON CONFLICT DO NOTHING"),
    ("DELETE", "LIMIT", "DELETE … LIMIT", CHOOSE),
    ("DELETE", "ORDER BY", "DELETE … ORDER BY", CHOOSE),
    ("UPDATE", "LIMIT", "UPDATE … LIMIT", CHOOSE),
    ("UPDATE", "ORDER BY", "UPDATE … ORDER BY", CHOOSE),
    ("DELETE", "JOIN", "DELETE … JOIN", "write DELETE FROM shop.t USING other WHERE …"),
    ("DELETE", "INNER JOIN", "DELETE … JOIN", "write DELETE FROM shop.t USING other WHERE …"),
    ("UPDATE", "JOIN", "UPDATE … JOIN", "write UPDATE shop.t SET … FROM other WHERE …"),
    ("UPDATE", "INNER JOIN", "UPDATE … JOIN", "write UPDATE shop.t SET … FROM other WHERE …"),
    ("MERGE", "USING (", "USING (columns) in MERGE", "write the condition: ON t.id = s.id"),
    ("MERGE", "BY NAME", "INSERT BY NAME in MERGE", "write INSERT *, which takes the columns by name"),
    ("MERGE", "JOIN", "a join behind USING", "join in a subquery: USING (SELECT …) AS changes"),
    ("LOAD", "INFILE", "LOAD DATA", LOAD_HINT),
    ("LOAD", "LOCAL", "LOAD DATA", LOAD_HINT),
    ("LOAD", "INPATH", "LOAD DATA", LOAD_HINT),
];

/// Returns the name of the clause that `behind` begins with, and a hint. `before` is the statement up to there.
pub(crate) fn foreign_clause(before: &str, behind: &str) -> Option<(&'static str, &'static str)> {
    let verb = leading_words(before, 1).pop().map(|(word, _)| word).unwrap_or_default();
    let upper = before.to_ascii_uppercase();
    if upper.rsplit_once("PARTITIONED BY").is_some_and(|(_, list)| list.contains('(') && !list.contains(')')) {
        let hint = "declare or compute each column with the others, and list only the names: (day, city)";
        return Some(("a type or an expression in PARTITIONED BY", hint));
    }
    if upper.trim_end().ends_with("STRUCT") && behind.starts_with('(') {
        return Some(("STRUCT(…) in a cast", "write the type as STRUCT<a BIGINT, b VARCHAR>"));
    }
    let mut tokens = Tokenizer::new(&ShoalDialect, behind).tokenize().ok()?;
    tokens.retain(|token| !matches!(token, Token::Whitespace(_)));
    let begins_with = |words: &str| {
        let is_at =
            |(at, word): (usize, &str)| tokens.get(at).is_some_and(|it| it.to_string().eq_ignore_ascii_case(word));
        words.split(' ').enumerate().all(is_at)
    };
    let (.., name, hint) =
        CLAUSES.iter().find(|(of, words, ..)| (of.is_empty() || *of == verb) && begins_with(words))?;
    Some((name, hint))
}

//! The tags with which PostgreSQL answers statements that give no rows.

use arrow::array::{AsArray, RecordBatch};
use arrow::datatypes::Int64Type;

use crate::lexer::Lexer;

const QUERY_VERBS: [&str; 8] = ["SELECT", "VALUES", "TABLE", "FROM", "SUMMARIZE", "PIVOT", "UNPIVOT", "("];

/// The words between CREATE and the kind of thing.
const MODIFIERS: [&str; 8] = ["OR REPLACE", "UNIQUE", "GLOBAL", "LOCAL", "TEMP", "TEMPORARY", "UNLOGGED", "EXTERNAL"];

/// A statement of the engine that gives no rows.
#[derive(Debug)]
pub(crate) struct Command {
    name: String,
    /// The columns of the engine's answer whose sum follows the name.
    counts: &'static [&'static str],
}

impl Command {
    /// Returns `None` for a query.
    pub(crate) fn of(sql: &str) -> Option<Self> {
        let mut lexer = Lexer::new(sql);
        let mut verb = lexer.next()?;
        if verb.is("WITH") {
            // The verb follows a closing parenthesis, as only a comma and AS do besides.
            while verb.is_any(&["WITH", ",", "AS"]) {
                lexer.find(|token| token.depth == 0 && token.is(")"))?;
                verb = lexer.next()?;
            }
        }
        if verb.is_any(&QUERY_VERBS) {
            return None;
        }
        let verb = verb.text.to_ascii_uppercase();
        let (name, counts): (String, &[&str]) = match verb.as_str() {
            "INSERT" => ("INSERT 0".into(), &["inserted", "updated"]),
            "UPDATE" | "DELETE" | "MERGE" => (verb, &["inserted", "updated", "deleted"]),
            "COPY" => (verb, &["inserted", "rows"]),
            "TRUNCATE" => ("TRUNCATE TABLE".into(), &[]),
            "CREATE" | "ALTER" | "DROP" => {
                while lexer.eat_any(&MODIFIERS).is_some() {}
                let thing = lexer.eat_any(&["MATERIALIZED VIEW"]).or_else(|| Some(lexer.next()?.text));
                let name = format!("{verb} {}", thing.unwrap_or_default().to_ascii_uppercase());
                let has_query = lexer.any(|token| token.depth == 0 && token.is("AS")) && !lexer.eat("OF");
                if name == "CREATE TABLE" && has_query { ("SELECT".into(), &["inserted"]) } else { (name, &[]) }
            }
            _ => (shoal_sql::setting_statement_tag(sql).map_or(verb, str::to_owned), &[]),
        };
        Some(Self { name, counts })
    }

    pub(crate) fn tag(&self, answer: &[RecordBatch]) -> String {
        self.tag_with(self.count(answer))
    }

    pub(crate) fn tag_with(&self, count: i64) -> String {
        if self.counts.is_empty() { self.name.clone() } else { format!("{} {count}", self.name) }
    }

    pub(crate) fn count(&self, answer: &[RecordBatch]) -> i64 {
        let columns = answer.iter().flat_map(|batch| self.counts.iter().filter_map(|name| batch.column_by_name(name)));
        columns.filter_map(|column| column.as_primitive_opt::<Int64Type>()).flatten().flatten().sum()
    }

    /// Whether no transaction can hold it.
    pub(crate) fn stands_alone(&self) -> bool {
        let ends = ["VACUUM", "OPTIMIZE", "FSCK", "UNDROP", "SOURCE", "SINK", "MATERIALIZED VIEW"];
        ends.iter().any(|end| self.name.ends_with(end))
    }
}

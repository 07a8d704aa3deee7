//! Reads the cases in SQL from the files that `cases.py` records and describes.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use super::python_rows;

const FOLDER: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/spark/cases");

/// What a case in Python leaves in its session: a setting, a view of plain SQL, another view, or a database.
static SESSION_CHANGE: LazyLock<Regex> = LazyLock::new(|| {
    let setting = r#"spark\.conf\.set\("(?<key>[^"]+)", "(?<value>[^"]+)"\)"#;
    let query = r#"spark\.sql\((?:"""(?<long>[^"\\]+)"""|r"""(?<raw>(?:"?[^"])+)"""|"(?<short>[^"\\]+)")\)"#;
    let definition = r#"spark\.sql\("(?<definition>CREATE OR REPLACE TEMP[^"\\]+)"\)"#;
    let view = format!(r#"(?:{query})?\.createOrReplaceTempView\("(?<view>\w+)"\)"#);
    let database = r"CREATE DATABASE (?:IF NOT EXISTS )?(?<database>\w+)";
    Regex::new(&format!("{setting}|{definition}|{view}|{database}")).unwrap()
});

pub(super) struct SqlCase {
    pub sql: String,
    /// The recorded lines. `None` for a statement that stands in for Python, which must succeed.
    pub answer: Option<Vec<String>>,
}

impl SqlCase {
    /// Whether later cases can do without it.
    pub(super) fn is_query(&self) -> bool {
        !["CREATE", "DROP", "SET", "RESET", "USE"].iter().any(|verb| self.sql.to_uppercase().starts_with(verb))
    }
}

/// Returns the cases of a file in order, without those that read a view or database which only Python can make.
pub(super) fn read(topic: &str) -> Vec<SqlCase> {
    let text = std::fs::read_to_string(format!("{FOLDER}/{topic}.txt")).unwrap();
    let (mut cases, mut python_names) = (Vec::new(), BTreeSet::new());
    for block in text.split("\n\n") {
        let mut lines = block.lines().filter(|line| !line.is_empty() && !line.starts_with('#')).peekable();
        let Some((prompt, first)) = lines.next().and_then(|line| line.split_once("> ")) else { continue };
        let mut source = first.to_owned();
        while let Some(line) = lines.next_if(|line| line.starts_with("...>")) {
            source.extend(["\n", line.get("...> ".len()..).unwrap_or_default()]);
        }
        if prompt == "sql" && !reads_any(&source, &python_names) {
            cases.push(SqlCase { sql: source, answer: Some(lines.map(String::from).collect()) });
        } else if prompt == "py" {
            cases.extend(stand_ins(&source, &mut python_names).into_iter().map(|sql| SqlCase { sql, answer: None }));
        }
    }
    cases
}

/// Returns statements that change a session as some Python does, and notes the names for which there are none.
fn stand_ins(python: &str, python_names: &mut BTreeSet<String>) -> Vec<String> {
    let (mut statements, mut start) = (Vec::new(), 0);
    for change in SESSION_CHANGE.captures_iter(python) {
        let whole = change.get(0).unwrap();
        let before = &python[std::mem::replace(&mut start, whole.end())..whole.start()];
        if let Some(definition) = change.name("definition") {
            statements.push(definition.as_str().into());
            continue;
        }
        if let Some(database) = change.name("database") {
            python_names.insert(database.as_str().into());
            continue;
        }
        let query = ["long", "raw", "short"].iter().find_map(|group| change.name(group)).map(|query| query.as_str());
        let rows = python_rows::query(before);
        match (change.name("view").map(|view| view.as_str()), query.or(rows.as_deref())) {
            (None, _) => statements.push(format!("SET {}={}", &change["key"], &change["value"])),
            (Some(view), Some(query)) if !reads_any(query, python_names) => {
                python_names.remove(view);
                statements.push(format!("CREATE OR REPLACE TEMPORARY VIEW {view} AS {query}"));
            }
            (Some(view), _) => drop(python_names.insert(view.into())),
        }
    }
    statements
}

fn reads_any(sql: &str, names: &BTreeSet<String>) -> bool {
    sql.split(|letter: char| !letter.is_alphanumeric() && letter != '_')
        .any(|word| names.contains(&word.to_lowercase()))
}

//! The queries of the suites. In their files each follows a line `-- KIND: NAME`.

use shoal_cli::failure::Failure;

/// Group-bys after those of db-benchmark, and other queries over its table.
pub(crate) const GROUPBY: &str = include_str!("groupby.sql");

/// Queries over a web log, after those of ClickBench, with windows and skewed joins.
pub(crate) const WEBLOG: &str = include_str!("weblog.sql");

#[derive(Debug, Clone, Copy)]
pub(crate) struct NamedQuery {
    pub(crate) kind: &'static str,
    pub(crate) name: &'static str,
    pub(crate) sql: &'static str,
}

/// Returns the queries of these files that have one of the names or kinds; all of them if none is given.
pub(crate) fn choose_queries(files: &[&'static str], wanted: &[String]) -> Result<Vec<NamedQuery>, Failure> {
    let all: Vec<NamedQuery> = files.iter().flat_map(|file| file.split(';')).filter_map(NamedQuery::parse).collect();
    if let Some(unknown) = wanted.iter().find(|word| !all.iter().any(|query| query.is_called(word))) {
        let known: Vec<String> = all.iter().map(|query| format!("{} ({})", query.name, query.kind)).collect();
        return Err(Failure::usage(
            format!("no query or kind is called '{unknown}'"),
            format!("there are: {}", known.join(", ")),
        ));
    }
    Ok(all.into_iter().filter(|query| wanted.is_empty() || wanted.iter().any(|word| query.is_called(word))).collect())
}

impl NamedQuery {
    /// Whether the query names a table.
    pub(super) fn reads(&self, table: &str) -> bool {
        let words: Vec<&str> = self.sql.split(|letter: char| !letter.is_alphanumeric() && letter != '_').collect();
        words.windows(2).any(|pair| matches!(pair, ["FROM" | "JOIN", name] if *name == table))
    }

    fn parse(text: &'static str) -> Option<Self> {
        let (title, sql) = text.trim().strip_prefix("-- ")?.split_once('\n')?;
        let (kind, name) = title.split_once(": ")?;
        Some(Self { kind, name, sql })
    }

    fn is_called(&self, word: &str) -> bool {
        self.name == word || self.kind == word
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(wanted: &[&str]) -> Option<Vec<&'static str>> {
        let wanted: Vec<String> = wanted.iter().map(ToString::to_string).collect();
        Some(choose_queries(&[GROUPBY, WEBLOG], &wanted).ok()?.iter().map(|query| query.name).collect())
    }

    #[test]
    fn queries_are_chosen_by_name_or_kind() {
        assert_eq!(names(&[]).unwrap().len(), [GROUPBY, WEBLOG].concat().matches(';').count());
        assert_eq!(names(&["text-file", "median"]).unwrap(), ["median", "csv", "json"]);
        assert_eq!(names(&["median", "mode"]), None);
    }
}

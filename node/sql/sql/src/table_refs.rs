//! Finds the tables that a statement reads.
//!
//! ```text
//! before:  FROM read_csv('a.csv', delim => ';')
//! after:   FROM "read_csv('a.csv', delim => ';')" AS read_csv
//! ```
//!
//! A call of a reader becomes a plain table name, so DataFusion need not know the readers.

use std::collections::{HashMap, HashSet};
use std::ops::ControlFlow;

use datafusion::common::TableReference;
use datafusion::sql::parser::Statement;
use datafusion::sql::resolve::resolve_table_references;
use datafusion::sql::sqlparser::ast::{
    Expr, FunctionArg, FunctionArgExpr, Ident, ObjectName, TableFactor, TableFunctionArgs, Value, VisitorMut,
};
use shoal_arrow::error::planning_error;
use shoal_arrow::table_kind::TableKind;
use shoal_types::{Error, Result, shown_url};

use crate::desugar::number_literal;
use crate::table_name::{normalized_path, plain_path, table_folder};
use crate::table_statement;
use crate::time_travel::{TableVersion, version_argument};
use crate::tree::without_parentheses;
use crate::walk::walk;

/// A table as a statement names it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TableRef {
    /// The name that the planner looks up: one to three dot-separated parts.
    pub path: Vec<String>,
    /// The names or globs of the files that it stands for.
    pub patterns: Vec<String>,
    /// The name as it was written, if that has capitals and no quotes.
    pub spelling: Option<String>,
    pub kind: TableKind,
    /// The name of the reader that was called, such as `read_csv`; empty for a plain name.
    pub function: String,
    /// The reader's arguments after the files, not interpreted.
    pub options: Vec<FunctionArg>,
    /// The folder in which the name would be a stored table or view.
    pub folder: Option<String>,
    /// The earlier version of that table that the query asks for.
    pub version: Option<TableVersion>,
}

/// Returns the tables of a statement, and replaces each call of a reader by a name.
pub fn table_refs(statement: &mut Statement) -> Result<Vec<TableRef>> {
    let mut found = FoundTables::default();
    if let Statement::Statement(statement) = statement {
        walk(statement, &mut found)?;
    }
    let (names, _) = resolve_table_references(statement, true).map_err(planning_error)?;
    Ok(names.iter().filter_map(|name| found.table_ref(name)).collect())
}

#[derive(Default)]
struct FoundTables {
    /// Calls of readers, by the name that replaced them.
    readers: HashMap<String, TableRef>,
    /// DataFusion's own table functions, such as `generate_series`.
    other_functions: HashSet<String>,
    /// Names with capitals, keyed by the lowercase form that the planner uses.
    spellings: HashMap<String, String>,
}

impl FoundTables {
    fn table_ref(&self, name: &TableReference) -> Option<TableRef> {
        let path = name.to_vec();
        let pattern = path.join(".");
        if self.other_functions.contains(&pattern) {
            return None;
        }
        Some(self.readers.get(&pattern).cloned().unwrap_or_else(|| TableRef {
            folder: table_folder(&path),
            version: None,
            path,
            spelling: self.spellings.get(&pattern).cloned(),
            patterns: vec![plain_path(&pattern).to_owned()],
            kind: TableKind::ByName,
            function: String::new(),
            options: Vec::new(),
        }))
    }
}

impl VisitorMut for FoundTables {
    type Break = Error;

    fn pre_visit_relation(&mut self, name: &mut ObjectName) -> ControlFlow<Error> {
        let parts: Vec<_> = name.0.iter().filter_map(|part| part.as_ident()).collect();
        if parts.iter().all(|part| part.quote_style.is_none()) {
            let written = parts.iter().map(|part| part.value.as_str()).collect::<Vec<_>>().join(".");
            if written.to_lowercase() != written {
                self.spellings.insert(written.to_lowercase(), written);
            }
        }
        ControlFlow::Continue(())
    }

    fn pre_visit_table_factor(&mut self, factor: &mut TableFactor) -> ControlFlow<Error> {
        let TableFactor::Table { name, args, alias, .. } = factor else { return ControlFlow::Continue(()) };
        let Some(call) = args.as_ref() else {
            if let Some(shown) = name_without_secret(name) {
                alias.get_or_insert_with(|| table_statement::alias(Ident::with_quote('"', shown)));
            }
            return ControlFlow::Continue(());
        };
        let function = name.to_string().to_ascii_lowercase();
        match stored_table(name, call, &function) {
            Ok(None) => {}
            Ok(Some((table, last))) => {
                let key = table.path.concat();
                *name = ObjectName::from(vec![Ident::with_quote('"', &key)]);
                *args = None;
                alias.get_or_insert_with(|| table_statement::alias(Ident::with_quote('"', last)));
                self.readers.insert(key, table);
                return ControlFlow::Continue(());
            }
            Err(error) => return ControlFlow::Break(error),
        }
        let Some(kind) = TableKind::of_function(&function) else {
            self.other_functions.insert(function);
            return ControlFlow::Continue(());
        };
        let [FunctionArg::Unnamed(FunctionArgExpr::Expr(files)), options @ ..] = &call.args[..] else {
            return ControlFlow::Break(one_name(&function));
        };
        let Some(patterns) = patterns(files) else { return ControlFlow::Break(one_name(&function)) };
        let arguments: Vec<String> = call.args.iter().map(ToString::to_string).collect();
        let key = format!("{function}({})", arguments.join(", "));
        let (path, options) = (vec![key.clone()], options.to_vec());
        let (spelling, folder, version) = (None, None, None);
        let table = TableRef { path, patterns, spelling, kind, function: function.clone(), options, folder, version };
        self.readers.insert(key.clone(), table);
        *name = ObjectName::from(vec![Ident::with_quote('"', key)]);
        *args = None;
        // The alias lets a query write `lines.line`.
        alias.get_or_insert_with(|| table_statement::alias(Ident::new(function)));
        ControlFlow::Continue(())
    }
}

/// Returns the alias of a URL that has a signature or a password. Plans and errors name a column after its table.
fn name_without_secret(name: &ObjectName) -> Option<String> {
    let [part] = &name.0[..] else { return None };
    let url = &part.as_ident()?.value;
    Some(shown_url(url)).filter(|shown| shown != url)
}

/// Recognises `name VERSION AS OF 3`, `delta_scan('folder')`, `iceberg_scan('folder', …)` and `late('view')`. Returns
/// the table and its default alias.
fn stored_table(name: &ObjectName, call: &TableFunctionArgs, function: &str) -> Result<Option<(TableRef, String)>> {
    let version = version_argument(call)?;
    let only = |folder: &Expr| patterns(folder).filter(|all| all.len() == 1).ok_or_else(|| one_name(function));
    let (path, last, function, options) =
        match (function, &call.args[..call.args.len() - usize::from(version.is_some())]) {
            (_, []) if version.is_some() => {
                (normalized_path(name), normalized_path(name).pop().unwrap_or_default(), "delta_scan", Vec::new())
            }
            ("delta_scan" | "read_delta", [FunctionArg::Unnamed(FunctionArgExpr::Expr(folder))]) => {
                (only(folder)?, function.to_owned(), "delta_scan", Vec::new())
            }
            ("late", [FunctionArg::Unnamed(FunctionArgExpr::Expr(view))]) if version.is_none() => {
                (view_name(view).ok_or_else(|| one_view(view))?, function.to_owned(), "late", Vec::new())
            }
            ("changes", [FunctionArg::Unnamed(FunctionArgExpr::Expr(log)), appends @ ..]) if version.is_none() => {
                (view_name(log).ok_or_else(changes_usage)?, function.to_owned(), "changes", appends.to_vec())
            }
            ("iceberg_scan" | "read_iceberg", [FunctionArg::Unnamed(FunctionArgExpr::Expr(table)), options @ ..]) => {
                (only(table)?, function.to_owned(), "iceberg_scan", options.to_vec())
            }
            _ if version.is_some() => {
                let hint = "only Delta and Iceberg tables have them, and a query asks for one at a time";
                return Err(Error::invalid(format!("{name}(…) has no versions"), hint));
            }
            _ => return Ok(None),
        };
    let (folder, pattern) = (table_folder(&path), plain_path(&path.join(".")).to_owned());
    let arguments: Vec<String> = call.args.iter().map(ToString::to_string).collect();
    let (path, patterns) = (vec![format!("{name}({})", arguments.join(", "))], vec![pattern]);
    let (kind, function) = (TableKind::ByName, function.to_owned());
    Ok(Some((TableRef { path, patterns, spelling: None, kind, function, options, folder, version }, last)))
}

/// Returns the parts of `live.final`, `'live.final'` or `'live/final'`.
fn view_name(view: &Expr) -> Option<Vec<String>> {
    match (view, patterns(view).as_deref()) {
        (Expr::CompoundIdentifier(parts), _) => Some(normalized_path(&ObjectName::from(parts.clone()))),
        (_, Some([path])) if path.contains('/') => Some(vec![path.clone()]),
        (_, Some([dotted])) => Some(dotted.split('.').map(str::to_owned).collect()),
        _ => None,
    }
}

/// Reads the further arguments of `changes(name, after, until)`.
pub fn changed_appends(arguments: &[FunctionArg]) -> Result<(u64, Option<u64>)> {
    let number = |argument: &FunctionArg| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(number)) => {
            number_literal(without_parentheses(number))?.parse().ok()
        }
        _ => None,
    };
    match arguments.iter().map(number).collect::<Option<Vec<u64>>>().as_deref() {
        Some([]) => Ok((0, None)),
        Some([after]) => Ok((*after, None)),
        Some([after, until]) => Ok((*after, Some(*until))),
        _ => Err(changes_usage()),
    }
}

fn changes_usage() -> Error {
    let what = "changes wants the name of a source or view, and up to two numbers of appends";
    Error::invalid(what, "for example: FROM changes(live.customers, 17) has those after append 17")
}

fn one_view(given: &Expr) -> Error {
    Error::invalid(format!("late wants the name of a view, and not {given}"), "for example: FROM late('live/final')")
}

/// Returns the file names in `'a.csv'` or `['a.csv', 'b.csv']`.
fn patterns(files: &Expr) -> Option<Vec<String>> {
    match files {
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(pattern) => Some(vec![plain_path(pattern).to_owned()]),
            _ => None,
        },
        Expr::Array(several) if !several.elem.is_empty() => {
            let all: Option<Vec<_>> = several.elem.iter().map(patterns).collect();
            Some(all?.concat())
        }
        _ => None,
    }
}

fn one_name(function: &str) -> Error {
    Error::invalid(
        format!("{function} wants the name of files in quotes, or a list of names"),
        format!("for example {function}('bucket/*.txt') or {function}(['a.txt', 'b.txt'])"),
    )
}

#[cfg(test)]
mod tests {
    use datafusion::sql::parser::DFParser;

    use super::*;

    fn of(sql: &str) -> Result<Vec<(String, TableKind)>> {
        let mut statement = DFParser::parse_sql(sql).unwrap().pop_front().unwrap();
        let mut found: Vec<_> =
            table_refs(&mut statement)?.into_iter().map(|found| (found.patterns.join(" "), found.kind)).collect();
        found.sort_by(|one, other| one.0.cmp(&other.0));
        Ok(found)
    }

    #[test]
    fn names_paths_and_calls_are_found_wherever_they_are() {
        let sql = "WITH c AS (SELECT * FROM 'trips/*.parquet') \
                   SELECT * FROM c JOIN Orders o ON true WHERE EXISTS (SELECT 1 FROM read_csv('a b.csv')) \
                   UNION ALL SELECT * FROM trips.january, lines('x/*.log'), generate_series(1, 3), \
                   read_json(['y.json', 'z/*'])";
        assert_eq!(
            of(sql).unwrap(),
            [
                ("a b.csv".into(), TableKind::Csv),
                ("orders".into(), TableKind::ByName),
                ("trips.january".into(), TableKind::ByName),
                ("trips/*.parquet".into(), TableKind::ByName),
                ("x/*.log".into(), TableKind::Lines),
                ("y.json z/*".into(), TableKind::Json),
            ]
        );
    }

    #[test]
    fn a_name_with_capitals_keeps_its_spelling_beside_the_small_letters() {
        let mut statement = DFParser::parse_sql("SELECT * FROM Rides, fares").unwrap().pop_front().unwrap();
        let mut found = table_refs(&mut statement).unwrap();
        found.sort_by(|one, other| one.path.cmp(&other.path));
        let spellings: Vec<_> = found.iter().map(|table| table.spelling.as_deref()).collect();
        assert_eq!(spellings, [None, Some("Rides")]);
    }

    #[test]
    fn a_call_without_a_name_says_what_it_wants() {
        assert!(matches!(of("SELECT * FROM words(3)"), Err(Error::Invalid { .. })));
        assert!(matches!(of("SELECT * FROM lines()"), Err(Error::Invalid { .. })));
    }
}

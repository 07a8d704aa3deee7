//! Gives the columns of a file names that differ.

use std::collections::HashSet;

use arrow::datatypes::Schema;

/// Returns the names of a file's columns. The second `a` is `a_2`.
pub(crate) fn column_names(file: &Schema) -> Vec<String> {
    unique_names(&file.fields().iter().map(|field| field.name().clone()).collect::<Vec<_>>())
}

/// Makes column names unique. An empty name is replaced by its position; a duplicate gets a number that collides with
/// no other name.
pub(crate) fn unique_names(names: &[String]) -> Vec<String> {
    let written: HashSet<&str> = names.iter().map(String::as_str).collect();
    let mut seen: HashSet<String> = HashSet::new();
    let mut unique = Vec::with_capacity(names.len());
    for (at, name) in names.iter().enumerate() {
        let base = if name.is_empty() { format!("column_{}", at + 1) } else { name.clone() };
        let is_free = |name: &str, seen: &HashSet<String>| !seen.contains(name) && !written.contains(name);
        let mut unlike = base.clone();
        let mut copy = 2;
        while seen.contains(&unlike) || unlike != *name && !is_free(&unlike, &seen) {
            unlike = format!("{base}_{copy}");
            copy += 1;
        }
        seen.insert(unlike.clone());
        unique.push(unlike);
    }
    unique
}

//! Makes one column of two whose names differ in capitals, which DataFusion keeps apart in `UNION BY NAME`.
//!
//! ```text
//! before:  SELECT "ID" FROM a UNION BY NAME SELECT id, x FROM b
//! after:   SELECT "ID" FROM a UNION BY NAME SELECT * EXCLUDE (id), id AS "ID" FROM (SELECT id, x FROM b)
//! ```

use std::collections::HashMap;

use datafusion::sql::sqlparser::ast::{Expr, SetExpr};

use super::scope::Relation;
use crate::tree::{self, quoted};

/// Spells the columns of the right side as the left side does.
pub(super) fn match_capitals(left: &Relation, right: &mut Relation, body: &mut SetExpr) {
    let (wanted, own) = (spellings(left), spellings(right));
    let (mut excluded, mut renamed) = (Vec::new(), Vec::new());
    for column in &mut right.columns {
        let key = column.name.to_lowercase();
        // Where one side has both spellings, they are two columns.
        if let (Some([wanted]), Some([_])) = (wanted.get(&key).map(Vec::as_slice), own.get(&key).map(Vec::as_slice))
            && *wanted != column.name
        {
            let name = quoted(std::mem::replace(&mut column.name, wanted.clone()));
            renamed.push(tree::named(Expr::Identifier(name.clone()), wanted));
            excluded.push(name);
        }
    }
    if renamed.is_empty() {
        return;
    }
    let rest = (right.open || renamed.len() < right.columns.len()).then(|| tree::wildcard(excluded));
    let rows = tree::derived(tree::query(std::mem::replace(body, tree::values(Vec::new()))), None);
    *body = SetExpr::Select(Box::new(tree::select(rest.into_iter().chain(renamed).collect(), Some(rows))));
}

/// The names of a side's columns, by their lowercase form.
fn spellings(side: &Relation) -> HashMap<String, Vec<String>> {
    let mut names: HashMap<_, Vec<_>> = HashMap::new();
    side.columns
        .iter()
        .for_each(|column| names.entry(column.name.to_lowercase()).or_default().push(column.name.clone()));
    names
}

//! Binds the merged columns of `JOIN … USING` and `NATURAL JOIN`.
//!
//! ```text
//! before:  SELECT k FROM a FULL JOIN b USING (k)
//! after:   SELECT coalesce(a.k, b.k) AS k FROM a FULL JOIN b USING (k)
//! ```

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, ExcludeSelectItem, Expr, Ident, JoinConstraint, JoinOperator, ObjectName, ReplaceSelectElement,
    ReplaceSelectItem, SelectItem, SelectItemQualifiedWildcardKind, WildcardAdditionalOptions,
};
use shoal_types::Result;

use super::scope::{self, MergedColumn, Relation, Scope};
use super::{Binder, NamePriority};
use crate::desugar::call;

/// The side of a join that is present in every output row.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PreservedSide {
    Left,
    Right,
    Neither,
}

/// A join column that both sides have.
struct JoinKey {
    merged: MergedColumn,
    left: Expr,
    right: Expr,
    /// Whether both sides spell it the same, and neither is merged already.
    plain: bool,
}

impl Binder<'_> {
    /// Adds the right side of a join to the scope, and binds the join condition.
    pub(super) fn join(&mut self, operator: &mut JoinOperator, right: Relation) -> Result<()> {
        use JoinOperator as J;
        let (constraint, certain) = match operator {
            J::Join(on) | J::Inner(on) | J::Left(on) | J::LeftOuter(on) | J::CrossJoin(on) => (on, PreservedSide::Left),
            J::Right(on) | J::RightOuter(on) => (on, PreservedSide::Right),
            J::FullOuter(on) => (on, PreservedSide::Neither),
            J::Semi(on) | J::LeftSemi(on) | J::Anti(on) | J::LeftAnti(on) => {
                self.scope().relations.push(right);
                if let JoinConstraint::On(condition) = on {
                    self.expr(condition, NamePriority::Inputs)?;
                }
                self.scope().relations.pop();
                return Ok(());
            }
            J::RightSemi(on) | J::RightAnti(on) => {
                self.scope().relations.push(right);
                if let JoinConstraint::On(condition) = on {
                    self.expr(condition, NamePriority::Inputs)?;
                }
                let scope = self.scope();
                scope.relations.drain(..scope.relations.len() - 1);
                scope.merged.clear();
                return Ok(());
            }
            _ => {
                self.scope().relations.push(right);
                return Ok(());
            }
        };
        let names: Option<Vec<Ident>> = match &*constraint {
            JoinConstraint::On(_) | JoinConstraint::None => None,
            JoinConstraint::Using(names) => names.iter().map(|name| scope::last(name).cloned()).collect(),
            JoinConstraint::Natural => self.scope().common(&right),
        };
        let keys: Option<Vec<JoinKey>> =
            names.and_then(|names| names.iter().map(|name| self.scope().key(name, &right, certain)).collect());
        self.scope().relations.push(right);
        if let JoinConstraint::On(condition) = constraint {
            return self.expr(condition, NamePriority::Inputs);
        }
        let Some(keys) = keys else { return Ok(()) };
        if keys.iter().all(|key| key.plain) {
            if !keys.is_empty() {
                let names = keys.iter().map(|key| ObjectName::from(vec![Ident::with_quote('"', &key.merged.name)]));
                *constraint = JoinConstraint::Using(names.collect());
            }
        } else {
            let equal = keys.iter().map(|key| both(key.left.clone(), BinaryOperator::Eq, key.right.clone()));
            if let Some(condition) = equal.reduce(|one, other| both(one, BinaryOperator::And, other)) {
                *constraint = JoinConstraint::On(condition);
            }
        }
        for key in keys {
            let merged = &mut self.scope().merged;
            merged.retain(|known| known.name != key.merged.name);
            merged.push(key.merged);
        }
        Ok(())
    }
}

impl Scope {
    /// Returns the column names that both sides share, or `None` if some columns are unknown.
    fn common(&self, right: &Relation) -> Option<Vec<Ident>> {
        let left = self.all();
        if left.open || right.open {
            return None;
        }
        let names = left.columns.iter().map(|column| &column.name);
        let common = names.filter(|name| !name.is_empty() && right.columns.iter().any(|column| column.name == **name));
        Some(common.map(|name| Ident::with_quote('"', name)).collect())
    }

    /// Finds the join column of this name, if each side has exactly one.
    fn key(&self, name: &Ident, right: &Relation, certain: PreservedSide) -> Option<JoinKey> {
        let of = |relation: &Relation| {
            let mut found = relation.columns.iter().filter(|column| scope::matches(name, &column.name));
            match (found.next(), found.next()) {
                (Some(column), None) if !relation.path.is_empty() => Some((relation.path.clone(), column.name.clone())),
                _ => None,
            }
        };
        let on_right = of(right)?;
        let right = qualified(&on_right);
        let (left, shown, mut hidden, is_merged) = match self.merged(name) {
            Some(merged) => (merged.meant.clone(), merged.shown.clone(), merged.hidden.clone(), true),
            None => {
                let mut found = self.relations.iter().filter_map(of);
                let (Some(on_left), None) = (found.next(), found.next()) else { return None };
                (qualified(&on_left), on_left, Vec::new(), false)
            }
        };
        let plain = !is_merged && shown.1 == on_right.1;
        hidden.push(on_right);
        let meant = match certain {
            PreservedSide::Left => left.clone(),
            PreservedSide::Right => right.clone(),
            PreservedSide::Neither => call("coalesce", [left.clone(), right.clone()]),
        };
        Some(JoinKey { merged: MergedColumn { name: shown.1.clone(), meant, shown, hidden }, left, right, plain })
    }
}

/// Expands `*` so that each merged column appears once, at its position on the left side.
pub(super) fn expand_wildcards(items: &mut Vec<SelectItem>, scope: &Scope) {
    if scope.merged.is_empty() || scope.relations.iter().any(|relation| relation.path.is_empty()) {
        return;
    }
    let expanded = std::mem::take(items).into_iter().flat_map(|item| match item {
        SelectItem::Wildcard(options) if only_excludes(&options) => {
            scope.relations.iter().filter_map(|relation| columns_of(relation, scope, &options)).collect()
        }
        other => vec![other],
    });
    *items = expanded.collect();
}

fn only_excludes(options: &WildcardAdditionalOptions) -> bool {
    let WildcardAdditionalOptions { opt_ilike, opt_except, opt_replace, opt_rename, opt_alias, .. } = options;
    opt_ilike.is_none() && opt_except.is_none() && opt_replace.is_none() && opt_rename.is_none() && opt_alias.is_none()
}

/// Returns the part of `*` that comes from one table.
fn columns_of(relation: &Relation, scope: &Scope, options: &WildcardAdditionalOptions) -> Option<SelectItem> {
    let mut left_out: Vec<String> = Vec::new();
    for name in scope::excluded(options).iter().filter_map(scope::last) {
        let there = relation.columns.iter().filter(|column| scope::matches(name, &column.name));
        left_out.extend(there.map(|column| column.name.clone()));
    }
    let mut replaced = Vec::new();
    for merged in &scope.merged {
        let here = |(path, _): &&(Vec<String>, String)| *path == relation.path;
        left_out.extend(merged.hidden.iter().filter(here).map(|(_, name)| name.clone()));
        if merged.shown.0 == relation.path && merged.meant != qualified(&merged.shown) {
            let column_name = Ident::with_quote('"', &merged.shown.1);
            replaced.push(Box::new(ReplaceSelectElement { expr: merged.meant.clone(), column_name, as_keyword: true }));
        }
    }
    left_out.sort_unstable();
    left_out.dedup();
    replaced.retain(|item| !left_out.contains(&item.column_name.value));
    if !relation.open && relation.columns.iter().all(|column| left_out.contains(&column.name)) {
        return None;
    }
    let names = left_out.into_iter().map(|name| ObjectName::from(vec![Ident::with_quote('"', name)])).collect();
    let options = WildcardAdditionalOptions {
        opt_exclude: Some(ExcludeSelectItem::Multiple(names)).filter(|names| !is_empty(names)),
        opt_replace: (!replaced.is_empty()).then_some(ReplaceSelectItem { items: replaced }),
        ..WildcardAdditionalOptions::default()
    };
    let name = ObjectName::from(relation.path.iter().map(|part| Ident::with_quote('"', part)).collect::<Vec<_>>());
    Some(SelectItem::QualifiedWildcard(SelectItemQualifiedWildcardKind::ObjectName(name), options))
}

fn is_empty(excluded: &ExcludeSelectItem) -> bool {
    matches!(excluded, ExcludeSelectItem::Multiple(names) if names.is_empty())
}

fn qualified((path, name): &(Vec<String>, String)) -> Expr {
    let parts = path.iter().chain([name]).map(|part| Ident::with_quote('"', part));
    Expr::CompoundIdentifier(parts.collect())
}

fn both(left: Expr, op: BinaryOperator, right: Expr) -> Expr {
    Expr::BinaryOp { left: Box::new(left), op, right: Box::new(right) }
}

//! Binds the tables of FROM and their joins. `USING` and `NATURAL` become conditions and merged columns.
//!
//! ```text
//! before:  SELECT k FROM a FULL JOIN b USING (k)
//! after:   SELECT coalesce(a.k, b.k) AS k FROM a FULL JOIN b ON a.k = b.k
//! ```

use std::collections::HashMap;
use std::ops::Range;

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Ident, JoinConstraint, JoinOperator, SelectItem, TableFactor, TableWithJoins,
};
use shoal_arrow::error::source_position;
use shoal_types::{Error, Result};

use super::scope::{self, MergedColumn, Scope};
use super::{Binder, NamePriority};
use crate::tree;
use crate::tree::call;

const NAME_COLUMNS: &str = "write the condition out with ON, or name the columns of the table: AS t (a, b)";

/// The side of a join whose values a merged column has.
#[derive(Clone, Copy, PartialEq, Eq)]
enum PreservedSide {
    Left,
    Right,
    Neither,
}

impl Binder<'_> {
    /// Adds a table and those joined to it to the scope.
    pub(super) fn joined_tables(&mut self, from: &mut TableWithJoins) -> Result<()> {
        let first = self.scope().relations.len();
        self.add_table(&mut from.relation)?;
        for join in &mut from.joins {
            let middle = self.scope().relations.len();
            match join.join_operator {
                JoinOperator::AsOf { .. } => self.add_asof_table(join)?,
                _ => self.add_table(&mut join.relation)?,
            }
            let end = self.scope().relations.len();
            self.join(&mut join.join_operator, first..middle, middle..end)?;
        }
        Ok(())
    }

    fn add_table(&mut self, table: &mut TableFactor) -> Result<()> {
        // The tables of a nested join stay visible individually.
        if let TableFactor::NestedJoin { table_with_joins, alias: None } = table {
            return self.joined_tables(table_with_joins);
        }
        let relation = self.relation(table)?;
        self.scope().relations.push(relation);
        Ok(())
    }

    /// Binds the condition of a join between two ranges of the scope's tables.
    fn join(&mut self, operator: &mut JoinOperator, left: Range<usize>, right: Range<usize>) -> Result<()> {
        use JoinOperator as J;
        let (constraint, preserved, dropped) = match operator {
            J::Join(on) | J::Inner(on) | J::Left(on) | J::LeftOuter(on) | J::CrossJoin(on) => {
                (on, PreservedSide::Left, None)
            }
            J::Right(on) | J::RightOuter(on) => (on, PreservedSide::Right, None),
            J::FullOuter(on) => (on, PreservedSide::Neither, None),
            J::Semi(on) | J::LeftSemi(on) | J::Anti(on) | J::LeftAnti(on) => {
                (on, PreservedSide::Left, Some(right.clone()))
            }
            J::RightSemi(on) | J::RightAnti(on) => (on, PreservedSide::Right, Some(left.clone())),
            _ => return Ok(()),
        };
        if let JoinConstraint::On(condition) = constraint {
            self.expr(condition, NamePriority::Inputs)?;
        } else if *constraint != JoinConstraint::None {
            let scope = self.scope();
            let keys = scope.keys(constraint, left, right)?;
            let equal = |[left, right]: &[MergedColumn; 2]| {
                tree::binary(left.meant.clone(), BinaryOperator::Eq, right.meant.clone())
            };
            *constraint = JoinConstraint::On(tree::all(keys.iter().map(equal)));
            if dropped.is_none() {
                keys.into_iter().for_each(|key| scope.merge(key, preserved));
            }
        }
        if let Some(dropped) = dropped {
            let Scope { relations, merged, .. } = self.scope();
            for relation in relations.drain(dropped) {
                merged.retain(|merged| merged.shown.0 != relation.path);
            }
        }
        Ok(())
    }
}

impl Scope {
    /// Finds the columns of the left and the right side that `USING` or `NATURAL` compares.
    fn keys(&self, using: &JoinConstraint, left: Range<usize>, right: Range<usize>) -> Result<Vec<[MergedColumn; 2]>> {
        let is_open = [&left, &right].map(|side| self.relations[side.clone()].iter().any(|table| table.open));
        let sides = [left, right].map(|side| self.side(side));
        let mut names: Vec<Ident> = match using {
            JoinConstraint::Using(names) => names.iter().filter_map(scope::last).cloned().collect(),
            _ if is_open.contains(&true) => {
                return Err(Error::invalid("NATURAL JOIN does not know the columns of a table", NAME_COLUMNS));
            }
            _ => {
                let names = sides[0].iter().map(|column| Ident::new(&column.name));
                names.filter(|name| sides[1].iter().any(|column| scope::matches(name, &column.name))).collect()
            }
        };
        names.dedup();
        if names.is_empty() {
            let what = "the tables of a NATURAL JOIN have no column of the same name";
            return Err(Error::invalid(what, "write the condition out with ON, or CROSS JOIN for all pairs of rows"));
        }
        let find = |name: &Ident, at: usize| {
            let mut found: Vec<_> = sides[at].iter().filter(|column| scope::matches(name, &column.name)).collect();
            if found.iter().any(|column| column.name == name.value) {
                found.retain(|column| column.name == name.value);
            }
            let (side, position) = (["left", "right"][at], source_position(name.span));
            let (count, hint) = match found[..] {
                [only] => return Ok(only.clone()),
                [] if is_open[at] => ("no known", NAME_COLUMNS),
                [] => ("no", "USING names columns that both sides have; for others write ON a.x = b.y"),
                _ => ("more than one", "write the condition out with ON"),
            };
            Err(Error::invalid(format!("the {side} side of a join has {count} column {}{position}", name.value), hint))
        };
        names.iter().map(|name| Ok([find(name, 0)?, find(name, 1)?])).collect()
    }

    /// Lists the columns that some tables show together.
    fn side(&self, tables: Range<usize>) -> Vec<MergedColumn> {
        let places = self.relations[tables].iter().flat_map(|table| {
            let named = table.columns.iter().filter(|column| !column.name.is_empty());
            named.map(|column| (table.path.clone(), column.name.clone()))
        });
        let visible = places.filter(|place| !self.merged.iter().any(|merged| merged.hidden.contains(place)));
        let column = |shown: (Vec<String>, String)| match self.merged.iter().find(|merged| merged.shown == shown) {
            Some(merged) => merged.clone(),
            None => {
                let meant = Expr::CompoundIdentifier(shown.0.iter().chain([&shown.1]).map(tree::quoted).collect());
                MergedColumn { name: shown.1.clone(), meant, shown, hidden: Vec::new() }
            }
        };
        visible.map(column).collect()
    }

    /// Makes one column of two, at the position of the left one.
    fn merge(&mut self, [left, right]: [MergedColumn; 2], preserved: PreservedSide) {
        self.merged.retain(|known| known.shown != left.shown && known.shown != right.shown);
        let meant = match preserved {
            PreservedSide::Left => left.meant,
            PreservedSide::Right => right.meant,
            // One flat call, or a chain of joins would nest them.
            PreservedSide::Neither => match (left.meant, right.meant) {
                (Expr::Function(mut before), next) => {
                    tree::push_argument(&mut before, next);
                    Expr::Function(before)
                }
                (left, right) => call("coalesce", [left, right]),
            },
        };
        let hidden = [left.hidden, right.hidden, vec![right.shown]].concat();
        self.merged.push(MergedColumn { name: left.name, meant, shown: left.shown, hidden });
    }
}

/// Whether a join compares columns by their names, or is rewritten so that each table needs a name.
pub(super) fn needs_table_names(from: &TableWithJoins) -> bool {
    let is_nested = |table: &TableFactor| match table {
        TableFactor::NestedJoin { table_with_joins, .. } => needs_table_names(table_with_joins),
        _ => false,
    };
    is_nested(&from.relation)
        || from.joins.iter().any(|join| {
            let by_name = matches!(tree::constraint(join), Some(JoinConstraint::Using(_) | JoinConstraint::Natural));
            by_name || matches!(join.join_operator, JoinOperator::AsOf { .. }) || is_nested(&join.relation)
        })
}

/// Gives each subquery and table function without an alias one. `count` numbers them within a statement.
pub(super) fn name_tables(from: &mut TableWithJoins, count: &mut usize) {
    for table in std::iter::once(&mut from.relation).chain(from.joins.iter_mut().map(|join| &mut join.relation)) {
        match table {
            TableFactor::NestedJoin { table_with_joins, alias: None } => name_tables(table_with_joins, count),
            TableFactor::Derived { alias: alias @ None, .. }
            | TableFactor::Table { args: Some(_), alias: alias @ None, .. }
            | TableFactor::UNNEST { alias: alias @ None, .. } => {
                *count += 1;
                *alias = Some(tree::alias(format!("unnamed_subquery{count}")));
            }
            _ => {}
        }
    }
}

/// Numbers the repetitions of a name in a bound select list: `SELECT k, a.k` gives `k` and `k_1`.
///
/// DataFusion takes a name twice only from two tables, and a merged column or a field belongs to none.
pub(super) fn number_repeated_names(items: &mut [SelectItem]) {
    let mut seen: HashMap<String, Vec<Option<String>>> = HashMap::new();
    for item in items {
        let (name, table, expr) = match &*item {
            SelectItem::ExprWithAlias { expr, alias } => (alias, None, expr),
            SelectItem::UnnamedExpr(expr @ Expr::Identifier(name)) => (name, None, expr),
            SelectItem::UnnamedExpr(expr @ Expr::CompoundIdentifier(parts)) => match &parts[..] {
                [.., table, name] => (name, Some(scope::normalize_name(table)), expr),
                _ => continue,
            },
            _ => continue,
        };
        let name = scope::normalize_name(name);
        let before = seen.entry(name.clone()).or_default();
        if before.iter().any(|other| other.is_none() || table.is_none() || *other == table) {
            *item = tree::named(expr.clone(), format!("{name}_{}", before.len()));
        }
        before.push(table);
    }
}

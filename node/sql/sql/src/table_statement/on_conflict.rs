//! Parses `INSERT … ON CONFLICT`, and rewrites it as a MERGE.
//!
//! ```text
//! before:  INSERT INTO t (id, n) VALUES (1, 5) ON CONFLICT (id) DO UPDATE SET n = t.n + excluded.n
//! after:   MERGE INTO t USING (SELECT c0 AS id, c1 AS n, <default> AS day FROM (VALUES (1, 5))) excluded
//!          ON t.id = excluded.id
//!          WHEN MATCHED THEN UPDATE SET n = t.n + excluded.n
//!          WHEN NOT MATCHED THEN INSERT (id, n, day) VALUES (excluded.id, excluded.n, excluded.day)
//! ```

use datafusion::sql::sqlparser::ast::{
    BinaryOperator, Expr, Ident, ObjectName, OrderByExpr, Query, SelectItem, TableAlias, TableAliasColumnDef,
    TableFactor, WindowSpec, WindowType,
};
use datafusion::sql::sqlparser::parser::{IsOptional, Parser};
use serde::{Deserialize, Serialize};
use shoal_types::{Error, Result};

use super::new_values::default_mark;
use super::parser::{ParseResult, StatementParser, refuse_unsupported, values_of};
use super::qualifiers::last_of;
use super::row_change::{ChangeClause, ClauseEffect, ClauseRows, NewValues, assignments};
use super::tree::{
    alias, all_of, alone, call, case, column, derived_table, named, number, quoted, select, table, text,
};
use super::{Insert, RowAction, RowChange, TARGET_TABLE, TableAction, TargetDefinition};
use crate::limits::checked;
use crate::tree::{all, any, binary, nested};

const EXCLUDED: &str = "excluded";
/// The position of a new row among all.
const POSITION: &str = "__shoal_position";
/// 1 for a new row that shares no key with an earlier one, and otherwise 0.
const IS_FIRST: &str = "__shoal_is_first";
const IS_INSERTED: &str = "__shoal_is_inserted";

/// The clause `ON CONFLICT` of an INSERT.
#[derive(Debug, Clone, PartialEq)]
pub struct OnConflict {
    pub target: ConflictTarget,
    /// The name that qualifies the table's columns.
    qualifier: Vec<Ident>,
    /// `None` is `DO NOTHING`. `INSERT OR REPLACE` assigns from the source, which means the given columns.
    update: Option<ChangeClause>,
}

/// Chooses the keys that an `ON CONFLICT` is about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ConflictTarget {
    AllKeys,
    /// The table must have exactly one.
    OnlyKey,
    Columns(Vec<String>),
    Constraint(String),
}

/// What the MERGE of an `ON CONFLICT` needs to know of its table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConflictKeys {
    /// The columns of each chosen key.
    pub keys: Vec<Vec<String>>,
    /// For each column of the table, the query's column that it takes.
    pub sources: Vec<Option<usize>>,
    /// For each column of the table, its type as Arrow prints it; `None` leaves the conversion to the MERGE.
    pub types: Vec<Option<String>>,
    /// For each column of the table, how the writer computes it; `None` if its value may be taken as it is.
    pub computed: Vec<Option<ComputedColumn>>,
    /// The number of the query's columns.
    pub width: usize,
}

/// The arguments of [`RowAction::STORED`] for a generated column, or for one whose type normalizes its values.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ComputedColumn {
    /// The rules, as the engine encodes them.
    pub rules: String,
    /// Its type, as Arrow prints it.
    pub data_type: String,
    /// The columns that the rules read.
    pub inputs: Vec<String>,
}

impl OnConflict {
    /// Returns the clause that `INSERT OR REPLACE` stands for, or else that of `INSERT OR IGNORE`.
    pub(super) fn implied(replaces: bool, qualifier: Vec<Ident>) -> Self {
        let effect = ClauseEffect::Assign(NewValues::FromSource);
        let update = replaces.then_some(ChangeClause { rows: ClauseRows::Matched, condition: None, effect });
        Self { target: if replaces { ConflictTarget::OnlyKey } else { ConflictTarget::AllKeys }, qualifier, update }
    }
}

impl StatementParser {
    pub(super) fn on_conflict(&mut self, qualifier: Vec<Ident>) -> ParseResult<Option<OnConflict>> {
        if !self.take("ON CONFLICT") {
            return Ok(None);
        }
        let target = match values_of(self.inner.parse_parenthesized_column_list(IsOptional::Optional, false)?) {
            columns if !columns.is_empty() => ConflictTarget::Columns(columns),
            _ if self.take("ON CONSTRAINT") => ConflictTarget::Constraint(self.inner.parse_identifier()?.value),
            _ => ConflictTarget::AllKeys,
        };
        if self.take("WHERE") {
            return refuse_unsupported("ON CONFLICT … WHERE is not supported", "leave it out: a key covers all rows");
        }
        if self.take("DO NOTHING") {
            return Ok(Some(OnConflict { target, qualifier, update: None }));
        }
        self.expect("DO UPDATE SET")?;
        let target = if target == ConflictTarget::AllKeys { ConflictTarget::OnlyKey } else { target };
        let values = assignments(checked(self.inner.parse_comma_separated(Parser::parse_assignment)?)?, &qualifier)?;
        let update = ChangeClause {
            rows: ClauseRows::Matched,
            condition: self.condition()?,
            effect: ClauseEffect::Assign(values),
        };
        Ok(Some(OnConflict { target, qualifier, update: Some(update) }))
    }
}

impl Insert {
    /// Returns the MERGE that an INSERT with `ON CONFLICT` stands for. `target` must have its conflict keys.
    pub fn as_merge(&self, target: &TargetDefinition) -> Result<Box<RowChange>> {
        let no_upsert = || Error::bug("an INSERT has no ON CONFLICT, or no key for it");
        let (clause, conflict) = self.on_conflict.as_ref().zip(target.conflict.as_ref()).ok_or_else(no_upsert)?;
        let (name, excluded) = (last_of(&clause.qualifier), Ident::new(EXCLUDED));
        let first_key = conflict.keys.first().ok_or_else(no_upsert)?;
        let mut rows = as_stored(self.proposed_rows(target, conflict)?, target, conflict);
        if clause.update.is_none() {
            rows = without_repeated_keys(without_stored_keys(rows, &conflict.keys), &conflict.keys);
        }
        let given =
            target.columns.iter().zip(&conflict.sources).filter(|(it, from)| !it.is_generated || from.is_some());
        let values = NewValues::ByName(given.map(|(it, _)| (it.name.clone(), column(&excluded, &it.name))).collect());
        let insert =
            ChangeClause { rows: ClauseRows::OnlyInSource, condition: None, effect: ClauseEffect::Assign(values) };
        let mut update = clause.update.clone();
        if let Some(ChangeClause { effect: ClauseEffect::Assign(values @ NewValues::FromSource), .. }) = &mut update {
            let given =
                target.columns.iter().zip(&conflict.sources).filter(|(it, from)| !it.is_generated && from.is_some());
            *values = NewValues::ByName(given.map(|(it, _)| (it.name.clone(), column(&excluded, &it.name))).collect());
        }
        let change = RowChange {
            operation: "MERGE",
            adds_columns: false,
            restarts_identity: false,
            with: None,
            source: Some((rows, has_same_key(&name, first_key))),
            target: name,
            using: Vec::new(),
            clauses: update.into_iter().chain([insert]).collect(),
            shows_old_values: false,
        };
        match change.with_distinct_names(&clause.qualifier)? {
            TableAction::ChangeRows(change) => Ok(change),
            _ => Err(no_upsert()),
        }
    }

    /// Returns the new rows, with the table's columns, types and defaults.
    fn proposed_rows(&self, target: &TargetDefinition, conflict: &ConflictKeys) -> Result<TableFactor> {
        let (given, name_of) = (Ident::new("given"), |at: usize| format!("__shoal_{at}"));
        let mut items = Vec::new();
        for ((to, source), data_type) in target.columns.iter().zip(&conflict.sources).zip(&conflict.types) {
            let mut value = source.map_or_else(default_mark, |at| column(&given, &name_of(at)));
            to.fill(vec![&mut value])?;
            if let Some(data_type) = data_type {
                let typed = call("arrow_cast", vec![text(None), text(Some(data_type))]);
                value = call(RowAction::ASSIGN, vec![value, typed, text(Some(&to.name))]);
            }
            items.push(named(value, &to.name));
        }
        let columns = (0..conflict.width).map(|at| TableAliasColumnDef { name: quoted(name_of(at)), data_type: None });
        let rows = derived_table(self.query.clone(), TableAlias { columns: columns.collect(), ..alias(given.clone()) });
        Ok(as_excluded(select(items, vec![alone(rows)], None, Vec::new())))
    }
}

/// Gives the new rows the values that they will be stored with, so that their keys can be compared.
fn as_stored(rows: TableFactor, target: &TargetDefinition, conflict: &ConflictKeys) -> TableFactor {
    if conflict.computed.iter().all(Option::is_none) {
        return rows;
    }
    let of = |name: &String| column(&Ident::new(EXCLUDED), name);
    let stored = |ComputedColumn { rules, data_type, inputs }: &ComputedColumn| {
        let typed = call("arrow_cast", vec![text(None), text(Some(data_type))]);
        call(RowAction::STORED, [text(Some(rules)), typed].into_iter().chain(inputs.iter().map(of)).collect())
    };
    let columns = target.columns.iter().zip(&conflict.computed);
    let items = columns.map(|(it, computed)| named(computed.as_ref().map_or_else(|| of(&it.name), stored), &it.name));
    as_excluded(select(items.collect(), vec![alone(rows)], None, Vec::new()))
}

/// Leaves out the rows that conflict with the table. With one key, the join of the MERGE does that.
fn without_stored_keys(rows: TableFactor, keys: &[Vec<String>]) -> TableFactor {
    if keys.len() < 2 {
        return rows;
    }
    let name = Ident::new("stored");
    let is_new = |key: &Vec<String>| {
        let stored = table(ObjectName::from(vec![quoted(TARGET_TABLE)]), None, Some(alias(name.clone())));
        let one = vec![SelectItem::UnnamedExpr(number(1))];
        let subquery = select(one, vec![alone(stored)], Some(has_same_key(&name, key)), Vec::new());
        Expr::Exists { subquery, negated: true }
    };
    filtered(rows, all(keys.iter().map(is_new)))
}

/// Leaves out the rows that share a key with an earlier row that is inserted.
fn without_repeated_keys(rows: TableFactor, keys: &[Vec<String>]) -> TableFactor {
    let of = |name: &str| column(&Ident::new(EXCLUDED), name);
    let equals = |value, wanted: u8| binary(value, BinaryOperator::Eq, number(wanted));
    let as_number = |condition| case(None, vec![(condition, number(1))], number(0));
    let with = |rows, value, name: &str| as_excluded(all_of(rows, Some(named(value, name))));
    let over = |mut function: Expr, key: &[String], order: Option<Expr>| {
        let order_by = order.map(|expr| OrderByExpr { expr, ..OrderByExpr::from(quoted("")) }).into_iter().collect();
        let partition_by = key.iter().map(|name| of(name)).collect();
        if let Expr::Function(function) = &mut function {
            let window = WindowSpec { window_name: None, partition_by, order_by, window_frame: None };
            function.over = Some(WindowType::WindowSpec(window));
        }
        function
    };
    // A key with a NULL equals no other.
    let in_each_key = |holds: &dyn Fn(&[String]) -> Expr| {
        let nulls = |key: &[String]| Vec::from_iter(key.iter().map(|name| Expr::IsNull(Box::new(of(name)))));
        all(keys.iter().map(|key| nested(any(nulls(key).into_iter().chain([holds(key)])))))
    };
    let rank = || call("row_number", Vec::new());
    let rows = with(rows, over(rank(), &[], None), POSITION);
    let is_first = in_each_key(&|key| equals(over(rank(), key, Some(of(POSITION))), 1));
    let rows = with(rows, as_number(is_first), IS_FIRST);
    if keys.len() < 2 {
        return filtered(rows, equals(of(IS_FIRST), 1));
    }
    let is_free = in_each_key(&|key| equals(over(call("max", vec![of(IS_FIRST)]), key, None), 0));
    let rows = with(rows, as_number(any([equals(of(IS_FIRST), 1), nested(is_free)])), IS_INSERTED);
    filtered(rows, equals(of(IS_INSERTED), 1))
}

fn has_same_key(table: &Ident, key: &[String]) -> Expr {
    all(key.iter().map(|name| binary(column(table, name), BinaryOperator::Eq, column(&Ident::new(EXCLUDED), name))))
}

fn filtered(rows: TableFactor, condition: Expr) -> TableFactor {
    as_excluded(select(vec![SelectItem::Wildcard(Default::default())], vec![alone(rows)], Some(condition), Vec::new()))
}

fn as_excluded(rows: Box<Query>) -> TableFactor {
    derived_table(rows, alias(Ident::new(EXCLUDED)))
}

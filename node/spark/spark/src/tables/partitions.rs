//! Statements that name partitions. Their conditions are judged by a query, so they have Spark's meaning.

use std::collections::BTreeMap;

use shoal_spark_plan::{
    ChangeClause, ChangeTarget, ClauseEffect, ClauseRows, Command, Expression, FormatOptions, Literal, PartitionSpec,
    Plan, RelationKind, RowChange, StructField, TableAddress, spark_error, unsupported,
};
use shoal_types::{Error, RequestId, Result};

use super::{DeltaTable, PROVIDER, StoredEntry};
use crate::answer::LocalTable;
use crate::catalog::{quoted, quoted_text, texts_of, type_name};
use crate::runner::PlanRunner;

impl PlanRunner {
    /// Returns a condition of Shoal's SQL that lists the values of the partitions which pass `condition`, if any do.
    pub(super) async fn matching_partitions(
        &self,
        table: &TableAddress,
        keys: &[&StructField],
        condition: Expression,
    ) -> Result<Option<String>> {
        let named = named_keys(&condition, keys)?;
        let mut expressions: Vec<_> = named.iter().map(|key| Expression::column(&key.name)).collect();
        expressions.push(Literal::Boolean(true).into());
        let mut plan = Plan::default();
        let input = plan.add(RelationKind::Table { name: table.to_name(), options: FormatOptions::new() })?;
        let input = plan.add(RelationKind::Filter { input, condition })?;
        let input = plan.add(RelationKind::Project { input, expressions })?;
        let root = plan.add(RelationKind::Deduplicate { input, columns: None })?;
        let rows = texts_of(&self.run(&self.query(plan, root, None).await?, None).await?.collect().await?)?;
        Ok((!rows.is_empty()).then(|| is_among(&named, rows.iter().map(Vec::as_slice).collect())))
    }

    pub(super) async fn delete_partitions(
        &self,
        table: TableAddress,
        partitions: Vec<PartitionSpec>,
        if_exists: bool,
        request: RequestId,
    ) -> Result<LocalTable> {
        let fields = self.table_fields(&table.to_name()).await?;
        let Some(stored) = self.table_of_other_format(&table).await? else {
            let what = "dropping the partitions of a Delta table, a view or a location";
            return Err(unsupported(what, "DELETE FROM … WHERE removes rows of a Delta table"));
        };
        let (keys, mut conditions) = (stored.partition_fields(&fields), Vec::new());
        for partition in partitions {
            let equality = |(name, value): (String, Expression)| {
                let value = value.cast(find_key(&keys, &name)?.data_type.clone());
                Ok(Expression::call("<=>", vec![Expression::column(name), value]))
            };
            let condition = joined("and", partition.into_iter().map(equality).collect::<Result<_>>()?);
            if !if_exists && self.matching_partitions(&table, &keys, condition.clone()).await?.is_none() {
                return Err(spark_error("PARTITIONS_NOT_FOUND", "The table lacks a partition. Say DROP IF EXISTS."));
            }
            conditions.push(condition);
        }
        let (target, mut plan) = (ChangeTarget { table, alias: None, plan_ids: Vec::new() }, Plan::default());
        let condition = Some(joined("or", conditions));
        let delete = ChangeClause { rows: ClauseRows::Matched, condition, effect: ClauseEffect::Delete };
        let Command::Write { input, write } = RowChange::command(target, None, vec![delete], &mut plan)? else {
            return Err(Error::bug("a DELETE is no write"));
        };
        Box::pin(self.write_rows(plan, input, write, request)).await.map(|_| LocalTable::default())
    }

    /// Finds a table without a location that its author has not asked to be a Delta table.
    pub(super) async fn table_of_other_format(&self, table: &TableAddress) -> Result<Option<DeltaTable>> {
        let folder = self.folder_of(table)?;
        Ok(match self.entry(&folder).await? {
            _ if self.session.is_view(&table.to_name()) => None,
            StoredEntry::Delta(description) => {
                Some(DeltaTable { folder, description }).filter(|it| it.property(PROVIDER).is_some())
            }
            _ => None,
        })
    }
}

/// Joins conditions in a balanced tree. No conditions choose nothing.
pub(super) fn joined(operator: &str, mut all: Vec<Expression>) -> Expression {
    if all.len() < 2 {
        return all.pop().unwrap_or_else(|| Literal::Boolean(false).into());
    }
    let rest = all.split_off(all.len() / 2);
    Expression::call(operator, vec![joined(operator, all), joined(operator, rest)])
}

pub(super) fn find_key<'k>(keys: &[&'k StructField], name: &str) -> Result<&'k StructField> {
    let missing = || spark_error("DELTA_NON_PARTITION_COLUMN_REFERENCE", format!("`{name}` is no partition column."));
    keys.iter().copied().find(|key| key.name.eq_ignore_ascii_case(name)).ok_or_else(missing)
}

fn named_keys<'k>(condition: &Expression, keys: &[&'k StructField]) -> Result<Vec<&'k StructField>> {
    let (mut pending, mut named) = (vec![condition], Vec::new());
    while let Some(part) = pending.pop() {
        part.push_children(&mut pending);
        match part {
            Expression::Subquery { .. } => return Err(unsupported("a subquery that chooses partitions", "")),
            Expression::Attribute { name, .. } if let Some(name) = name.last() => match find_key(keys, name) {
                Err(_) if ["current_date", "current_timestamp"].contains(&name.to_lowercase().as_str()) => {}
                key => named.push(key?),
            },
            _ => {}
        }
    }
    Ok(keys.iter().copied().filter(|key| named.contains(key)).collect())
}

/// Writes `a IN (1, 2) AND (b IN (3)) OR a IN (4) AND (…)`: values with the same rest share a list.
fn is_among(keys: &[&StructField], rows: Vec<&[Option<String>]>) -> String {
    let [key, others @ ..] = keys else { return "true".into() };
    let (mut by_value, mut by_rest) = (BTreeMap::<_, Vec<_>>::new(), BTreeMap::<_, Vec<_>>::new());
    for (value, rest) in rows.into_iter().filter_map(<[_]>::split_first) {
        by_value.entry(value).or_default().push(rest);
    }
    let (name, mut terms) = (quoted(&key.name), Vec::new());
    for (value, rows) in by_value {
        let rest = is_among(others, rows);
        match value.as_deref().map(quoted_text) {
            Some(value) => by_rest.entry(rest).or_default().push(format!("{value}::{}", type_name(&key.data_type))),
            None => terms.push(format!("{name} IS NULL AND ({rest})")),
        }
    }
    terms.extend(by_rest.iter().map(|(rest, values)| format!("{name} IN ({}) AND ({rest})", values.join(", "))));
    terms.join(" OR ")
}

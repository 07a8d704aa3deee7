//! Keeps the rows of a relation for a cache or a checkpoint, and reads them again.
//!
//! The engine keeps columns by position. Their names in Spark travel beside, as [`KeptColumn`]s.

use std::sync::Arc;

use arrow::datatypes::{Field, Schema};
use datafusion::common::{Result, internal_datafusion_err};
use datafusion::logical_expr::{Expr, LogicalPlan, LogicalPlanBuilder, lit};
use shoal_arrow::error::external;
use shoal_engine::{KeptId, KeptRows, TableRequest};
use shoal_spark_functions::{CastMode, cast};
use shoal_spark_plan::{KeptColumn, KeptRelation, Query, RelationId, RelationKind, SparkType, StructField};
use shoal_types::{Error, wire};

use crate::column::{OutputColumn, SparkColumn, Visibility};
use crate::relations::OWN_ROWS;
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

/// Returns the id under which a query keeps its rows, if it does.
pub(crate) fn kept_id(query: &Query) -> shoal_types::Result<Option<KeptId>> {
    let RelationKind::Keep { id: Some(id), .. } = &query.plan[query.root].kind else { return Ok(None) };
    wire::decode(id).map(Some)
}

pub(crate) fn kept_requests(query: &Query) -> shoal_types::Result<Vec<TableRequest>> {
    let requests = query.plan.all_relations()?.into_iter().filter_map(|relation| match &relation.kind {
        RelationKind::Kept(kept) => Some(wire::decode(&kept.rows).map(KeptRows::request)),
        _ => None,
    });
    requests.collect()
}

/// Returns the columns that a [`RelationKind::Keep`] would keep, given the fields that it has without an id.
pub fn kept_columns(fields: Vec<StructField>) -> shoal_types::Result<Vec<KeptColumn>> {
    let column = |field: StructField| {
        let names = serde_json::from_str(field.metadata.as_deref().unwrap_or_default());
        let (metadata, qualifier, places, is_visible, original) = names.map_err(|why| Error::bug(why.to_string()))?;
        Ok(KeptColumn { field: StructField { metadata, ..field }, qualifier, places, is_visible, original })
    };
    fields.into_iter().map(column).collect()
}

impl Resolver<'_> {
    /// Returns a relation whose columns have all their names as metadata, for [`kept_columns`].
    pub(crate) fn columns_to_keep(&mut self, input: RelationId) -> Result<ResolvedRelation> {
        let rows = self.without_dropped(input)?;
        let described = |column: &SparkColumn| {
            let original = rows.columns.iter().position(|other| other.original() == column.original());
            let names = (&column.metadata, &column.qualifier, &column.plan_ids, column.is_visible(), original);
            let metadata = Some(serde_json::to_string(&names).map_err(|why| internal_datafusion_err!("{why}"))?);
            Ok(SparkColumn { metadata, visibility: Visibility::Visible, ..column.clone() })
        };
        Ok(ResolvedRelation { columns: rows.columns.iter().map(described).collect::<Result<_>>()?, ..rows })
    }

    pub(crate) fn rows_to_keep(&mut self, input: RelationId) -> Result<LogicalPlan> {
        let rows = self.without_dropped(input)?;
        let rows = self.in_sorted_partitions(rows)?;
        let (context, mut exprs) = (self.context(rows.plan.schema()), Vec::new());
        for (at, column) in rows.columns.iter().enumerate() {
            let value = rows.value(column)?;
            let stored = stored_type(&value.data_type);
            exprs.push(cast(value, &stored, CastMode::Ansi, context)?.expr.alias(stored_name(at)));
        }
        if exprs.is_empty() {
            exprs.push(lit(true));
        }
        LogicalPlanBuilder::from(rows.plan).project(exprs)?.build()
    }

    /// `use_number` tells this use of the rows from others.
    pub(crate) fn kept(&mut self, kept: &KeptRelation, use_number: u32) -> Result<ResolvedRelation> {
        let fields = kept.columns.iter().enumerate().map(|(at, KeptColumn { field, .. })| {
            Field::new(stored_name(at), stored_type(&field.data_type).to_arrow(), field.is_nullable)
        });
        let rows: KeptRows = wire::decode(&kept.rows).map_err(external)?;
        let scan = rows.scan(&self.new_id(OWN_ROWS), Arc::new(Schema::new(Vec::from_iter(fields))), self.session)?;
        let (context, mut outputs) = (self.context(scan.schema()), Vec::<OutputColumn>::new());
        for (kept, stored) in kept.columns.iter().cloned().zip(scan.schema().columns()) {
            let KeptColumn { field, qualifier, mut places, is_visible, original } = kept;
            places.iter_mut().for_each(|place| place.use_number = place.use_number.wrapping_mul(65_599) ^ use_number);
            let column = SparkColumn {
                qualifier,
                plan_ids: places,
                metadata: field.metadata,
                visibility: if is_visible { Visibility::Visible } else { Visibility::Hidden },
                copy_of: outputs.get(original).map(|first| first.column.id.clone()),
                ..self.new_column(field.name)
            };
            let value = cast(context.value(Expr::Column(stored), "")?, &field.data_type, CastMode::Ansi, context)?;
            outputs.push(OutputColumn { column, expr: value.expr });
        }
        self.project(ResolvedRelation::new(scan, Vec::new()), outputs)
    }

    fn without_dropped(&mut self, input: RelationId) -> Result<ResolvedRelation> {
        let mut rows = self.relation(input)?;
        rows.columns.retain(|column| column.visibility != Visibility::Dropped);
        Ok(rows)
    }
}

fn stored_name(position: usize) -> String {
    format!("c{position}")
}

/// A scan matches the fields of structs by name, so those whose names repeat are stored under their positions.
fn stored_type(data_type: &SparkType) -> SparkType {
    use SparkType::{Array, Map, Struct};
    let inner = |of| Box::new(stored_type(of));
    match data_type {
        Array { element, contains_null } => Array { element: inner(element), contains_null: *contains_null },
        Map { key, value, contains_null } => {
            Map { key: inner(key), value: inner(value), contains_null: *contains_null }
        }
        Struct(fields) => {
            let names: std::collections::BTreeSet<_> = fields.iter().map(|field| &field.name).collect();
            let stored = fields.iter().enumerate().map(|(at, field)| {
                let name = if names.len() < fields.len() { stored_name(at) } else { field.name.clone() };
                StructField { name, data_type: stored_type(&field.data_type), ..field.clone() }
            });
            Struct(stored.collect())
        }
        other => other.clone(),
    }
}

//! Relations that rename or drop columns.

use datafusion::common::Result;
use shoal_spark_functions::error;
use shoal_spark_plan::{Expression, RelationId};

use crate::column::{OutputColumn, SparkColumn};
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;
use crate::scope::NameScope;

impl Resolver<'_> {
    pub(crate) fn alias(&mut self, input: RelationId, alias: &str) -> Result<ResolvedRelation> {
        let mut input = self.relation(input)?;
        input.columns.retain(|column| column.is_visible() || self.partition_columns.contains_key(&column.id));
        for column in &mut input.columns {
            column.qualifier = vec![alias.to_owned()];
        }
        Ok(input)
    }

    pub(crate) fn rename_all(&mut self, input: RelationId, names: &[String]) -> Result<ResolvedRelation> {
        let input = self.relation(input)?;
        let (columns, given) = (input.visible().count(), names.len());
        if columns != given {
            let what = format!("The number of names, {given}, does not match the number of columns, {columns}.");
            return Err(error("ASSIGNMENT_ARITY_MISMATCH", what));
        }
        let outputs = input.visible().zip(names).map(|(column, name)| self.renamed(column, name)).collect();
        self.project(input, outputs)
    }

    /// Applies the renames one after the other. A name that no column has is no error.
    pub(crate) fn rename(&mut self, input: RelationId, renames: &[(String, String)]) -> Result<ResolvedRelation> {
        let input = self.relation(input)?;
        let rename = |column: &SparkColumn| {
            let mut name = None;
            for (old, new) in renames {
                if self.settings.same_name(name.unwrap_or(&column.name), old) {
                    name = Some(new);
                }
            }
            name.map_or_else(|| column.keep(), |name| self.renamed(column, name))
        };
        let outputs = input.visible().map(rename).collect();
        self.project(input, outputs)
    }

    /// As in Spark, whatever is no column of the input drops nothing.
    pub(crate) fn drop(
        &mut self,
        input: RelationId,
        columns: &[Expression],
        names: &[String],
    ) -> Result<ResolvedRelation> {
        let input = self.relation(input)?;
        let (scope, mut dropped) = (NameScope::new(&[&input])?, Vec::new());
        for column in columns {
            if let Expression::Attribute { name, plan_id } = column
                && let Some((column, parts)) = scope.find(name, *plan_id, self.settings)?
                && parts == name.len()
            {
                dropped.push(column.original());
            }
        }
        let is_named = |column: &SparkColumn| names.iter().any(|name| self.settings.same_name(&column.name, name));
        let kept = input.visible().filter(|column| !dropped.contains(&column.original()) && !is_named(column));
        let outputs = kept.map(SparkColumn::keep).collect();
        self.project(input, outputs)
    }

    fn renamed(&self, column: &SparkColumn, name: &str) -> OutputColumn {
        OutputColumn {
            column: SparkColumn { metadata: column.metadata.clone(), ..self.new_column(name) },
            expr: column.expr(),
        }
    }
}

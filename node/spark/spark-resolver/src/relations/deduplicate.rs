//! `distinct` and `dropDuplicates`.

use datafusion::common::Result;
use datafusion::logical_expr::LogicalPlanBuilder;
use shoal_spark_plan::RelationId;

use super::{check_comparable, not_among};
use crate::column::OutputColumn;
use crate::resolved::ResolvedRelation;
use crate::resolver::Resolver;

impl Resolver<'_> {
    /// Keeps the first row for each value of the named columns.
    pub(crate) fn deduplicate(&mut self, input: RelationId, names: Option<&[String]>) -> Result<ResolvedRelation> {
        let input = self.relation(input)?;
        let Some(names) = names else { return self.distinct(input) };
        let is_named = |name: &str, wanted: &String| self.settings.same_name(name, wanted);
        if let Some(name) = names.iter().find(|name| !input.visible().any(|column| is_named(&column.name, name))) {
            return Err(not_among(name, input.visible()));
        }
        let (mut keys, mut outputs) = (Vec::new(), Vec::new());
        for column in input.visible() {
            let value = input.value(column)?;
            if names.iter().any(|name| is_named(&column.name, name)) {
                keys.push(value);
                outputs.push(column.keep());
            } else {
                let expr = self.context(input.plan.schema()).call("first", vec![value])?.expr;
                outputs.push(OutputColumn { column: column.clone(), expr });
            }
        }
        if keys.is_empty() {
            return input.slice(0, Some(1));
        }
        check_comparable(&keys)?;
        self.aggregate(input, keys.into_iter().map(|key| key.expr).collect(), outputs)
    }

    pub(super) fn distinct(&mut self, input: ResolvedRelation) -> Result<ResolvedRelation> {
        let input = input.only_visible()?;
        if input.columns.is_empty() {
            return input.slice(0, Some(1));
        }
        check_comparable(&input.values()?)?;
        Ok(ResolvedRelation { plan: LogicalPlanBuilder::from(input.plan).distinct()?.build()?, ..input })
    }
}

//! The `PIVOT` and `UNPIVOT` clauses.

use shoal_spark_plan::{Aggregate, Expression, Grouping, Pivot, RelationId, RelationKind, Unpivot, unsupported};
use shoal_types::Result;

use crate::parser::SqlParser;

impl SqlParser<'_> {
    /// Parses `(sum(v) FOR k IN (1 AS a, 2))`.
    pub(crate) fn pivot(&mut self, input: RelationId) -> Result<RelationId> {
        self.expect("(")?;
        let outputs = self.list(Self::named_expression)?;
        self.expect("FOR")?;
        let column = self.postfix()?;
        self.expect("IN")?;
        let values = Some(self.closed(|parser| parser.bracketed_list(Self::named_expression))?);
        let grouping = Grouping::Pivot(Pivot { column, values, groups_by_others: true });
        let aggregate = Aggregate { input, keys: Vec::new(), grouping, outputs, is_select_list: false };
        let pivoted = self.plan.add(RelationKind::Aggregate(Box::new(aggregate)))?;
        self.aliased(pivoted)
    }

    /// Parses `[INCLUDE NULLS] (value FOR name IN (a, b AS c))`.
    pub(crate) fn unpivot(&mut self, input: RelationId) -> Result<RelationId> {
        let includes_nulls = self.eat_any(&["INCLUDE NULLS", "EXCLUDE NULLS"]) == Some("INCLUDE NULLS");
        self.expect("(")?;
        if self.sees("(") {
            return Err(unsupported("UNPIVOT into several columns of values", "use stack()"));
        }
        let value_name = self.identifier()?;
        self.expect("FOR")?;
        let variable_name = self.identifier()?;
        self.expect("IN")?;
        let column = |parser: &mut Self| {
            let column = Expression::Attribute { name: parser.name()?, plan_id: None };
            Ok(parser.alias()?.into_iter().fold(column, Expression::alias))
        };
        let values = Some(self.closed(|parser| parser.bracketed_list(column))?);
        let unpivot = Unpivot { input, ids: None, values, variable_name, value_name, includes_nulls };
        let unpivoted = self.plan.add(RelationKind::Unpivot(Box::new(unpivot)))?;
        self.aliased(unpivoted)
    }
}

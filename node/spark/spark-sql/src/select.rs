//! One `SELECT`, from its hints to `QUALIFY`.

use shoal_spark_plan::{Aggregate, Expression, Grouping, RelationId, RelationKind, unsupported};
use shoal_types::Result;

use crate::parser::SqlParser;
use crate::primary::begins_operand;

/// The column that holds the condition of `QUALIFY` until the rows are filtered.
const QUALIFIES: &str = "__qualifies";

impl SqlParser<'_> {
    /// Parses what follows `SELECT`. `from` is a `FROM` clause that stood before it.
    pub(crate) fn select(&mut self, from: Option<RelationId>) -> Result<RelationId> {
        self.find_named_windows()?;
        let hints = self.hints()?;
        if self.sees("TRANSFORM (") && self.token(self.peek(1).next).is_any(&["USING", "ROW"]) {
            return Err(unsupported("SELECT TRANSFORM", "use mapInPandas, or 'shoal run'"));
        }
        let is_distinct = self.eat("DISTINCT");
        if self.peek(1).is("*") || begins_operand(self.peek(1)) {
            self.eat("ALL");
        }
        let mut outputs = self.list(Self::select_item)?;
        let mut input = match from {
            Some(from) => from,
            None if self.eat("FROM") => self.tables_and_joins()?,
            None => self.plan.add(RelationKind::OneRow)?,
        };
        input = self.lateral_views(input)?;
        if let Some(condition) = self.after("WHERE", Self::expression)? {
            input = self.plan.add(RelationKind::Filter { input, condition })?;
        }
        let groups = self.after("GROUP BY", Self::grouping)?;
        let having = self.after("HAVING", Self::expression)?;
        self.skip_named_windows()?;
        let qualify = self.after("QUALIFY", Self::expression)?;
        let has_qualify = qualify.is_some();
        outputs.extend(qualify.map(|condition| condition.alias(QUALIFIES)));

        // `HAVING` without `GROUP BY` makes one group of all rows.
        input = self.plan.add(match groups.or_else(|| having.is_some().then(|| (Vec::new(), Grouping::Keys))) {
            Some((keys, grouping)) => {
                RelationKind::Aggregate(Box::new(Aggregate { input, keys, grouping, outputs, is_select_list: true }))
            }
            None => RelationKind::Project { input, expressions: outputs },
        })?;
        if let Some(condition) = having {
            input = self.plan.add(RelationKind::Having { input, condition })?;
        }
        if has_qualify {
            input = self.plan.add(RelationKind::Filter { input, condition: Expression::column(QUALIFIES) })?;
            input = self.plan.add(RelationKind::Drop { input, columns: Vec::new(), names: vec![QUALIFIES.into()] })?;
        }
        if is_distinct {
            input = self.plan.add(RelationKind::Deduplicate { input, columns: None })?;
        }
        let hinted = |input, (name, parameters)| self.plan.add(RelationKind::Hint { input, name, parameters });
        hints.into_iter().rev().try_fold(input, hinted)
    }

    fn select_item(&mut self) -> Result<Expression> {
        if self.token(self.at - 1).is(",") && self.sees("FROM") && begins_operand(self.peek(1)) {
            return Err(self.error("TRAILING_COMMA_IN_SELECT", "Trailing comma detected in SELECT clause. Remove it."));
        }
        self.named_expression()
    }

    /// Parses `/*+ BROADCAST(a), COALESCE(1) */`.
    fn hints(&mut self) -> Result<Vec<(String, Vec<Expression>)>> {
        let mut hints = Vec::new();
        while self.eat("/*+") {
            while !self.eat("*/") {
                hints.push((self.identifier()?, if self.sees("(") { self.arguments()? } else { Vec::new() }));
                self.eat(",");
            }
        }
        Ok(hints)
    }
}

//! Queries: common table expressions, set operations, and the clauses that order and cut their rows.

use shoal_spark_plan::{RelationId, RelationKind, SetOperation, SetOperator, SortOrder, unsupported};
use shoal_types::Result;

use crate::literal::integer_of;
use crate::parser::SqlParser;
use crate::primary::begins_operand;
use crate::token::Token;

/// What may follow a query in brackets, within a larger query.
const CONTINUATIONS: [&str; 14] = [
    "",
    ")",
    ";",
    "UNION",
    "EXCEPT",
    "MINUS",
    "INTERSECT",
    "ORDER",
    "SORT",
    "CLUSTER",
    "DISTRIBUTE",
    "LIMIT",
    "OFFSET",
    "|>",
];

/// Returns for each token whether a query begins with it.
///
/// It does with the second bracket of `((SELECT 1) UNION SELECT 2)`, and not with that of `((SELECT 1) + 2)`.
pub(crate) fn beginnings(tokens: &[Token<'_>]) -> Vec<bool> {
    let mut begins = vec![false; tokens.len()];
    for (at, pair) in tokens.windows(2).enumerate().rev() {
        let (token, second) = (pair[0], pair[1]);
        begins[at] = match token.is("(") {
            true => begins[at + 1] && tokens[token.next].is_any(&CONTINUATIONS),
            false => token.is("SELECT") || token.is_any(&["WITH", "VALUES", "TABLE", "FROM"]) && begins_operand(second),
        };
    }
    begins
}

impl SqlParser<'_> {
    pub(crate) fn query(&mut self) -> Result<RelationId> {
        self.nested(|parser| {
            let (tables, windows) = (parser.tables.len(), std::mem::take(&mut parser.windows));
            parser.common_tables()?;
            let rows = parser.union()?;
            let query = parser.organization(rows)?;
            if parser.sees("|>") {
                return Err(unsupported("the pipe syntax of SQL", "write the steps as common table expressions"));
            }
            parser.tables.truncate(tables);
            parser.windows = windows;
            Ok(query)
        })
    }

    /// Parses `WITH …` if it comes next, and brings its names into scope.
    pub(crate) fn common_tables(&mut self) -> Result<()> {
        if self.sees("WITH RECURSIVE") && !self.peek(2).is_any(&["AS", "("]) {
            return Err(unsupported("WITH RECURSIVE", "repeat the step in a loop of the program"));
        }
        let outer = self.tables.len();
        let common_table = |parser: &mut Self| {
            let name = parser.identifier()?;
            if parser.tables[outer..].iter().any(|(other, _)| other.eq_ignore_ascii_case(&name)) {
                let what = format!("CTE definition can't have duplicate names: `{name}`.");
                return Err(parser.error("DUPLICATED_CTE_NAMES", &what));
            }
            let columns = parser.column_names()?;
            parser.eat("AS");
            let query = parser.bracketed(Self::query)?;
            let table = parser.renamed(query, name.clone(), columns)?;
            parser.tables.push((name, table));
            Ok(())
        };
        self.after("WITH", |parser| parser.list(common_table)).map(drop)
    }

    fn union(&mut self) -> Result<RelationId> {
        let mut left = self.intersection()?;
        while let Some(word) = self.eat_any(&["UNION", "EXCEPT", "MINUS"]) {
            let operator = if word == "UNION" { SetOperator::Union } else { SetOperator::Except };
            left = self.set_operation(left, operator, Self::intersection)?;
        }
        Ok(left)
    }

    fn intersection(&mut self) -> Result<RelationId> {
        let mut left = self.simple_query()?;
        while self.eat("INTERSECT") {
            left = self.set_operation(left, SetOperator::Intersect, Self::simple_query)?;
        }
        Ok(left)
    }

    fn set_operation(
        &mut self,
        left: RelationId,
        operator: SetOperator,
        operand: fn(&mut Self) -> Result<RelationId>,
    ) -> Result<RelationId> {
        let is_all = self.eat_any(&["ALL", "DISTINCT"]) == Some("ALL");
        let right = operand(self)?;
        let operation = SetOperation { left, right, operator, is_all, by_name: false, allows_missing_columns: false };
        self.plan.add(RelationKind::SetOperation(operation))
    }

    fn simple_query(&mut self) -> Result<RelationId> {
        match self.eat_any(&["SELECT", "FROM", "VALUES", "TABLE", "("]) {
            Some("SELECT") => self.select(None),
            Some("FROM") => {
                let from = self.tables_and_joins()?;
                if self.eat("SELECT") { self.select(Some(from)) } else { Ok(from) }
            }
            Some("VALUES") => self.values().and_then(|values| self.aliased(values)),
            Some("TABLE") => self.name().and_then(|name| self.table(name)),
            Some(_) => self.closed(Self::query),
            None => Err(self.expected("a query")),
        }
    }

    /// Parses `ORDER BY` and its kin, `LIMIT` and `OFFSET`.
    fn organization(&mut self, mut input: RelationId) -> Result<RelationId> {
        if let Some(order) = self.after("ORDER BY", Self::sort_orders)? {
            input = self.plan.add(RelationKind::Sort { input, order, is_global: true })?;
        } else if self.eat("CLUSTER BY") {
            let (mut by, mut order) = (Vec::new(), Vec::new());
            for key in self.list(|parser| parser.measured(Self::expression))? {
                by.push(self.copy(&key.expression, key.bytes)?);
                order.push(SortOrder { child: key.expression, is_ascending: true, nulls_first: true });
            }
            input = self.plan.add(RelationKind::Repartition { input, partitions: None, by })?;
            input = self.plan.add(RelationKind::Sort { input, order, is_global: false })?;
        } else {
            if let Some(by) = self.after("DISTRIBUTE BY", |parser| parser.list(Self::expression))? {
                input = self.plan.add(RelationKind::Repartition { input, partitions: None, by })?;
            }
            if let Some(order) = self.after("SORT BY", Self::sort_orders)? {
                input = self.plan.add(RelationKind::Sort { input, order, is_global: false })?;
            }
        }
        self.skip_named_windows()?;
        let limit = if self.eat("LIMIT ALL") { None } else { self.after("LIMIT", Self::row_count)? };
        if let Some(rows) = self.after("OFFSET", Self::row_count)? {
            input = self.plan.add(RelationKind::Offset { input, rows })?;
        }
        limit.map_or(Ok(input), |rows| self.plan.add(RelationKind::Limit { input, rows }))
    }

    pub(crate) fn row_count(&mut self) -> Result<u64> {
        let count = integer_of(&self.value()?);
        let count = count.ok_or_else(|| unsupported("other counts of rows than whole numbers and parameters", ""))?;
        u64::try_from(count).map_err(|_| {
            let what = format!("The number of rows must be equal to or greater than 0, but got {count}.");
            self.error("INVALID_LIMIT_LIKE_EXPRESSION.IS_NEGATIVE", &what)
        })
    }
}

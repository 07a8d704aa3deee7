//! A table as the argument of a table function: `TABLE(orders) PARTITION BY shop ORDER BY day`.

use shoal_spark_plan::{Expression, SubqueryKind};
use shoal_types::Result;

use crate::parser::SqlParser;

impl SqlParser<'_> {
    /// Parses a table, or else any expression.
    pub(crate) fn table_or_expression(&mut self) -> Result<Expression> {
        if !(self.sees("TABLE (") && self.eat("TABLE")) {
            return self.expression();
        }
        let relation = match self.sees_query(1) {
            true => self.bracketed(Self::query)?,
            false => self.bracketed(Self::name).and_then(|name| self.table(name))?,
        };
        let partition = match self.eat("WITH SINGLE PARTITION") {
            true => Some(Vec::new()),
            false => self.after("PARTITION BY", |parser| parser.one_or_bracketed(Self::expression))?,
        };
        let is_ordered = partition.is_some() && self.eat("ORDER BY");
        let order = if is_ordered { self.one_or_bracketed(Self::sort_order)? } else { Vec::new() };
        Ok(Expression::Subquery { relation, kind: SubqueryKind::Table { partition, order } })
    }

    fn one_or_bracketed<T>(&mut self, item: fn(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        self.nested(|parser| if parser.sees("(") { parser.bracketed_list(item) } else { Ok(vec![item(parser)?]) })
    }
}

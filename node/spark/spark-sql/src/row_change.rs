//! `DELETE`, `UPDATE` and `MERGE`.

use shoal_spark_plan::{
    ChangeClause, ChangeTarget, ClauseEffect, ClauseRows, Command, MergeSource, RowChange, TableAddress,
};
use shoal_types::Result;

use crate::parser::SqlParser;

impl SqlParser<'_> {
    pub(crate) fn delete(&mut self) -> Result<Command> {
        self.expect("FROM")?;
        let target = self.change_target()?;
        self.change_where(target, ClauseEffect::Delete)
    }

    pub(crate) fn update(&mut self) -> Result<Command> {
        let (target, effect) = (self.change_target()?, self.assignments()?);
        self.change_where(target, effect)
    }

    pub(crate) fn merge(&mut self) -> Result<Command> {
        let evolves_schema = self.eat("WITH SCHEMA EVOLUTION");
        self.expect("INTO")?;
        let target = self.change_target()?;
        self.expect("USING")?;
        let input = self.table_factor()?;
        self.expect("ON")?;
        let (on, mut clauses) = (self.expression()?, Vec::new());
        while self.eat("WHEN") {
            clauses.push(self.merge_clause()?);
        }
        RowChange::command(target, Some(MergeSource { input, on, evolves_schema }), clauses, self.plan)
    }

    fn change_target(&mut self) -> Result<ChangeTarget> {
        let table = TableAddress::of(self.name()?);
        let alias = if self.sees("SET") { None } else { self.alias()? };
        Ok(ChangeTarget { table, alias, plan_ids: Vec::new() })
    }

    fn change_where(&mut self, target: ChangeTarget, effect: ClauseEffect) -> Result<Command> {
        let condition = self.after("WHERE", Self::expression)?;
        RowChange::command(target, None, vec![ChangeClause { rows: ClauseRows::Matched, condition, effect }], self.plan)
    }

    fn merge_clause(&mut self) -> Result<ChangeClause> {
        let rows = match self.eat_any(&["MATCHED", "NOT MATCHED BY SOURCE", "NOT MATCHED BY TARGET", "NOT MATCHED"]) {
            Some("MATCHED") => ClauseRows::Matched,
            Some("NOT MATCHED BY SOURCE") => ClauseRows::OnlyInTarget,
            Some(_) => ClauseRows::OnlyInSource,
            None => return Err(self.expected("MATCHED or NOT MATCHED")),
        };
        let condition = self.after("AND", Self::expression)?;
        self.expect("THEN")?;
        let effect = match rows {
            ClauseRows::OnlyInSource => self.inserted_values()?,
            _ if self.eat("DELETE") => ClauseEffect::Delete,
            ClauseRows::Matched if self.eat("UPDATE SET *") => ClauseEffect::AssignAll,
            _ => self.expect("UPDATE").and_then(|()| self.assignments())?,
        };
        Ok(ChangeClause { rows, condition, effect })
    }

    fn assignments(&mut self) -> Result<ClauseEffect> {
        self.expect("SET")?;
        let assignment = |parser: &mut Self| {
            let name = parser.name()?;
            parser.expect("=")?;
            Ok((name, parser.expression()?))
        };
        self.list(assignment).map(ClauseEffect::Assign)
    }

    fn inserted_values(&mut self) -> Result<ClauseEffect> {
        self.expect("INSERT")?;
        if self.eat("*") {
            return Ok(ClauseEffect::AssignAll);
        }
        let names = self.bracketed_list(Self::name)?;
        self.expect("VALUES")?;
        let values = self.bracketed_list(Self::expression)?;
        if names.len() != values.len() {
            let what = format!("{} columns get {} values.", names.len(), values.len());
            return Err(self.error("MERGE_INSERT_VALUE_COUNT_MISMATCH", &what));
        }
        Ok(ClauseEffect::Assign(names.into_iter().zip(values).collect()))
    }
}

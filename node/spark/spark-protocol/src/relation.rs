//! Decodes relations.

mod operators;
mod sources;

use bytes::Bytes;
use shoal_spark_plan::{PLAN_DEPTH_MAX, RelationId, RelationKind, Statement, with_stack};
use shoal_spark_sql::{SqlBindings, parse_statement, substitute};
use shoal_types::Result;

use crate::catalog::catalog_command;
use crate::decoder::{PlanDecoder, decode, invalid, missing, too_large};
use crate::messages::MapEntry;
use crate::messages::relations::{self as messages, RelationKind as Kind};

impl PlanDecoder<'_> {
    pub(crate) fn relation(&mut self, bytes: Bytes) -> Result<RelationId> {
        match self.statement(bytes)? {
            Statement::Query(id) => Ok(id),
            Statement::Command(_) => Err(invalid("a command stands where rows are needed")),
        }
    }

    /// Decodes a relation. Those of the catalogue, and some of SQL, are commands.
    pub(crate) fn statement(&mut self, bytes: Bytes) -> Result<Statement> {
        self.statement_with(bytes, Vec::new())
    }

    /// `named` are the DataFrames that SQL may read as tables.
    fn statement_with(&mut self, bytes: Bytes, named: Vec<(String, RelationId)>) -> Result<Statement> {
        let messages::Relation { common, kind } = decode(bytes.clone())?;
        let plan_id = decode::<messages::RelationCommon>(common)?.plan_id;
        if let Some((id, _)) = plan_id.and_then(|id| self.relations.get(&id)).filter(|(_, known)| *known == bytes) {
            return Ok(Statement::Query(*id));
        }
        if self.relation_depth >= PLAN_DEPTH_MAX {
            let what = format!("The plan is a chain of more than {PLAN_DEPTH_MAX} calls.");
            return Err(too_large(what, "use withColumns or one select, or write an intermediate result to a table"));
        }
        let kind = kind.ok_or_else(|| missing("relation"))?;
        self.relation_depth += 1;
        let statement = with_stack(|| self.add(kind, plan_id, named));
        self.relation_depth -= 1;
        if let (Ok(Statement::Query(id)), Some(plan_id)) = (&statement, plan_id) {
            self.relations.insert(plan_id, (*id, bytes));
        }
        statement
    }

    fn add(&mut self, kind: Kind, plan_id: Option<i64>, named: Vec<(String, RelationId)>) -> Result<Statement> {
        let inner = match kind {
            Kind::Catalog(bytes) => Statement::Command(catalog_command(bytes)?),
            // Java asks for the first row of the catalogue's answers, which have one.
            Kind::Limit(limit) if let Some(bytes) = catalog_in(&limit.input) => {
                Statement::Command(catalog_command(bytes)?)
            }
            Kind::Extension(bytes) => self.delta_relation(bytes)?,
            Kind::Sql(sql) => self.sql(sql, named)?,
            Kind::WithRelations(with) => {
                let references = self.each(with.references, Self::relation)?;
                let named = references.into_iter().filter_map(|id| match &self.plan[id].kind {
                    RelationKind::Alias { alias, .. } => Some((alias.clone(), id)),
                    _ => None,
                });
                self.statement_with(with.root, named.collect())?
            }
            other => {
                // Spark draws a seed where the client gives none. This one is the same each time the DataFrame runs.
                let kind = self.operator(other, plan_id.unwrap_or_default())?;
                let plan_id = self.renumber(plan_id);
                return self.plan.add_with_plan_id(kind, plan_id).map(Statement::Query);
            }
        };
        match inner {
            Statement::Query(input) => {
                let plan_id = self.renumber(plan_id);
                self.plan.add_with_plan_id(RelationKind::Same { input }, plan_id).map(Statement::Query)
            }
            command @ Statement::Command(_) => Ok(command),
        }
    }

    pub(crate) fn sql(&mut self, sql: messages::Sql, relations: Vec<(String, RelationId)>) -> Result<Statement> {
        let mut bindings = SqlBindings { relations, ..SqlBindings::default() };
        // Clients before Spark 4 send literals.
        for entry in sql.args {
            let MapEntry { key, value } = decode(entry)?;
            bindings.named.push((key, self.literal(value)?.into()));
        }
        bindings.positional = self.each(sql.pos_args, |decoder, bytes| Ok(decoder.literal(bytes)?.into()))?;
        for entry in sql.named_arguments {
            let MapEntry { key, value } = decode(entry)?;
            bindings.named.push((key, self.expression(value)?));
        }
        bindings.positional.extend(self.expressions(sql.pos_arguments)?);
        parse_statement(&substitute(&sql.query, self.variables)?, &bindings, self.plan)
    }
}

fn catalog_in(relation: &Bytes) -> Option<Bytes> {
    match decode::<messages::Relation>(relation.clone()).ok()?.kind? {
        Kind::Catalog(bytes) => Some(bytes),
        _ => None,
    }
}

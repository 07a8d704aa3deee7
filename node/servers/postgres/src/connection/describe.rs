//! Tells the types of a statement's parameters, and its columns.

use arrow::ipc::reader::StreamReader;
use serde_json::json;
use shoal_runtime::{DescriptionDetail, SourceDescription};
use shoal_sql::postgres::{ColumnType, PgType};

use super::Connection;
use super::execute::PLAN_COLUMN;
use super::portal::{Portal, Prepared, Values};
use crate::decode::{encoded, typed_null};
use crate::error::{PgError, Result};
use crate::rows::Column;
use crate::statement::{Placeholder, Sql, StatementKind};

impl Connection {
    /// Has the engine infer the types that neither the client nor a cast gives. What it cannot tell is a text.
    pub(super) async fn typed_placeholders<'s>(&mut self, statement: &'s Prepared) -> Result<&'s [Placeholder]> {
        if let Some(typed) = statement.typed.get() {
            return Ok(typed);
        }
        let mut typed = statement.placeholders.clone();
        if typed.iter().any(|it| it.is_used && it.oid == 0) {
            let inferred = self.description(statement.planned(), &stand_ins(&typed)).await?.parameters;
            for field in StreamReader::try_new(&inferred[..], None)?.schema().fields() {
                if let Some(it) =
                    field.name().parse().ok().and_then(|number: usize| typed.get_mut(number.checked_sub(1)?))
                {
                    it.oid = ColumnType::of_field(field).oid();
                }
            }
        }
        typed.iter_mut().filter(|it| it.oid == 0).for_each(|it| it.oid = PgType::TEXT.oid);
        Ok(statement.typed.get_or_init(|| typed))
    }

    /// Returns the columns of a statement that gives rows.
    pub(super) async fn describe_statement(
        &mut self,
        statement: &Prepared,
        typed: &[Placeholder],
    ) -> Result<Option<Vec<Column>>> {
        self.check_not_failed(&statement.kind)?;
        let columns = match (&statement.kind, statement.promised.get()) {
            (_, Some(promised)) => return Ok(Some(promised.clone())),
            _ if let Some(returning) = &statement.adaptation.returning => {
                self.columns_of(&returning.description, &Vec::new()).await?
            }
            (StatementKind::Query, _) => self.columns_of(&statement.sql, &stand_ins(typed)).await?,
            (StatementKind::Show, _) => self.query(&statement.sql, &stand_ins(typed)).await?.columns,
            (other, _) => match self.known_columns(other) {
                Some(columns) => columns,
                None => return Ok(None),
            },
        };
        Ok(Some(statement.promised.get_or_init(|| columns).clone()))
    }

    /// The same for a portal. Its query starts here, so that it is planned only once.
    pub(super) async fn describe_portal(&mut self, portal: &mut Portal) -> Result<Option<Vec<Column>>> {
        let statement = portal.statement.clone();
        self.check_not_failed(&statement.kind)?;
        if let Some(returning) = &statement.adaptation.returning {
            return self.columns_of(&returning.description, &Vec::new()).await.map(Some);
        }
        if !matches!(statement.kind, StatementKind::Query | StatementKind::Show) {
            return Ok(self.known_columns(&statement.kind));
        }
        statement.last_told().take();
        let columns = self.rows_of(portal).await?.columns.clone();
        Ok(Some(statement.last_told().insert(columns).clone()))
    }

    pub(super) async fn columns_of(&mut self, sql: &Sql, values: &Values) -> Result<Vec<Column>> {
        let schema = self.description(sql, values).await?.schema;
        Column::all_of(&StreamReader::try_new(&schema[..], None)?.schema())
    }

    fn known_columns(&self, kind: &StatementKind) -> Option<Vec<Column>> {
        let one = |name: &str, base: PgType| Some(vec![Column { name: name.into(), pg_type: base.into() }]);
        match kind {
            StatementKind::Explain => one(PLAN_COLUMN, PgType::TEXT),
            StatementKind::Signal(signal, _) => one(signal.function(), PgType::BOOL),
            StatementKind::Fetch(fetch) if !fetch.is_move => {
                Some(self.portals.get(&fetch.name)?.rows.as_ref()?.columns.clone())
            }
            _ => None,
        }
    }

    async fn description(&mut self, sql: &Sql, values: &Values) -> Result<SourceDescription> {
        let (peer, source) = (self.peer.clone(), self.source(sql, values)?);
        let described =
            self.unless_interrupted(Box::pin(peer.describe_source(source, DescriptionDetail::Columns))).await?;
        described.map_err(|error| PgError::from(error).located(sql))
    }
}

/// Returns for each parameter a NULL of its type, or the request to infer that.
fn stand_ins(placeholders: &[Placeholder]) -> Values {
    let stand_in = |it: &Placeholder| match it.oid {
        _ if it.is_time_unit => encoded(&json!("day")),
        oid if it.is_in_series && [PgType::INT2.oid, PgType::INT4.oid, PgType::INT8.oid].contains(&oid) => {
            encoded(&json!(1))
        }
        0 => encoded(&json!({"null": "unknown"})),
        oid => typed_null(ColumnType::of_oid(oid).unwrap_or(PgType::TEXT.into())),
    };
    (1..).zip(placeholders).filter(|(_, it)| it.is_used).map(|(number, it)| (number, stand_in(it))).collect()
}

//! The messages of the extended protocol. Parse plans nothing, so the engine's errors come with a later message.

use pgwire::messages::extendedquery::{Bind, Close, Describe, Execute, Parse};
use shoal_sql::postgres::{ColumnType, PgType};

use super::Connection;
use super::portal::{Portal, Prepared};
use crate::decode::{Value, typed_null};
use crate::encode::Formats;
use crate::error::{PgError, Result, state};
use crate::replies::Reply;
use crate::statement::{Placeholder, StatementKind, split};
use crate::wire::MESSAGE_BYTES_MAX;

/// What Describe and Close say of a statement, and not of a portal.
pub(super) const OF_STATEMENT: u8 = b'S';

impl Connection {
    pub(super) fn parse(&mut self, message: Parse) -> Result<()> {
        let (name, mut statements) = (message.name.unwrap_or_default(), split(&message.query));
        self.check_new_statement(&name)?;
        self.statements.remove(&name);
        let statement = Prepared::new(statements.next().unwrap_or_default(), &message.type_oids)?;
        if statements.next().is_some() {
            return Err(PgError::new(state::SYNTAX_ERROR, "cannot insert multiple commands into a prepared statement"));
        }
        self.check_not_failed(&statement.kind)?;
        self.charge_held(&name, statement.held_bytes())?;
        if let Some(batch) = &mut self.batch {
            batch.prepared_since.insert(name.clone());
        }
        self.statements.insert(name, statement);
        self.wire.replies.push(Reply::ParseComplete);
        Ok(())
    }

    pub(super) async fn bind(&mut self, message: Bind) -> Result<()> {
        let statement = self.statement(&message.statement_name.unwrap_or_default())?;
        let (name, given) = (message.portal_name.unwrap_or_default(), message.parameters);
        self.check_not_failed(&statement.kind).and_then(|()| self.check_new_portal(&name))?;
        let (formats, mut placeholders) = (Formats(message.parameter_format_codes), &statement.placeholders[..]);
        if given.len() != placeholders.len() {
            return Err(PgError::protocol(format!(
                "{} values came for {} parameters",
                given.len(),
                placeholders.len()
            )));
        }
        formats.check(given.len())?;
        // The type of a NULL may decide that of a column.
        let is_query = matches!(statement.kind, StatementKind::Query);
        let is_promised = statement.promised.get().is_some();
        if is_promised || placeholders.iter().zip(&given).any(|(it, value)| it.oid == 0 && value.is_some()) {
            placeholders = self.typed_placeholders(&statement).await?;
        }
        let mut bytes = 0;
        let value = |(at, placeholder): (usize, &Placeholder)| {
            // A value of a type that is not known here is taken as a text.
            let pg_type = ColumnType::of_oid(placeholder.oid).unwrap_or(PgType::UNKNOWN.into());
            let json = match Value::decode(given[at].as_deref(), pg_type, formats.is_binary(at)) {
                Ok(Value::Null) if is_query && placeholder.oid != 0 => typed_null(pg_type),
                Ok(value) => value.to_json(pg_type.base),
                Err(error) => return Err(error.within(format!("parameter ${}", at + 1))),
            };
            bytes += json.get().len();
            if bytes > MESSAGE_BYTES_MAX {
                return Err(PgError::limit("the values are too long".into(), "send them with COPY FROM STDIN"));
            }
            Ok((at + 1, json))
        };
        let values = placeholders.iter().enumerate().filter(|(_, it)| it.is_used).map(value).collect::<Result<_>>()?;
        let portal = Portal::new(statement, values, Formats(message.result_column_format_codes));
        self.charge_held(&name, portal.held_bytes())?;
        self.portals.insert(name, portal);
        self.wire.replies.push(Reply::BindComplete);
        Ok(())
    }

    pub(super) async fn describe(&mut self, message: Describe) -> Result<()> {
        let name = message.name.unwrap_or_default();
        let (columns, formats) = if message.target_type == OF_STATEMENT {
            let statement = self.statement(&name)?;
            let placeholders = self.typed_placeholders(&statement).await?;
            let columns = self.describe_statement(&statement, placeholders).await?;
            self.wire.replies.parameter_description(placeholders.iter().map(|it| it.oid));
            (columns, Formats::default())
        } else {
            let mut portal = self.take_portal(&name)?;
            let columns = self.describe_portal(&mut portal).await?;
            (columns, self.portals.entry(name).or_insert(portal).formats.clone())
        };
        match columns {
            Some(columns) => self.wire.replies.row_description(&columns, &formats),
            None => self.wire.replies.push(Reply::NoData),
        }
        Ok(())
    }

    pub(super) async fn execute_portal(&mut self, message: Execute) -> Result<()> {
        let name = message.name.unwrap_or_default();
        let mut portal = self.take_portal(&name)?;
        if let Some(insert) = portal.statement.insert {
            return self.add_to_batch(portal, insert).await;
        }
        // A client sends Sync or Flush before it waits.
        let is_last = match &portal.statement.kind {
            StatementKind::Command(command) if command.stands_alone() => true,
            StatementKind::Command(_) | StatementKind::Declare(_) => self.wire.peek().await? == b'S',
            _ => false,
        };
        let rows_max = usize::try_from(message.max_rows).ok().filter(|rows| *rows > 0).unwrap_or(usize::MAX);
        self.execute(&mut portal, rows_max, is_last).await?;
        self.portals.entry(name).or_insert(portal);
        Ok(())
    }

    pub(super) fn close(&mut self, message: Close) {
        let name = message.name.unwrap_or_default();
        match message.target_type {
            OF_STATEMENT => drop(self.statements.remove(&name)),
            _ => drop(self.portals.remove(&name)),
        }
        self.wire.replies.push(Reply::CloseComplete);
    }
}

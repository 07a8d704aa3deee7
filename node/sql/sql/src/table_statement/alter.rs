//! Parses ALTER TABLE and ALTER VIEW.

use std::collections::BTreeMap;
use std::mem::take;

use datafusion::sql::sqlparser::ast::{Expr, Ident, ObjectName};
use datafusion::sql::sqlparser::parser::IsOptional;
use datafusion::sql::sqlparser::tokenizer::Token;

use super::definitions::property_key;
use super::parser::{ParseResult, StatementParser, refuse, refuse_unsupported, values_of};
use super::{DeclaredCheck, DeclaredColumns, TableAction};
use crate::limits::checked;
use crate::table_name::{TableName, is_bare, normalized_path};

const CHANGES: &str = "it can RENAME TO, SET SCHEMA, ADD, DROP, RENAME or ALTER a COLUMN, ADD or DROP a CONSTRAINT, \
     and SET or UNSET TBLPROPERTIES";

/// The changes of one ALTER TABLE. They take effect in their order, and as one commit.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct AlterTable {
    pub if_exists: bool,
    pub changes: Vec<TableChange>,
    /// The columns that are added or get another type, and the keys that are added after all other changes.
    pub columns: DeclaredColumns,
    /// Whether the foreign keys that reference a dropped key are dropped too.
    pub cascades: bool,
}

/// One change of a table's definition. `declared` is a position in [`AlterTable::columns`].
#[derive(Debug, Clone, PartialEq)]
pub enum TableChange {
    AddColumn { declared: usize, if_not_exists: bool },
    DropColumn { column: String, if_exists: bool },
    RenameColumn { column: String, to: String },
    SetType { column: String, declared: usize, using: Option<Box<Expr>> },
    SetNullable { column: String, is_nullable: bool },
    SetComment { column: String, text: String },
    SetDefault { column: String, value: Option<Box<Expr>> },
    RestartIdentity { column: String, first: Option<i64> },
    AddCheck(DeclaredCheck),
    DropCheck { name: String, if_exists: bool },
    SetProperties(BTreeMap<String, String>),
    UnsetProperties { keys: Vec<String>, if_exists: bool },
}

/// RENAME TO and SET SCHEMA.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rename {
    pub to: TableName,
    pub if_exists: bool,
    /// Whether the statement says VIEW. ALTER TABLE renames views too.
    pub needs_view: bool,
}

impl StatementParser {
    pub(super) fn alter(&mut self) -> ParseResult<(TableName, TableAction)> {
        if self.take("SOURCE") {
            return self.alter_source();
        }
        if self.take("SINK") {
            return refuse_unsupported(
                "ALTER SINK is not supported",
                "drop it and create it again, which delivers all rows anew",
            );
        }
        let needs_view = self.take("VIEW");
        if !needs_view && !self.take("TABLE") {
            return refuse_unsupported(
                format!("ALTER {} is not supported", self.inner.peek_token()),
                "use CREATE OR REPLACE",
            );
        }
        let if_exists = self.take("IF EXISTS");
        if self.inner.peek_nth_token_ref(1).token != Token::Period {
            self.take("ONLY");
        }
        let name = self.next_name()?;
        if let Some(to) = self.rename_target(&name)? {
            return Ok((name, TableAction::Rename(Rename { to, if_exists, needs_view })));
        }
        if self.take("OWNER TO") {
            return self
                .own_role()
                .map(|()| (name, TableAction::Alter(Box::new(AlterTable { if_exists, ..AlterTable::default() }))));
        }
        if needs_view {
            return refuse("ALTER VIEW can only RENAME TO and SET SCHEMA", "use CREATE OR REPLACE VIEW");
        }
        let mut alter = AlterTable { if_exists, ..AlterTable::default() };
        self.table_change(&mut alter)?;
        while self.inner.consume_token(&Token::Comma) {
            self.table_change(&mut alter)?;
        }
        if !alter.columns.identities.is_empty() {
            let hint = "declare it in CREATE TABLE, and copy the rows with INSERT";
            return refuse_unsupported("adding an identity or SERIAL column to a table is not supported", hint);
        }
        Ok((name, TableAction::Alter(Box::new(alter))))
    }

    /// Accepts only the caller as an owner, since that changes nothing.
    fn own_role(&mut self) -> ParseResult<()> {
        let user = self.settings.as_ref().and_then(|settings| settings.get("session_authorization").ok());
        let is_caller = ["CURRENT_USER", "CURRENT_ROLE", "SESSION_USER"].iter().any(|word| self.take(word));
        if is_caller || Some(self.inner.parse_identifier()?.value) == user {
            return Ok(());
        }
        let hint = "rights belong to keys: see shoal key --help; run pg_dump with --no-owner";
        refuse_unsupported("OWNER TO another role is not supported", hint)
    }

    /// `RENAME TO name` or `SET SCHEMA schema`, if that comes next. A bare name stays beside the old one.
    fn rename_target(&mut self, from: &TableName) -> ParseResult<Option<TableName>> {
        let (parent, last) = from.folder.split_at(from.folder.rfind('/').map_or(0, |at| at + 1));
        let (parent, last) = if self.take("SET SCHEMA") {
            (TableName::of_schema(&self.inner.parse_object_name(false)?)?.folder + "/", last.to_owned())
        } else if self.take("RENAME TO") {
            match self.inner.parse_object_name(false)? {
                name if is_bare(&name) => (parent.to_owned(), normalized_path(&name).concat()),
                name => return Ok(Some(TableName::of(&name)?)),
            }
        } else {
            return Ok(None);
        };
        if TableName::of(&ObjectName::from(vec![Ident::new("schema"), Ident::with_quote('"', &last)])).is_err() {
            let hint = "a name has none of / * ?, and does not begin with . or _shoal";
            return refuse(format!("'{last}' cannot be the name of a table or view"), hint);
        }
        Ok(Some(TableName::of_folder(&(parent + &last))))
    }

    fn table_change(&mut self, alter: &mut AlterTable) -> ParseResult<()> {
        let change = if self.take("SET TBLPROPERTIES") {
            TableChange::SetProperties(self.properties()?)
        } else if self.take("UNSET TBLPROPERTIES") {
            let if_exists = self.take("IF EXISTS");
            self.inner.expect_token(&Token::LParen)?;
            let keys = self.inner.parse_comma_separated(property_key)?;
            self.inner.expect_token(&Token::RParen)?;
            TableChange::UnsetProperties { keys, if_exists }
        } else if self.take("ADD") {
            return self.added_columns(alter);
        } else if self.take("DROP PARTITION") || self.take("DROP IF EXISTS PARTITION") {
            return refuse_unsupported(
                "DROP PARTITION is not supported",
                "say DELETE FROM … WHERE, which rewrites no file for it",
            );
        } else if self.take("DROP CONSTRAINT") {
            let (if_exists, name) = (self.take("IF EXISTS"), self.inner.parse_identifier()?.value);
            alter.cascades |= self.cascades();
            TableChange::DropCheck { name, if_exists }
        } else if self.take("DROP") {
            return self.dropped_columns(alter);
        } else if self.take("RENAME TO") || self.take("SET SCHEMA") {
            return refuse("a table cannot be renamed along with other changes", "use a statement of its own");
        } else if self.take("RENAME") {
            self.take("COLUMN");
            let column = self.column_name()?.value;
            self.expect("TO")?;
            TableChange::RenameColumn { column, to: self.column_name()?.value }
        } else if self.take("ALTER") {
            self.take("COLUMN");
            self.column_change(alter)?
        } else {
            return refuse_unsupported(format!("ALTER TABLE … {} is not supported", self.inner.peek_token()), CHANGES);
        };
        alter.changes.push(change);
        Ok(())
    }

    fn added_columns(&mut self, alter: &mut AlterTable) -> ParseResult<()> {
        let _ = self.take("COLUMN") || self.take("COLUMNS");
        let (if_not_exists, first) = (self.take("IF NOT EXISTS"), alter.columns.is_nullable.len());
        let is_list = self.inner.consume_token(&Token::LParen);
        alter.columns = self.column(take(&mut alter.columns))?;
        if is_list {
            while self.inner.consume_token(&Token::Comma) && self.inner.peek_token() != Token::RParen {
                alter.columns = self.column(take(&mut alter.columns))?;
            }
            self.inner.expect_token(&Token::RParen)?;
        }
        let added = first..alter.columns.is_nullable.len();
        alter.changes.extend(added.map(|declared| TableChange::AddColumn { declared, if_not_exists }));
        alter.changes.extend(alter.columns.checks.drain(..).map(TableChange::AddCheck));
        Ok(())
    }

    fn dropped_columns(&mut self, alter: &mut AlterTable) -> ParseResult<()> {
        let _ = self.take("COLUMN") || self.take("COLUMNS");
        let if_exists = self.take("IF EXISTS");
        let mut columns = values_of(self.inner.parse_parenthesized_column_list(IsOptional::Optional, false)?);
        if columns.is_empty() {
            columns.push(self.column_name()?.value);
        }
        alter.cascades |= self.cascades();
        alter.changes.extend(columns.into_iter().map(|column| TableChange::DropColumn { column, if_exists }));
        Ok(())
    }

    /// What follows `ALTER COLUMN`.
    fn column_change(&mut self, alter: &mut AlterTable) -> ParseResult<TableChange> {
        let name = self.column_name()?;
        let column = name.value.clone();
        Ok(if self.take("TYPE") || self.take("SET DATA TYPE") || self.take("SET TYPE") {
            let declared = alter.columns.is_nullable.len();
            self.column_type(&mut alter.columns, name)?;
            let using = if self.take("USING") { Some(Box::new(checked(self.inner.parse_expr()?)?)) } else { None };
            TableChange::SetType { column, declared, using }
        } else if self.take("SET NOT NULL") {
            TableChange::SetNullable { column, is_nullable: false }
        } else if self.take("DROP NOT NULL") {
            TableChange::SetNullable { column, is_nullable: true }
        } else if self.take("SET DEFAULT") {
            TableChange::SetDefault { column, value: self.default_value()?.map(Box::new) }
        } else if self.take("DROP DEFAULT") {
            TableChange::SetDefault { column, value: None }
        } else if self.take("RESTART") {
            let has_number = self.take("WITH") || matches!(self.inner.peek_token().token, Token::Number(..));
            TableChange::RestartIdentity { column, first: has_number.then(|| self.identity_number()).transpose()? }
        } else if self.take("COMMENT") {
            TableChange::SetComment { column, text: self.inner.parse_literal_string()? }
        } else {
            return Ok(self.inner.expected(
                "TYPE, COMMENT, RESTART, or SET or DROP with NOT NULL or DEFAULT",
                self.inner.peek_token(),
            )?);
        })
    }

    fn column_name(&mut self) -> ParseResult<Ident> {
        let name = self.inner.parse_identifier()?;
        if self.inner.peek_token() == Token::Period {
            let hint = "give the whole column its new type: ALTER COLUMN … TYPE STRUCT(…) USING …";
            return refuse(format!("a field within {name} cannot be changed alone"), hint);
        }
        Ok(name)
    }
}

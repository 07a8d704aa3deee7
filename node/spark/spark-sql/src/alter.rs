//! `ALTER TABLE`: another name, and other columns, constraints and properties.

use shoal_spark_plan::{CatalogOperation, StructField, TableChange, unsupported};
use shoal_types::Result;

use crate::parser::SqlParser;

impl SqlParser<'_> {
    /// Parses what follows `ALTER TABLE`.
    pub(crate) fn alter_table(&mut self) -> Result<CatalogOperation> {
        let name = self.name()?;
        let change = if self.eat("RENAME TO") {
            TableChange::Rename(self.name()?)
        } else if self.eat("RENAME COLUMN") {
            let from = self.whole_column()?;
            self.expect("TO")?;
            TableChange::RenameColumn { from, to: self.identifier()? }
        } else if self.eat_any(&["DROP COLUMNS", "DROP COLUMN"]).is_some() {
            TableChange::DropColumns { if_exists: self.eat("IF EXISTS"), names: self.column_list(Self::whole_column)? }
        } else if self.eat_any(&["ADD COLUMNS", "ADD COLUMN"]).is_some() {
            TableChange::AddColumns(self.column_list(Self::last_column)?)
        } else if self.eat_any(&["ALTER COLUMN", "CHANGE COLUMN", "ALTER", "CHANGE"]).is_some() {
            self.column_change()?
        } else if self.eat("SET TBLPROPERTIES") {
            TableChange::SetProperties(self.properties()?)
        } else if self.eat_any(&["UNSET TBLPROPERTIES IF EXISTS", "UNSET TBLPROPERTIES"]).is_some() {
            TableChange::UnsetProperties(self.bracketed_list(Self::property_key)?)
        } else if self.eat("ADD CONSTRAINT") {
            let key = format!("delta.constraints.{}", self.identifier()?);
            self.expect("CHECK")?;
            TableChange::SetProperties([(key, self.bracketed(|parser| parser.with_text(Self::expression))?.1)].into())
        } else if self.eat("DROP CONSTRAINT") {
            TableChange::DropCheck { if_exists: self.eat("IF EXISTS"), name: self.identifier()? }
        } else if self.eat("RECOVER PARTITIONS") {
            return Ok(CatalogOperation::RefreshTable(name));
        } else {
            return Err(
                self.refuse_statement("it can rename a table, and change its columns, constraints and properties")
            );
        };
        Ok(CatalogOperation::AlterTable { name, change })
    }

    /// Parses what follows `COMMENT ON TABLE`.
    pub(crate) fn comment_on_table(&mut self) -> Result<CatalogOperation> {
        let name = self.name()?;
        self.expect("IS")?;
        let text = (!self.eat("NULL")).then(|| self.string()).transpose()?;
        Ok(CatalogOperation::AlterTable { name, change: TableChange::SetComment { column: None, text } })
    }

    fn column_change(&mut self) -> Result<TableChange> {
        let column = self.whole_column()?;
        Ok(match self.eat_any(&["TYPE", "COMMENT", "SET NOT NULL", "DROP NOT NULL"]) {
            Some("TYPE") => TableChange::SetType(StructField::new(column, self.data_type()?)),
            Some("COMMENT") => TableChange::SetComment { column: Some(column), text: Some(self.string()?) },
            Some(words) => TableChange::SetNullable { column, is_nullable: words.starts_with("DROP") },
            None => {
                return Err(unsupported("this change of a column", "there are TYPE, COMMENT, SET and DROP NOT NULL"));
            }
        })
    }

    pub(crate) fn column_list<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        if self.sees("(") { self.bracketed_list(item) } else { self.list(item) }
    }

    fn whole_column(&mut self) -> Result<String> {
        let name = self.identifier()?;
        if self.sees(".") { Err(unsupported("ALTER TABLE of a field within a column", "")) } else { Ok(name) }
    }

    pub(crate) fn last_column(&mut self) -> Result<StructField> {
        let column = self.column()?;
        let place = self.eat_any(&["FIRST", "AFTER"]);
        place.map_or(Ok(column), |word| Err(unsupported(format!("{word} in ADD COLUMNS"), "new columns come last")))
    }
}

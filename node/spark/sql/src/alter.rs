//! `ALTER TABLE`: another name, and other columns.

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
        } else {
            return Err(self.refuse_statement("run it with 'shoal sql'"));
        };
        Ok(CatalogOperation::AlterTable { name, change })
    }

    fn column_list<T>(&mut self, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        if self.sees("(") { self.bracketed_list(item) } else { self.list(item) }
    }

    fn whole_column(&mut self) -> Result<String> {
        let name = self.identifier()?;
        if self.sees(".") { Err(unsupported("ALTER TABLE of a field within a column", "")) } else { Ok(name) }
    }

    fn last_column(&mut self) -> Result<StructField> {
        let column = self.column()?;
        let place = self.eat_any(&["FIRST", "AFTER"]);
        place.map_or(Ok(column), |word| Err(unsupported(format!("{word} in ADD COLUMNS"), "new columns come last")))
    }
}

//! `OPTIMIZE`, `VACUUM`, `RESTORE`, and the statements that describe a stored table.

use shoal_spark_plan::{Command, RelationId, RelationKind, TableAddress, TableCommand, TableReport};
use shoal_types::Result;

use crate::parser::SqlParser;
use crate::token::TokenKind;

impl SqlParser<'_> {
    /// Parses what follows a verb, if it is one of these statements.
    pub(crate) fn table_command(&mut self, verb: &str) -> Result<Option<Command>> {
        let has_kind = self.peek(1).is_name() || self.peek(1).kind == TokenKind::Text;
        let describes = matches!(verb, "DESCRIBE" | "DESC") && has_kind;
        let (table, command) = match verb {
            "OPTIMIZE" => (self.address()?, self.optimize()?),
            "LOAD" if self.eat("DATA") => self.load_data()?,
            "ALTER" if self.eat("VIEW") => return self.alter_view().map(Some),
            "ALTER" | "TRUNCATE" => return self.deleted_partitions(verb == "TRUNCATE"),
            "CONVERT" if self.eat("TO DELTA") => {
                let table = TableAddress::of_parquet(self.name()?);
                self.eat("NO STATISTICS");
                let partition_by = self.after("PARTITIONED BY", |parser| parser.column_list(Self::last_column))?;
                (table, TableCommand::Convert { partition_by: partition_by.unwrap_or_default() })
            }
            "VACUUM" => (self.address()?, self.vacuum()?),
            "RESTORE" => {
                self.eat("TABLE");
                (self.address()?, self.restore()?)
            }
            "SHOW" if self.eat_any(&["COLUMNS FROM", "COLUMNS IN"]).is_some() => {
                let table = self.name()?;
                (TableAddress::of([self.within_database()?, table].concat()), TableCommand::ShowColumns)
            }
            "SHOW" if self.eat("PARTITIONS") => (self.address()?, TableCommand::ShowPartitions),
            "SHOW" if self.eat("CREATE TABLE") => (self.address()?, TableCommand::ShowCreate),
            "SHOW" if self.eat("TBLPROPERTIES") => {
                let table = self.address()?;
                (table, TableCommand::ShowProperties { key: self.after("(", |it| it.closed(Self::property_key))? })
            }
            "SHOW" if self.eat("TABLE EXTENDED") => {
                let database = TableAddress::Name(self.within_database()?);
                self.expect("LIKE")?;
                (database, TableCommand::ShowExtended { pattern: self.string()? })
            }
            _ if !describes => return Ok(None),
            _ if self.eat("HISTORY") => {
                (self.address()?, TableCommand::History { limit: self.after("LIMIT", Self::row_count)? })
            }
            _ if self.eat("DETAIL") => (self.address()?, TableCommand::Detail),
            _ if self.eat_any(&["EXTENDED", "FORMATTED", "TABLE EXTENDED", "TABLE FORMATTED"]).is_some() => {
                (self.address()?, TableCommand::DescribeExtended)
            }
            _ => return Ok(None),
        };
        if self.sees("PARTITION") {
            return Err(self.refuse_statement("leave out PARTITION"));
        }
        Ok(Some(Command::Table { table, command }))
    }

    /// Parses what follows `FROM (DESCRIBE HISTORY`.
    pub(crate) fn history(&mut self) -> Result<RelationId> {
        let history = TableReport::History.relation(&self.address()?);
        let input = self.plan.add(history)?;
        self.after("LIMIT", Self::row_count)?
            .map_or(Ok(input), |rows| self.plan.add(RelationKind::Limit { input, rows }))
    }

    fn address(&mut self) -> Result<TableAddress> {
        match self.peek(0).kind {
            TokenKind::Text => self.string().map(TableAddress::Path),
            _ => self.name().map(TableAddress::of),
        }
    }

    fn within_database(&mut self) -> Result<Vec<String>> {
        self.eat_any(&["FROM", "IN"]).map_or(Ok(Vec::new()), |_| self.name())
    }

    fn optimize(&mut self) -> Result<TableCommand> {
        let conditions = Vec::from_iter(self.after("WHERE", Self::expression)?);
        let z_order = self.after("ZORDER BY", |parser| parser.column_list(Self::name))?.unwrap_or_default();
        Ok(TableCommand::Optimize { conditions, z_order })
    }

    fn vacuum(&mut self) -> Result<TableCommand> {
        self.eat("FULL");
        let hours = |parser: &mut Self| {
            let hours = parser.peek(0).text.parse().map_err(|_| parser.expected("a number"))?;
            parser.advance();
            parser.expect("HOURS").map(|()| hours)
        };
        Ok(TableCommand::Vacuum { retain_hours: self.after("RETAIN", hours)?, is_dry_run: self.eat("DRY RUN") })
    }

    fn restore(&mut self) -> Result<TableCommand> {
        self.eat("TO");
        match self.version()? {
            version if version.is_empty() => Err(self.expected("VERSION AS OF or TIMESTAMP AS OF")),
            version => Ok(TableCommand::Restore { version }),
        }
    }
}

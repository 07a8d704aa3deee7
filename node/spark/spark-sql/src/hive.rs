//! What Spark has from Hive: `ROW FORMAT`, `STORED AS`, `LOAD DATA`, and statements about partitions.

use shoal_spark_plan::table_option::{HIVE_PROPERTY, PROPERTY};
use shoal_spark_plan::{
    Command, CreateTable, ExternalTable, FormatOptions, PartitionSpec, SaveMode, TableAddress, TableCommand,
    unsupported,
};
use shoal_types::Result;

use crate::parser::SqlParser;

impl SqlParser<'_> {
    /// Parses what follows `ROW FORMAT`.
    pub(crate) fn row_format(&mut self, table: &mut CreateTable) -> Result<()> {
        const REMEDY: &str = "say USING csv or USING json, with OPTIONS";
        if !self.eat("DELIMITED") {
            return Err(unsupported("ROW FORMAT SERDE", REMEDY));
        }
        table.format.get_or_insert_with(|| ExternalTable::HIVE.into());
        let delimiter = self.after("FIELDS TERMINATED BY", Self::string)?;
        table.options.extend(delimiter.map(|text| (ExternalTable::FIELD_DELIMITER.into(), text)));
        if let Some(clause) = self.eat_any(&["ESCAPED BY", "COLLECTION ITEMS", "MAP KEYS"]) {
            return Err(unsupported(format!("{clause} in ROW FORMAT"), REMEDY));
        }
        if self.after("LINES TERMINATED BY", Self::string)?.is_some_and(|end| end != "\n") {
            return Err(unsupported("other ends of lines than '\\n' in ROW FORMAT", REMEDY));
        }
        // Spark takes this clause and ignores it, where Hive obeys.
        if self.sees("NULL DEFINED AS") {
            return Err(unsupported("NULL DEFINED AS in ROW FORMAT", REMEDY));
        }
        Ok(())
    }

    /// Parses what follows `LOAD DATA`.
    pub(crate) fn load_data(&mut self) -> Result<(TableAddress, TableCommand)> {
        if !self.eat("LOCAL") {
            return Err(unsupported(
                "LOAD DATA that moves files",
                "LOAD DATA LOCAL reads any path, and leaves the files",
            ));
        }
        self.expect("INPATH")?;
        let path = self.string()?;
        let mode = if self.eat("OVERWRITE") { SaveMode::Overwrite } else { SaveMode::Append };
        self.expect("INTO TABLE")?;
        let table = TableAddress::Name(self.name()?);
        let partition = if self.sees("PARTITION") { self.partition_spec()? } else { Vec::new() };
        Ok((table, TableCommand::LoadData { path, mode, partition }))
    }

    /// Parses what follows `ALTER` or `TRUNCATE`, if it deletes partitions.
    pub(crate) fn deleted_partitions(&mut self, truncates: bool) -> Result<Option<Command>> {
        let start = self.at;
        if let Some(name) = self.after("TABLE", Self::name)?
            && (truncates || self.eat("DROP"))
        {
            let if_exists = truncates || self.eat("IF EXISTS");
            if self.sees("PARTITION") {
                let command =
                    TableCommand::DeletePartitions { partitions: self.list(Self::partition_spec)?, if_exists };
                return Ok(Some(Command::Table { table: TableAddress::of(name), command }));
            }
        }
        self.at = start;
        Ok(None)
    }

    fn partition_spec(&mut self) -> Result<PartitionSpec> {
        self.expect("PARTITION")?;
        self.bracketed_list(|parser| {
            let column = parser.identifier()?;
            parser.expect("=")?;
            Ok((column, parser.value()?))
        })
    }
}

/// Gives one spelling to the formats of `STORED AS` and `USING hive OPTIONS (…)`.
pub(crate) fn settle_hive_format(CreateTable { format, options, .. }: &mut CreateTable) {
    let Some(format) = format else { return };
    if format == ExternalTable::HIVE {
        mark_as_hive(options);
        let delimiter = options.remove("fielddelim");
        options.extend(delimiter.map(|text| (ExternalTable::FIELD_DELIMITER.into(), text)));
        if let Some(named) = options.remove("fileformat") {
            *format = named.to_lowercase();
        }
    }
    if format == "textfile" {
        *format = ExternalTable::HIVE.into();
    }
}

pub(crate) fn mark_as_hive(options: &mut FormatOptions) {
    options.insert(format!("{PROPERTY}{HIVE_PROPERTY}"), "true".into());
}

//! `CREATE` and `INSERT`.

use shoal_spark_plan::{
    CatalogOperation, Command, CreateTable, CreateView, Expression, FormatOptions, Read, RelationKind, SaveMode,
    StructField, TableAddress, Write, WriteTarget, table_option, unsupported,
};
use shoal_types::Result;

use crate::from::file_of;
use crate::hive::{mark_as_hive, settle_hive_format};
use crate::parser::SqlParser;
use crate::statement::DATABASE;
use crate::token::TokenKind;

/// Clauses of `CREATE` that say what Shoal does not keep.
const REFUSED_CLAUSES: [&str; 9] = [
    "COMMENT",
    "TBLPROPERTIES",
    "CLUSTERED BY",
    "CLUSTER BY",
    "SKEWED BY",
    "LIKE",
    "DEFAULT COLLATION",
    "WITH DBPROPERTIES",
    "WITH PROPERTIES",
];

impl SqlParser<'_> {
    pub(crate) fn create(&mut self) -> Result<Command> {
        let replaces = self.eat("OR REPLACE");
        let is_global = self.eat("GLOBAL");
        let is_temporary = self.eat_any(&["TEMPORARY", "TEMP"]).is_some();
        if is_temporary && self.eat("VIEW") {
            return self.create_view(is_global, replaces);
        }
        if !is_temporary && !is_global && self.eat_any(&["TABLE", "EXTERNAL TABLE"]).is_some() {
            return self.create_table(replaces, false);
        }
        if !is_temporary && !is_global && self.eat("VIEW") {
            return self.permanent_view(replaces);
        }
        if is_temporary || is_global || replaces || self.eat_any(&DATABASE).is_none() {
            return Err(self.refuse_statement(""));
        }
        let (if_not_exists, name) = (self.eat("IF NOT EXISTS"), self.name()?);
        self.refuse_clauses()?;
        if self.sees("LOCATION") {
            return Err(unsupported("the LOCATION of a database", "its tables lie in the bucket of its name"));
        }
        Ok(Command::CatalogStatement(CatalogOperation::CreateDatabase { name, if_not_exists }))
    }

    pub(crate) fn insert(&mut self) -> Result<Command> {
        let mut mode = match self.eat_any(&["INTO", "OVERWRITE"]) {
            Some("INTO") => SaveMode::Append,
            Some(_) => SaveMode::Overwrite,
            None => return Err(self.expected("INTO or OVERWRITE")),
        };
        let (mut format, mut options) = (None, FormatOptions::new());
        let target = if mode == SaveMode::Overwrite && self.eat("DIRECTORY") {
            let path = (self.peek(0).kind == TokenKind::Text).then(|| self.string()).transpose()?;
            self.expect("USING")?;
            format = Some(self.format()?);
            options = self.after("OPTIONS", Self::options)?.unwrap_or_default();
            path.map_or(WriteTarget::Unnamed, WriteTarget::Path)
        } else if self.sees("LOCAL DIRECTORY") {
            return Err(self.refuse_statement("leave out LOCAL"));
        } else {
            self.insert_target(mode)?
        };
        if mode == SaveMode::Append && self.eat("REPLACE WHERE") {
            options.insert("replacewhere".into(), self.with_text(Self::expression)?.1);
            mode = SaveMode::Overwrite;
        }
        let write = Write { target, format, mode, partition_by: Vec::new(), options };
        Ok(Command::Write { input: self.query()?, write })
    }

    /// Parses `(key 'value', other.key = 1)`.
    pub(crate) fn options(&mut self) -> Result<FormatOptions> {
        Ok(self.properties()?.into_iter().map(|(key, value)| (key.to_lowercase(), value)).collect())
    }

    pub(crate) fn view_name(&self, mut name: Vec<String>) -> Result<String> {
        name.pop().filter(|_| name.is_empty()).ok_or_else(|| {
            self.error("TEMP_VIEW_NAME_TOO_MANY_NAME_PARTS", "A temporary view has a name of one part, without dots.")
        })
    }

    fn create_view(&mut self, is_global: bool, replaces: bool) -> Result<Command> {
        if self.sees("IF NOT EXISTS") {
            return Err(self.expected("a name: a temporary view takes OR REPLACE, and not IF NOT EXISTS"));
        }
        let name = self.name().and_then(|name| self.view_name(name))?;
        let reads_files = self.sees("USING") || self.sees("(") && self.token(self.peek(0).next).is("USING");
        let input = if reads_files {
            let schema = self.columns()?;
            self.expect("USING")?;
            let format = Some(self.format()?);
            let mut options = self.after("OPTIONS", Self::options)?.unwrap_or_default();
            let paths = options.remove("path").into_iter().collect();
            self.plan.add(RelationKind::Read(Read { format, paths, schema, options }))?
        } else {
            let names = self.column_names()?;
            self.refuse_clauses()?;
            self.expect("AS")?;
            let input = self.query()?;
            if names.is_empty() { input } else { self.plan.add(RelationKind::ToDf { input, names })? }
        };
        Ok(Command::CreateView(CreateView { input, name, is_global, replaces }))
    }

    pub(crate) fn create_table(&mut self, replaces: bool, must_exist: bool) -> Result<Command> {
        let (mode, name) = (self.creation_mode(replaces), self.name()?);
        if let Some(clone) = self.cloned_table(&name, mode)? {
            return Ok(clone);
        }
        let (partition_by, mut options) = (Vec::new(), FormatOptions::new());
        let has_columns = self.sees("(") && !self.sees_query(1);
        let schema =
            has_columns.then(|| self.bracketed_list(|parser| parser.declared_column(&mut options))).transpose()?;
        let (file, location) = (file_of(&name), None);
        let format = file.as_ref().map(|(format, _)| format.clone());
        let mut table = CreateTable { name, schema, format, location, partition_by, options, mode, must_exist };
        while self.table_clause(&mut table)? {}
        settle_hive_format(&mut table);
        let file = file.filter(|(format, _)| format != "delta");
        if !self.eat("AS") && !self.sees_query(0) {
            let refusal = || unsupported("CREATE TABLE at a path without a query", "give it a name and a LOCATION");
            return if file.is_some() { Err(refusal()) } else { Ok(Command::CreateTable(table)) };
        }
        let CreateTable { name, schema, format, location, partition_by, mut options, .. } = table;
        if file.is_none() {
            options.insert(table_option::REPLACES.into(), String::new());
        }
        if schema.is_some() {
            return Err(self.expected("no query, since the table has a list of columns"));
        }
        options.extend(location.map(|path| ("path".into(), path)));
        let target = file.map_or(WriteTarget::Table { name, must_exist }, |(_, path)| WriteTarget::Path(path));
        Ok(Command::Write { input: self.query()?, write: Write { target, format, mode, partition_by, options } })
    }

    /// Parses one clause of `CREATE TABLE`, and returns whether there was one.
    fn table_clause(&mut self, table: &mut CreateTable) -> Result<bool> {
        match self.eat_any(&["USING", "STORED AS", "COMMENT", "TBLPROPERTIES", "OPTIONS", "LOCATION", "PARTITIONED BY"])
        {
            Some("USING") => table.format = Some(self.format()?),
            Some("STORED AS") => {
                table.format = Some(self.format()?);
                mark_as_hive(&mut table.options);
            }
            Some("OPTIONS") => table.options.extend(self.options()?),
            Some("COMMENT") => drop(table.options.insert(table_option::COMMENT.into(), self.string()?)),
            Some("TBLPROPERTIES") => {
                let option = |(key, value): (String, _)| match key.as_str() {
                    "comment" => (table_option::COMMENT.into(), value),
                    _ => (format!("{}{key}", table_option::PROPERTY), value),
                };
                table.options.extend(self.properties()?.into_iter().map(option));
            }
            Some("LOCATION") => table.location = Some(self.constant_text()?),
            Some(_) => {
                let column = |parser: &mut Self| match parser.peek(1) {
                    next if next.is("(") => Err(unsupported("partitions by a function of a column", "")),
                    next if next.is_name() => {
                        let column = parser.column()?;
                        table.schema.get_or_insert_default().push(column.clone());
                        Ok(column.name)
                    }
                    _ => parser.identifier(),
                };
                table.partition_by = self.bracketed_list(column)?;
            }
            None if self.eat("ROW FORMAT") => self.row_format(table)?,
            None => return self.refuse_clauses().map(|()| false),
        }
        Ok(true)
    }

    fn insert_target(&mut self, mode: SaveMode) -> Result<WriteTarget> {
        self.eat("TABLE");
        let name = self.name()?;
        if file_of(&name).is_some() && matches!(TableAddress::of(name.clone()), TableAddress::Name(_)) {
            return Err(unsupported("INSERT into a path", "use df.write.mode(\"append\").save(path)"));
        }
        // A partition without a value is a column of the query.
        let key = |parser: &mut Self| {
            let column = parser.identifier()?;
            Ok(parser.after("=", Self::value)?.map(|value| (column, value)))
        };
        let keys = self.after("PARTITION", |parser| parser.bracketed_list(key))?;
        let partition: Vec<(String, Expression)> = keys.into_iter().flatten().flatten().collect();
        let is_computed = |value: &Expression| matches!(value, Expression::Function { name, arguments, .. } if ["-", "/"].contains(&name.as_str()) && arguments.len() == 2);
        if let Some((column, _)) = partition.iter().find(|(_, value)| is_computed(value)) {
            let what = format!("The partition `{column}` needs a constant. Write a date in quotes, as '2026-01-05'.");
            return Err(self.error("PARSE_SYNTAX_ERROR", &what));
        }
        if let Some(clause) = self.eat_any(&["IF NOT EXISTS", "WITH ("]) {
            return Err(unsupported(format!("INSERT with {clause}"), ""));
        }
        if !self.eat("BY NAME") {
            return Ok(WriteTarget::Insert { name, columns: self.column_names()?, partition });
        }
        match partition.is_empty() && mode == SaveMode::Append {
            true => Ok(WriteTarget::Table { name, must_exist: true }),
            false => Err(unsupported("BY NAME with OVERWRITE or PARTITION", "list the columns behind the table")),
        }
    }

    fn columns(&mut self) -> Result<Option<Vec<StructField>>> {
        (self.sees("(") && !self.sees_query(1)).then(|| self.bracketed_list(Self::column)).transpose()
    }

    fn format(&mut self) -> Result<String> {
        Ok(self.name()?.join(".").to_lowercase())
    }

    pub(crate) fn refuse_clauses(&mut self) -> Result<()> {
        match self.eat_any(&REFUSED_CLAUSES) {
            Some(clause) => Err(unsupported(format!("CREATE with {clause}"), "leave the clause out")),
            None => Ok(()),
        }
    }
}

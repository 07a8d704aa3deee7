//! What `CREATE` stores: properties, the rules of columns, clones and permanent views.

use std::collections::BTreeMap;

use shoal_spark_plan::{
    Command, FormatOptions, PermanentView, SaveMode, StructField, TableAddress, TableCommand, table_option, unsupported,
};
use shoal_types::Result;

use crate::parser::SqlParser;
use crate::token::TokenKind;

impl SqlParser<'_> {
    /// Parses `(key 'value', other.key = 1)`. The keys keep their capitals.
    pub(crate) fn properties(&mut self) -> Result<BTreeMap<String, String>> {
        let property = |parser: &mut Self| {
            let key = parser.property_key()?;
            parser.eat("=");
            let is_bare = parser.peek(0).kind == TokenKind::Number || parser.peek(0).is_any(&["TRUE", "FALSE"]);
            Ok((key, if is_bare { parser.advance().text.to_lowercase() } else { parser.constant_text()? }))
        };
        Ok(self.bracketed_list(property)?.into_iter().collect())
    }

    pub(crate) fn property_key(&mut self) -> Result<String> {
        if self.peek(0).kind == TokenKind::Text { self.string() } else { Ok(self.name()?.join(".")) }
    }

    /// Applies a rule to text that will be stored, and returns that too.
    pub(crate) fn with_text<T>(&mut self, rule: impl FnOnce(&mut Self) -> Result<T>) -> Result<(T, String)> {
        if !self.bindings.relations.is_empty() {
            return Err(unsupported("DataFrames as arguments of a definition that is stored", "save them as tables"));
        }
        let (start, parsed) = (self.peek(0).start, rule(self)?);
        let last = self.token(self.at - 1);
        Ok((parsed, self.text[start..last.start + last.text.len()].into()))
    }

    /// Parses a column of a new table, and adds its rules to the options.
    pub(crate) fn declared_column(&mut self, options: &mut FormatOptions) -> Result<StructField> {
        if self.sees("PRIMARY KEY") || self.sees("FOREIGN KEY") || self.sees("CONSTRAINT") && self.peek(2).is_name() {
            return Err(unsupported("constraints in CREATE TABLE", "ALTER TABLE … ADD CONSTRAINT adds a CHECK"));
        }
        let name = self.identifier()?;
        let mut declare = |rule: &str, text: String| options.insert(format!("{rule}{name}"), text);
        if self.sees("VARCHAR (") {
            declare(table_option::SIZED_TYPE, format!("varchar({})", self.peek(2).text));
        }
        let mut field = StructField::new(&name, self.data_type()?);
        loop {
            if self.eat("NOT NULL") {
                field.is_nullable = false;
            } else if let Some(comment) = self.after("COMMENT", Self::string)? {
                field.metadata = Some(comment_metadata(&comment));
            } else if self.eat("DEFAULT") {
                declare(table_option::DEFAULT, self.with_text(Self::value)?.1);
            } else if self.eat("GENERATED ALWAYS AS (") {
                declare(table_option::GENERATED, self.closed(|parser| parser.with_text(Self::expression))?.1);
            } else if self.eat("GENERATED") {
                return Err(unsupported("identity columns", "write uuid() or row_number() into the column"));
            } else if let Some(clause) = self.eat_any(&["PRIMARY KEY", "UNIQUE", "CHECK"]) {
                return Err(unsupported(format!("{clause} in the definition of a column"), ""));
            } else {
                return Ok(field);
            }
        }
    }

    pub(crate) fn creation_mode(&mut self, replaces: bool) -> SaveMode {
        match replaces {
            true => SaveMode::Overwrite,
            false if self.eat("IF NOT EXISTS") => SaveMode::Ignore,
            false => SaveMode::ErrorIfExists,
        }
    }

    /// Parses `CLONE source` or `LIKE source`, if that comes next.
    pub(crate) fn cloned_table(&mut self, name: &[String], mode: SaveMode) -> Result<Option<Command>> {
        let Some(kind) = self.eat_any(&["SHALLOW CLONE", "DEEP CLONE", "CLONE", "LIKE"]) else { return Ok(None) };
        let (source, version) = (TableAddress::of(self.name()?), self.version()?);
        self.eat("USING DELTA");
        if self.peek(0).is_name() {
            return Err(unsupported(format!("further clauses behind {kind}"), "use ALTER TABLE afterwards"));
        }
        let command = TableCommand::Clone { source, version, mode, has_rows: kind != "LIKE" };
        Ok(Some(Command::Table { table: TableAddress::of(name.to_vec()), command }))
    }

    /// Parses what follows `ALTER VIEW`.
    pub(crate) fn alter_view(&mut self) -> Result<Command> {
        let table = TableAddress::Name(self.name()?);
        if self.eat("RENAME TO") {
            return Ok(Command::Table { table, command: TableCommand::RenameView(self.name()?) });
        }
        if !self.eat("AS") {
            return Err(self.refuse_statement("it can rename a view, or give it another query"));
        }
        let (input, text) = self.with_text(Self::query)?;
        let view = PermanentView { input, text, columns: Vec::new(), comment: None, mode: SaveMode::Overwrite };
        Ok(Command::Table { table, command: TableCommand::RedefineView(view) })
    }

    /// Parses what follows `CREATE VIEW`.
    pub(crate) fn permanent_view(&mut self, replaces: bool) -> Result<Command> {
        let (mode, table) = (self.creation_mode(replaces), TableAddress::Name(self.name()?));
        let (columns, comment) = (self.column_names()?, self.after("COMMENT", Self::string)?);
        self.refuse_clauses()?;
        self.expect("AS")?;
        let (input, text) = self.with_text(Self::query)?;
        let command = TableCommand::CreateView(PermanentView { input, text, columns, comment, mode });
        Ok(Command::Table { table, command })
    }
}

/// Returns the metadata of a column with this comment.
pub fn comment_metadata(comment: &str) -> String {
    serde_json::json!({ "comment": comment }).to_string()
}

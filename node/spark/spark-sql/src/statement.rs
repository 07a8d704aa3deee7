//! Statements: which one a text is, and those about the catalogue and the settings.

use shoal_spark_plan::{CatalogOperation, Command, CreateView, Literal, Statement, unsupported};
use shoal_types::{Error, Result};

use crate::from::file_of;
use crate::parser::SqlParser;
use crate::token::TokenKind;

/// The first words of Spark's other statements.
const REFUSED: [&str; 14] = [
    "ADD", "ALTER", "BEGIN", "CALL", "COMMENT", "COMMIT", "CONVERT", "DECLARE", "EXECUTE", "GENERATE", "GRANT", "LIST",
    "LOAD", "REVOKE",
];

pub(crate) const DATABASE: [&str; 3] = ["DATABASE", "SCHEMA", "NAMESPACE"];

impl SqlParser<'_> {
    pub(crate) fn statement(&mut self) -> Result<Statement> {
        if self.peek(0).kind == TokenKind::End {
            return Err(self.error("PARSE_EMPTY_STATEMENT", "Syntax error, unexpected empty statement."));
        }
        self.common_tables()?;
        if self.peek(0).is_any(&["SELECT", "FROM", "VALUES", "TABLE", "("]) {
            return self.query().map(Statement::Query);
        }
        let verb = self.advance();
        let command = match verb.text.to_uppercase().as_str() {
            verb if let Some(command) = self.table_command(verb)? => command,
            "CREATE" => self.create()?,
            "REPLACE" if self.eat("TABLE") => self.create_table(true, true)?,
            "DELETE" => self.delete()?,
            "UPDATE" => self.update()?,
            "MERGE" => self.merge()?,
            "INSERT" => self.insert()?,
            "SET" => self.setting()?,
            "RESET" => Command::Reset { key: Some(self.rest()).filter(|key| !key.is_empty()) },
            "EXPLAIN" => self.explain()?,
            "DESCRIBE" | "DESC" => self.describe()?,
            "CACHE" => self.cache()?,
            verb => Command::CatalogStatement(self.catalog_operation(verb)?),
        };
        Ok(Statement::Command(command))
    }

    /// Refuses a statement by its first words, up to the next one.
    pub(crate) fn refuse_statement(&self, remedy: &str) -> Error {
        let words: Vec<_> =
            (0..=self.at).take(5).map(|at| self.token(at)).filter(|word| word.kind == TokenKind::Word).collect();
        let words: Vec<_> = words.iter().map(|word| word.text.to_uppercase()).collect();
        unsupported(format!("the statement {:.80} in Spark SQL", words.join(" ")), remedy)
    }

    fn catalog_operation(&mut self, verb: &str) -> Result<CatalogOperation> {
        Ok(match verb {
            "ALTER" if self.eat("TABLE") => self.alter_table()?,
            "COMMENT" if self.eat("ON TABLE") => self.comment_on_table()?,
            "DROP" => self.drop()?,
            "SHOW" => self.show()?,
            "USE" => {
                if self.peek(1).is_name() {
                    self.eat_any(&DATABASE);
                }
                CatalogOperation::SetCurrentDatabase(self.name()?)
            }
            "TRUNCATE" => CatalogOperation::TruncateTable(self.whole_table()?),
            "UNCACHE" => {
                self.expect("TABLE")?;
                CatalogOperation::UncacheTable { if_exists: self.eat("IF EXISTS"), name: self.name()? }
            }
            "CLEAR" => self.expect("CACHE").map(|()| CatalogOperation::ClearCache)?,
            "REFRESH" if self.sees("TABLE") => CatalogOperation::RefreshTable(self.whole_table()?),
            "REFRESH" if self.peek(0).kind == TokenKind::Text => self.string().map(CatalogOperation::RefreshPath)?,
            "REFRESH" => return Err(self.refuse_statement("")),
            "REPAIR" => CatalogOperation::RefreshTable(self.whole_table()?),
            "MSCK" if self.eat("REPAIR") => CatalogOperation::RefreshTable(self.whole_table()?),
            // The files of a table always have their statistics.
            "ANALYZE" => {
                let name = self.whole_table()?;
                self.expect("COMPUTE STATISTICS")?;
                self.after("FOR COLUMNS", |parser| parser.list(Self::name))?;
                self.eat_any(&["NOSCAN", "FOR ALL COLUMNS"]);
                CatalogOperation::AnalyzeTable(name)
            }
            _ => {
                self.at -= 1;
                return Err(match verb {
                    "UNDROP" | "FSCK" => self.refuse_statement("run it with 'shoal sql'"),
                    _ if REFUSED.contains(&verb) => self.refuse_statement(""),
                    _ => self.expected("a statement"),
                });
            }
        })
    }

    /// Parses `TABLE name`.
    fn whole_table(&mut self) -> Result<Vec<String>> {
        self.expect("TABLE")?;
        let name = self.name()?;
        if self.sees("PARTITION") { Err(self.refuse_statement("leave out PARTITION")) } else { Ok(name) }
    }

    fn drop(&mut self) -> Result<CatalogOperation> {
        let Some(kind) = self.eat_any(&["TABLE", "VIEW"]).or_else(|| self.eat_any(&DATABASE)) else {
            return Err(self.refuse_statement(""));
        };
        let (if_exists, name) = (self.eat("IF EXISTS"), self.name()?);
        Ok(match kind {
            "TABLE" => CatalogOperation::DropTable { name, if_exists, purges: self.eat("PURGE") },
            "VIEW" => CatalogOperation::DropView { name, if_exists },
            _ => {
                let cascades = self.eat_any(&["CASCADE", "RESTRICT"]) == Some("CASCADE");
                CatalogOperation::DropDatabase { name, if_exists, cascades }
            }
        })
    }

    fn show(&mut self) -> Result<CatalogOperation> {
        let place = |parser: &mut Self| parser.eat_any(&["FROM", "IN"]).map(|_| parser.name()).transpose();
        let pattern = |parser: &mut Self| {
            (parser.eat("LIKE") || parser.peek(0).kind == TokenKind::Text).then(|| parser.string()).transpose()
        };
        Ok(if self.eat_any(&["DATABASES", "SCHEMAS", "NAMESPACES"]).is_some() {
            CatalogOperation::ListDatabases { pattern: pattern(self)? }
        } else if self.eat("CATALOGS") {
            CatalogOperation::ListCatalogs { pattern: pattern(self)? }
        } else if self.eat("TABLES") {
            CatalogOperation::ListTables { database: place(self)?, pattern: pattern(self)? }
        } else if self.eat("VIEWS") {
            CatalogOperation::ListViews { database: place(self)?, pattern: pattern(self)? }
        } else if self.eat_any(&["FUNCTIONS", "ALL FUNCTIONS"]).is_some() {
            CatalogOperation::ListFunctions { pattern: pattern(self)? }
        } else if self.eat_any(&["CURRENT NAMESPACE", "CURRENT DATABASE", "CURRENT SCHEMA"]).is_some() {
            CatalogOperation::CurrentDatabase
        } else {
            return Err(self.refuse_statement(""));
        })
    }

    fn describe(&mut self) -> Result<Command> {
        if self.sees_query(0) && !self.sees("TABLE") || self.peek(1).kind != TokenKind::End && self.eat("QUERY") {
            return Ok(Command::Describe { input: self.query()? });
        }
        let has_kind = self.peek(1).is_name();
        let is_database = has_kind && self.eat_any(&DATABASE).is_some();
        if has_kind && !is_database {
            self.eat("TABLE");
        }
        if self.peek(1).is_name() && self.peek(0).is_any(&["EXTENDED", "FORMATTED", "FUNCTION", "HISTORY", "DETAIL"]) {
            return Err(self.refuse_statement(""));
        }
        let (start, name) = (self.at, self.name()?);
        if self.peek(0).is_name() {
            return Err(unsupported("DESCRIBE of one column or partition, or as JSON", "describe the whole table"));
        }
        if file_of(&name).is_some() {
            self.at = start;
            return Ok(Command::Describe { input: self.tables_and_joins()? });
        }
        let operation = if is_database { CatalogOperation::GetDatabase } else { CatalogOperation::ListColumns };
        Ok(Command::CatalogStatement(operation(name)))
    }

    /// There is one form of a plan, whichever is asked for.
    fn explain(&mut self) -> Result<Command> {
        self.eat_any(&["EXTENDED", "FORMATTED"]);
        if self.sees_query(0) { Ok(Command::Explain { input: self.query()? }) } else { Err(self.refuse_statement("")) }
    }

    fn cache(&mut self) -> Result<Command> {
        let is_lazy = self.eat("LAZY");
        let name = self.whole_table()?;
        if self.sees("OPTIONS") {
            return Err(unsupported("the options of CACHE TABLE", ""));
        }
        if !self.eat("AS") && !self.sees_query(0) {
            return Ok(Command::Cache { name, view: None, is_lazy });
        }
        let (name, input) = (self.view_name(name)?, self.query()?);
        let view = CreateView { input, name: name.clone(), is_global: false, replaces: false };
        Ok(Command::Cache { name: vec![name], view: Some(view), is_lazy })
    }

    fn setting(&mut self) -> Result<Command> {
        if self.eat("TIME ZONE") {
            return Ok(Command::Set { key: Some("spark.sql.session.timeZone".into()), value: Some(self.time_zone()?) });
        }
        if self.sees("CATALOG") && !self.peek(1).is_any(&["=", ".", ""]) {
            self.advance();
            let name = if self.peek(0).kind == TokenKind::Text { self.string()? } else { self.identifier()? };
            return Ok(Command::CatalogStatement(CatalogOperation::SetCurrentCatalog(name)));
        }
        if self.sees("- v") || self.peek(0).is_any(&["VAR", "VARIABLE", "ROLE", "PATH"]) && self.peek(1).is_name() {
            return Err(self.refuse_statement(""));
        }
        let rest = self.rest();
        let (key, value) = rest.split_once('=').map_or((rest.as_str(), None), |(key, value)| (key, Some(value)));
        let unquoted = |text: &str| text.trim().trim_matches('`').to_owned();
        if key.trim().contains(' ') && !key.starts_with('`') || key.is_empty() && value.is_some() {
            return Err(self.error("INVALID_SET_SYNTAX", "Expected format is 'SET', 'SET key', or 'SET key=value'."));
        }
        Ok(Command::Set { key: (!key.is_empty()).then(|| unquoted(key)), value: value.map(unquoted) })
    }

    fn time_zone(&mut self) -> Result<String> {
        const MINUTE: i64 = 60_000_000;
        if self.sees("LOCAL") {
            return Err(unsupported("SET TIME ZONE LOCAL", "name the zone, since peers may be in several"));
        }
        if !self.sees_interval() {
            return self.constant_text();
        }
        match self.interval()?.0 {
            Literal::DayTimeInterval { microseconds } if microseconds % MINUTE == 0 => {
                let (sign, minutes) = (if microseconds < 0 { '-' } else { '+' }, (microseconds / MINUTE).abs());
                Ok(format!("{sign}{:02}:{:02}", minutes / 60, minutes % 60))
            }
            _ => Err(unsupported("offsets of time zones other than hours and minutes", "")),
        }
    }

    /// Returns the rest of the statement as it is written.
    fn rest(&mut self) -> String {
        let start = self.peek(0).start;
        let mut end = start;
        while self.peek(0).kind != TokenKind::End && !self.sees(";") {
            let token = self.advance();
            end = token.start + token.text.len();
        }
        self.text[start..end].into()
    }
}

//! Parses CREATE and COMMENT.

use std::collections::BTreeMap;

use datafusion::sql::sqlparser::ast::{
    FunctionArg, FunctionArgExpr, FunctionArgOperator, Ident, ObjectName, Query, TableAlias, TableAliasColumnDef,
};
use datafusion::sql::sqlparser::parser::IsOptional;
use datafusion::sql::sqlparser::parser::{Parser, ParserError};
use datafusion::sql::sqlparser::tokenizer::Token;

use super::parser::{ParseResult, StatementParser, refuse, refuse_unsupported, values_of};
use super::tree::{alias, all_of, alone, argument, derived_table, select, table, text};
use super::{CreateTable, CreateView, IfExists, TableAction};
use crate::limits::checked;
use crate::table_name::TableName;

impl StatementParser {
    pub(super) fn create(&mut self) -> ParseResult<(TableName, TableAction)> {
        if self.take("UNIQUE INDEX") {
            return self.unique_index();
        }
        let replaces = self.take("OR REPLACE");
        if let Some(kind) = self.live_kind() {
            let if_exists = self.if_exists(replaces)?;
            let name = self.new_name(false)?;
            return Ok((name, TableAction::CreateLive(Box::new(self.live_definition(kind, if_exists)?))));
        }
        let is_temporary = ["TEMP", "TEMPORARY", "LOCAL TEMP", "LOCAL TEMPORARY"].iter().any(|words| self.take(words));
        if is_temporary && self.settings.is_none() {
            let hint = "here each statement stands alone: name a query with WITH, or store its rows as SCHEMA.NAME";
            return refuse("a temporary table or view lasts for a script of shoal sql", hint);
        }
        let Some(kind) = ["TABLE", "VIEW", "EXTERNAL TABLE", "SCHEMA"].into_iter().find(|kind| self.take(kind)) else {
            let what = format!("CREATE {} is not supported", self.inner.peek_token().to_string().to_uppercase());
            return refuse_unsupported(
                what,
                "there are CREATE TABLE, VIEW, EXTERNAL TABLE, SCHEMA, SOURCE, MATERIALIZED VIEW and SINK",
            );
        };
        let if_exists = self.if_exists(replaces)?;
        if kind == "SCHEMA" {
            if is_temporary {
                return refuse("a schema cannot be temporary", "leave out TEMP");
            }
            let name = self.inner.parse_object_name(false)?;
            let action = TableAction::CreateSchema { if_not_exists: if_exists != IfExists::Fail };
            return Ok((TableName::of_schema(&name)?, action));
        }
        let name = self.new_name(is_temporary)?;
        let action = match kind {
            "TABLE" if let Some(clone) = self.cloned_table(if_exists)? => TableAction::CloneTable(clone),
            "TABLE" => TableAction::CreateTable(Box::new(self.table_definition(if_exists)?)),
            "VIEW" => TableAction::CreateView(Box::new(self.view_definition(if_exists)?)),
            _ => TableAction::CreateView(Box::new(self.external_table_definition(if_exists)?)),
        };
        Ok((name, action))
    }

    fn if_exists(&mut self, replaces: bool) -> ParseResult<IfExists> {
        match (replaces, self.take("IF NOT EXISTS")) {
            (true, true) => refuse("OR REPLACE and IF NOT EXISTS contradict each other", "leave one out"),
            (true, false) => Ok(IfExists::Replace),
            (false, true) => Ok(IfExists::Keep),
            (false, false) => Ok(IfExists::Fail),
        }
    }

    fn table_definition(&mut self, if_exists: IfExists) -> ParseResult<CreateTable> {
        let columns = self.optional_columns()?;
        let (mut partition_columns, mut comment, mut properties) = (Vec::new(), None, BTreeMap::new());
        loop {
            if self.take("USING") {
                if !self.take("DELTA") {
                    let hint = "CREATE EXTERNAL TABLE names files of other formats, and COPY writes them";
                    return refuse("a table that Shoal writes is a Delta table", hint);
                }
            } else if self.take("PARTITIONED BY") || self.take("PARTITION BY") {
                partition_columns =
                    values_of(self.inner.parse_parenthesized_column_list(IsOptional::Mandatory, false)?);
            } else if self.take("COMMENT") {
                comment = Some(self.inner.parse_literal_string()?);
            } else if self.take("TBLPROPERTIES") {
                properties = self.properties()?;
            } else if self.take("LOCATION") {
                return refuse("a table has no LOCATION", "its name is its place: CREATE TABLE 'lake/orders/' …");
            } else {
                break;
            }
        }
        let adopts_files = columns.is_some() && self.take("FROM FILES");
        let query = if !adopts_files && self.take("AS") { Some(self.query()?) } else { None };
        if columns.is_none() && query.is_none() {
            self.expect("AS")?;
        }
        Ok(CreateTable { if_exists, columns, partition_columns, comment, properties, adopts_files, query })
    }

    /// `('key' = 'value', …)`.
    pub(super) fn properties(&mut self) -> ParseResult<BTreeMap<String, String>> {
        self.inner.expect_token(&Token::LParen)?;
        let properties = self.inner.parse_comma_separated(|parser| {
            let key = property_key(parser)?;
            parser.expect_token(&Token::Eq)?;
            let value = parser.parse_value()?.value;
            Ok((key, value.clone().into_string().unwrap_or_else(|| value.to_string())))
        })?;
        self.inner.expect_token(&Token::RParen)?;
        Ok(properties.into_iter().collect())
    }

    fn view_definition(&mut self, if_exists: IfExists) -> ParseResult<CreateView> {
        let names = self.view_columns()?;
        let comment = self.optional_comment()?;
        Ok(CreateView { if_exists, is_external: false, comment, query: self.view_query(names)? })
    }

    pub(super) fn view_columns(&mut self) -> ParseResult<Vec<Ident>> {
        Ok(self.inner.parse_parenthesized_column_list(IsOptional::Optional, false)?)
    }

    /// `AS query`, with its first columns renamed.
    pub(super) fn view_query(&mut self, names: Vec<Ident>) -> ParseResult<Box<Query>> {
        self.expect("AS")?;
        let mut query = self.query()?;
        if !names.is_empty() {
            let columns = names.into_iter().map(|name| TableAliasColumnDef { name, data_type: None }).collect();
            query = all_of(derived_table(query, TableAlias { columns, ..alias(Ident::new("view")) }), None);
        }
        Ok(query)
    }

    fn external_table_definition(&mut self, if_exists: IfExists) -> ParseResult<CreateView> {
        let columns = self.optional_columns()?;
        if columns.as_ref().is_some_and(|columns| columns.is_nullable.contains(&false)) {
            return refuse("an external table cannot promise NOT NULL", "leave it out: others write its files");
        }
        columns.iter().try_for_each(|columns| columns.refuse_rules("an external table"))?;
        let (mut format, mut location, mut options, mut comment) = (None, None, Vec::new(), None);
        loop {
            if self.take("STORED AS") || self.take("USING") {
                format = Some(self.inner.parse_identifier()?.value.to_ascii_lowercase());
            } else if self.take("LOCATION") {
                location = Some(self.inner.parse_literal_string()?);
            } else if self.take("OPTIONS") {
                options = self.reader_options()?;
            } else if let Some(text) = self.optional_comment()? {
                comment = Some(text);
            } else {
                break;
            }
        }
        let Some(location) = location else { return refuse("an external table needs a LOCATION", EXTERNAL) };
        let files = match format {
            Some(format) if ["csv", "parquet", "json", "avro", "orc", "xlsx"].contains(&format.as_str()) => {
                let arguments = [argument(text(Some(&location)))].into_iter().chain(options).collect();
                table(ObjectName::from(vec![Ident::new(format!("read_{format}"))]), Some(arguments), None)
            }
            Some(format) if format != "delta" => return refuse(format!("no table is STORED AS {format}"), EXTERNAL),
            _ if !options.is_empty() => return refuse("OPTIONS need the format whose options they are", EXTERNAL),
            _ => table(ObjectName::from(vec![Ident::with_quote('\'', location)]), None, None),
        };
        let query = match columns {
            Some(columns) => select(columns.casts(), vec![alone(files)], None, Vec::new()),
            None => all_of(files, None),
        };
        Ok(CreateView { if_exists, is_external: true, comment, query })
    }

    /// `(delim => ';', header = false, 'quote' '"')`.
    fn reader_options(&mut self) -> ParseResult<Vec<FunctionArg>> {
        self.inner.expect_token(&Token::LParen)?;
        let options = self.inner.parse_comma_separated(|parser| {
            let name = Ident::new(parser.parse_identifier()?.value);
            let _ = parser.consume_token(&Token::RArrow) || parser.consume_token(&Token::Eq);
            let arg = FunctionArgExpr::Expr(parser.parse_expr()?);
            Ok(FunctionArg::Named { name, arg, operator: FunctionArgOperator::RightArrow })
        })?;
        let options = checked(options)?;
        self.inner.expect_token(&Token::RParen)?;
        Ok(options)
    }

    pub(super) fn comment(&mut self) -> ParseResult<(TableName, TableAction)> {
        self.expect("ON")?;
        let is_column = self.take("COLUMN");
        if !is_column && !self.take("VIEW") {
            self.expect("TABLE")?;
        }
        let mut name = self.inner.parse_object_name(false)?;
        let column = if is_column { name.0.pop().and_then(|part| Some(part.as_ident()?.value.clone())) } else { None };
        self.expect("IS")?;
        let text = if self.take("NULL") { None } else { Some(self.inner.parse_literal_string()?) };
        Ok((self.existing_name(&name)?, TableAction::Comment { column, text }))
    }

    fn optional_comment(&mut self) -> ParseResult<Option<String>> {
        Ok(if self.take("COMMENT") { Some(self.inner.parse_literal_string()?) } else { None })
    }
}

const EXTERNAL: &str = "for example: CREATE EXTERNAL TABLE raw.orders STORED AS CSV LOCATION 'raw/orders/*.csv' \
                        OPTIONS (delim => ';'); the formats are CSV, PARQUET, JSON, AVRO, ORC and XLSX";

/// Reads `'delta.appendOnly'`, or the same without quotes.
pub(super) fn property_key(parser: &mut Parser<'_>) -> Result<String, ParserError> {
    let key = parser.parse_object_name(false)?;
    let parts: Vec<&str> = key.0.iter().filter_map(|part| part.as_ident()).map(|part| part.value.as_str()).collect();
    Ok(parts.join("."))
}

//! The values of `SET VARIABLE`. A session keeps each as texts and types, from which a constant is built again.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use arrow::util::display::array_value_to_string;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{self, Expr, LimitClause, Query, Value};
use datafusion::sql::sqlparser::tokenizer::Token;
use serde::{Deserialize, Serialize};
use shoal_arrow::type_names::sql_type_name;
use shoal_types::{Error, Result};

use super::SessionSettings;
use super::setting_statement::{expect_end, malformed, parser_of, variable_name};
use super::show::statement_of;
use crate::parameters::Parameters;
use crate::statement::check_query;
use crate::table_statement::{self, call};
use crate::words::take_words;
use crate::{limits, tree};

/// The most bytes of an encoded value. It travels with each statement of its session.
const VALUE_BYTES_MAX: usize = 256 << 10;

const USE_A_TABLE: &str = "keep it in a table: CREATE TEMP TABLE name AS SELECT …";

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Constant {
    Null,
    Text(String),
    Integer(i64),
    Boolean(bool),
    Hex(String),
    List(Vec<Constant>),
    Struct(Vec<(String, Constant)>),
    /// A list of keys, and one of values.
    Map(Vec<Constant>),
    /// With a type as Arrow prints it.
    Cast(Box<Constant>, String),
}

impl SessionSettings {
    /// Sets a variable to the one value of an array.
    pub fn set_variable(&mut self, name: &str, value: &ArrayRef) -> Result<()> {
        let too_large = || Error::invalid(format!("a variable may have {VALUE_BYTES_MAX} bytes"), USE_A_TABLE);
        if value.to_data().get_slice_memory_size().is_ok_and(|bytes| bytes > 16 * VALUE_BYTES_MAX) {
            return Err(too_large());
        }
        let encoded =
            Constant::of(value).and_then(|constant| serde_json::to_string(&constant).ok()).ok_or_else(|| {
                Error::invalid(format!("a variable cannot hold this {}", sql_type_name(value.data_type())), USE_A_TABLE)
            })?;
        if encoded.len() > VALUE_BYTES_MAX {
            return Err(too_large());
        }
        self.variables.insert(name.to_owned(), encoded);
        Ok(())
    }

    /// Returns the constant of a variable with its size in bytes. One that is not set is NULL.
    pub(super) fn variable(&self, name: &str) -> Result<(Expr, usize)> {
        let Some(encoded) = self.variables.get(&name.to_lowercase()) else { return Ok((Constant::Null.expr(), 0)) };
        let constant: Constant = serde_json::from_str(encoded)
            .map_err(|error| Error::invalid(format!("the variable {name} is malformed: {error}"), "set it again"))?;
        Ok((constant.expr(), encoded.len()))
    }
}

/// Returns the query for the value of a `SET VARIABLE`. A second row is read only to be refused.
pub(crate) fn variable_query(sql: &str, parameters: &Parameters) -> Result<Statement> {
    limits::with_stack_for(sql, || {
        let parser = &mut parser_of(sql, parameters)?;
        take_words(parser, "SET VARIABLE");
        variable_name(parser)?;
        if !take_words(parser, "TO") {
            parser.expect_token(&Token::Eq).map_err(malformed)?;
        }
        let value = limits::checked(parser.parse_expr().map_err(malformed)?)?;
        expect_end(parser)?;
        let limit_clause =
            Some(LimitClause::LimitOffset { limit: Some(tree::number(2)), offset: None, limit_by: Vec::new() });
        let query = tree::query_of(tree::select(vec![tree::named(value, "__value")], None));
        check_query(statement_of(Query { limit_clause, ..query }))
    })
}

impl Constant {
    /// Returns `None` for a value that would not come back as it is.
    fn of(value: &ArrayRef) -> Option<Self> {
        let (of, text) = (value.data_type(), || array_value_to_string(value, 0).ok());
        let list = |items: &ArrayRef| {
            let all = (0..items.len()).map(|at| Self::of(&items.slice(at, 1)));
            all.collect::<Option<_>>().map(Self::List)
        };
        let plain = match of {
            _ if value.logical_null_count() > 0 => Self::Null,
            _ if of.is_string() => return text().map(Self::Text),
            DataType::Int64 => return text()?.parse().ok().map(Self::Integer),
            DataType::Boolean => return Some(Self::Boolean(value.as_boolean().value(0))),
            DataType::Dictionary(_, plain) => return Self::of(&cast(value, plain).ok()?),
            DataType::LargeList(item) | DataType::FixedSizeList(item, _) => {
                return Self::of(&cast(value, &DataType::List(item.clone())).ok()?);
            }
            DataType::List(_) => match value.as_list::<i32>().value(0) {
                items if items.is_empty() => Self::List(Vec::new()),
                items => return list(&items),
            },
            DataType::Struct(fields) => {
                let parts = fields.iter().zip(value.as_struct().columns());
                let parts = parts.map(|(field, part)| Some((field.name().clone(), Self::of(part)?)));
                return parts.collect::<Option<_>>().map(Self::Struct);
            }
            DataType::Map(..) => Self::Map(value.as_map().value(0).columns().iter().map(list).collect::<Option<_>>()?),
            DataType::Binary | DataType::LargeBinary | DataType::BinaryView | DataType::FixedSizeBinary(_) => {
                Self::Hex(text()?)
            }
            DataType::Timestamp(..) | DataType::Duration(_) => Self::of(&cast(value, &DataType::Int64).ok()?)?,
            _ => {
                let spelled = cast(value, &DataType::Utf8).ok()?;
                Self::of(&spelled)
                    .filter(|_| of.is_floating() || cast(&spelled, of).is_ok_and(|again| &again == value))?
            }
        };
        Some(Self::Cast(Box::new(plain), of.to_string()))
    }

    fn expr(self) -> Expr {
        let all = |items: Vec<Self>| items.into_iter().map(Self::expr).collect();
        match self {
            Self::Null => Expr::value(Value::Null),
            Self::Text(text) => tree::text(text),
            // A bare number would be a position in ORDER BY.
            Self::Integer(number) => table_statement::cast(tree::number(number), ast::DataType::BigInt(None)),
            Self::Boolean(flag) => Expr::value(Value::Boolean(flag)),
            Self::Hex(digits) => Expr::value(Value::HexStringLiteral(digits)),
            Self::List(items) => Expr::Array(ast::Array { elem: all(items), named: false }),
            Self::Struct(parts) => call(
                "named_struct",
                parts.into_iter().flat_map(|(name, part)| [tree::text(name), part.expr()]).collect(),
            ),
            Self::Map(lists) => call("map", all(lists)),
            Self::Cast(plain, to) => tree::call("arrow_cast", [plain.expr(), tree::text(to)]),
        }
    }
}

//! Parses the options of `iceberg_scan`, which have DuckDB's names where DuckDB has them.

use arrow::compute::kernels::cast_utils::string_to_timestamp_nanos;
use datafusion::sql::sqlparser::ast::{BinaryOperator, Expr, FunctionArg, FunctionArgExpr, Value};
use shoal_iceberg::RestCatalog;
use shoal_sql::TableVersion;
use shoal_types::{Error, Result};

const OPTIONS: &str = "it takes catalog => 'https://…', warehouse => '…', snapshot_from_id => 123 and \
                       snapshot_from_timestamp => '2026-01-31 12:00:00'; for a token see: shoal credentials add --help";

/// What `iceberg_scan` says besides the table's name.
#[derive(Debug, Clone, Default)]
pub(crate) struct IcebergOptions {
    pub catalog: Option<RestCatalog>,
    pub version: Option<TableVersion>,
}

impl IcebergOptions {
    /// `version` is that of a clause behind the call.
    pub(super) fn from_arguments(arguments: &[FunctionArg], version: Option<TableVersion>) -> Result<Self> {
        let (mut uri, mut warehouse, mut versions) = (None, None, Vec::from_iter(version));
        for argument in arguments {
            let unnamed = || Error::invalid("the options of iceberg_scan have names", OPTIONS);
            let (name, value) = name_and_value(argument).ok_or_else(unnamed)?;
            let wrong = || Error::invalid(format!("iceberg_scan does not take {value} for {name}"), OPTIONS);
            let text = || literal(value).ok_or_else(wrong);
            match name.as_str() {
                "catalog" => uri = Some(text()?),
                "warehouse" => warehouse = Some(text()?),
                "snapshot_from_id" => versions.push(TableVersion::Number(text()?.parse().map_err(|_| wrong())?)),
                "snapshot_from_timestamp" => {
                    let ns = string_to_timestamp_nanos(&text()?).map_err(|_| wrong())?;
                    versions.push(TableVersion::Time(ns.div_euclid(1_000_000)));
                }
                // Moved tables and compressed metadata are recognised without being told.
                "allow_moved_paths" | "metadata_compression_codec" => {}
                _ => return Err(Error::invalid(format!("iceberg_scan has no option {name}"), OPTIONS)),
            }
        }
        if versions.len() > 1 {
            return Err(Error::invalid("iceberg_scan is given two snapshots", "give either an id or a time"));
        }
        if uri.is_none() && warehouse.is_some() {
            return Err(Error::invalid("iceberg_scan has a warehouse, but no catalog", OPTIONS));
        }
        Ok(Self { catalog: uri.map(|uri| RestCatalog { uri, warehouse }), version: versions.pop() })
    }
}

fn name_and_value(argument: &FunctionArg) -> Option<(String, &Expr)> {
    let (name, value) = match argument {
        FunctionArg::Named { name, arg: FunctionArgExpr::Expr(value), .. }
        | FunctionArg::ExprNamed { name: Expr::Identifier(name), arg: FunctionArgExpr::Expr(value), .. } => {
            (name, value)
        }
        FunctionArg::Unnamed(FunctionArgExpr::Expr(Expr::BinaryOp { left, op: BinaryOperator::Eq, right })) => {
            let Expr::Identifier(name) = left.as_ref() else { return None };
            (name, right.as_ref())
        }
        _ => return None,
    };
    Some((name.value.to_ascii_lowercase(), value))
}

/// Returns the text of a string or a number, also of one that is given a type.
fn literal(value: &Expr) -> Option<String> {
    match value {
        Expr::Value(value) => match &value.value {
            Value::SingleQuotedString(text) | Value::Number(text, _) => Some(text.clone()),
            _ => None,
        },
        Expr::TypedString(typed) => typed.value.value.clone().into_string(),
        _ => None,
    }
}

//! Plans the access to a struct's field and to a map's value, where DataFusion refuses it.
//!
//! ```text
//! before:  items[1].SKU                  after:  get_field(items[1], 'sku')
//! before:  m[k]    -- k is a column      after:  map_extract(m, k)[1]
//! ```

use arrow::datatypes::{DataType, Field};
use datafusion::common::{Column, DFSchema, Result as DfResult, TableReference};
use datafusion::functions::core::expr_fn::get_field;
use datafusion::functions_nested::expr_fn::{array_element, map_extract};
use datafusion::logical_expr::planner::{ExprPlanner, PlannerResult, RawFieldAccessExpr};
use datafusion::logical_expr::{Expr, ExprSchemable, GetFieldAccess, lit};

/// Finds fields whatever their capitals, and looks up keys that differ by row. It must precede DataFusion's planners.
#[derive(Debug)]
pub struct FieldAccessPlanner;

impl ExprPlanner for FieldAccessPlanner {
    fn plan_field_access(
        &self,
        access: RawFieldAccessExpr,
        schema: &DFSchema,
    ) -> DfResult<PlannerResult<RawFieldAccessExpr>> {
        let Ok(whole) = access.expr.get_type(schema) else { return Ok(PlannerResult::Original(access)) };
        let planned = match &access.field_access {
            GetFieldAccess::NamedStructField { name } => {
                let field = name.try_as_str().flatten().and_then(|name| find_field(&whole, name));
                field.map(|field| get_field(access.expr.clone(), field.name().as_str()))
            }
            GetFieldAccess::ListIndex { key } if matches!(whole, DataType::Map(..)) && key.as_literal().is_none() => {
                Some(array_element(map_extract(access.expr.clone(), key.as_ref().clone()), lit(1_i64)))
            }
            _ => None,
        };
        Ok(planned.map_or(PlannerResult::Original(access), PlannerResult::Planned))
    }

    fn plan_compound_identifier(
        &self,
        column: &Field,
        table: Option<&TableReference>,
        names: &[String],
    ) -> DfResult<PlannerResult<Vec<Expr>>> {
        let (mut expr, mut whole) = (Expr::Column(Column::new(table.cloned(), column.name())), column);
        for name in names {
            let Some(field) = find_field(whole.data_type(), name) else {
                return Ok(PlannerResult::Original(Vec::new()));
            };
            (expr, whole) = (get_field(expr, field.name().as_str()), field);
        }
        Ok(PlannerResult::Planned(expr))
    }
}

/// Finds the field of exactly this name, or else the only one that differs in capitals.
fn find_field<'a>(whole: &'a DataType, name: &str) -> Option<&'a Field> {
    let DataType::Struct(fields) = whole else { return None };
    if let Some((_, exact)) = fields.find(name) {
        return Some(exact);
    }
    let name = name.to_lowercase();
    let mut alike = fields.iter().filter(|field| field.name().to_lowercase() == name);
    alike.next().filter(|_| alike.next().is_none()).map(AsRef::as_ref)
}

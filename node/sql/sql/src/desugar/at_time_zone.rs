//! Rewrites `AT TIME ZONE` as a function call. DataFusion would plan it as a cast.
//! Also tells the zone of `time_bucket` from an origin, since both may be texts.
//!
//! ```text
//! before:  t AT TIME ZONE 'Europe/Berlin'
//! after:   at_time_zone(t, 'Europe/Berlin')
//! ```

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{DataType, Expr, TimezoneInfo, Value};
use shoal_arrow::function_names::AT_TIME_ZONE;

use crate::table_statement::cast;
use crate::tree;
use crate::walk::rewrite_expressions;

pub(super) fn desugar(statement: &mut Statement) {
    let Statement::Statement(statement) = statement else { return };
    rewrite_expressions(statement.as_mut(), |expr| {
        if let Expr::AtTimeZone { timestamp, time_zone } = expr {
            let args = [timestamp.as_ref().clone(), time_zone.as_ref().clone()];
            *expr = tree::call(AT_TIME_ZONE, args);
        }
        if let Expr::Function(call) = expr
            && tree::function_name(call) == "time_bucket"
            && let [width, time, zone] = tree::arguments(call)[..]
            && names_zone(zone)
        {
            let moment = cast(time.clone(), DataType::Timestamp(Some(6), TimezoneInfo::Tz));
            *expr = tree::call("__bucket_in_zone", [width.clone(), moment, zone.clone()]);
        }
    });
}

fn names_zone(expr: &Expr) -> bool {
    match expr {
        Expr::Nested(expr) | Expr::Cast { expr, data_type: DataType::Varchar(_) | DataType::Text, .. } => {
            names_zone(expr)
        }
        Expr::Value(it) => {
            matches!(&it.value, Value::SingleQuotedString(text) if !text.trim().starts_with(char::is_numeric))
        }
        _ => false,
    }
}

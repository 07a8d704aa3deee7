//! Rewrites `AT TIME ZONE` as a function call. DataFusion would plan it as a cast.
//!
//! ```text
//! before:  t AT TIME ZONE 'Europe/Berlin'
//! after:   at_time_zone(t, 'Europe/Berlin')
//! ```

use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::Expr;
use shoal_arrow::function_names::AT_TIME_ZONE;

use crate::tree;
use crate::walk::rewrite_expressions;

pub(super) fn desugar(statement: &mut Statement) {
    let Statement::Statement(statement) = statement else { return };
    rewrite_expressions(statement.as_mut(), |expr| {
        if let Expr::AtTimeZone { timestamp, time_zone } = expr {
            let args = [timestamp.as_ref().clone(), time_zone.as_ref().clone()];
            *expr = tree::call(AT_TIME_ZONE, args);
        }
    });
}

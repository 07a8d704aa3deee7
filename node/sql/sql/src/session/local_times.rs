//! Makes the calls that read the clock follow a session's zone.
//!
//! ```text
//! before:  now()                            current_date
//! after:   at_time_zone(now(), '+00:00')    CAST(at_time_zone(now(), '+00:00') AS DATE)
//! ```
//!
//! Without a zone, `now()` is the clock of UTC, and no moment. The optimizer's `session_zone` gives casts the zone.

use std::ops::ControlFlow;

use arrow::array::timezone::Tz;
use arrow::compute::kernels::cast_utils::string_to_datetime;
use datafusion::sql::parser::Statement;
use datafusion::sql::sqlparser::ast::{DataType, Expr, Select, TableFactor, TimezoneInfo, Value, VisitorMut};
use datafusion::sql::sqlparser::tokenizer::{Token, TokenWithSpan};
use shoal_arrow::function_names::AT_TIME_ZONE;
use shoal_types::{Error, ErrorCode, Result};

use super::{SessionSettings, SqlDialect};
use crate::desugar::{name_outputs, series};
use crate::table_statement::cast;
use crate::time_travel::AS_OF_ARGUMENT;
use crate::tree;
use crate::walk::{any_expression, walk};
use crate::words::is_word;

impl SessionSettings {
    /// Rewrites a query whose views are inlined, since they follow their reader's zone.
    pub fn apply_zone(&self, statement: &mut Statement) -> Result<()> {
        match statement {
            Statement::Statement(statement) if self.time_zone.is_some() || self.dialect == SqlDialect::Postgres => {
                walk(statement, &mut ClockReader { has_zone: self.time_zone.is_some() })
            }
            _ => Ok(()),
        }
    }

    /// Gives the zone's offset to each time after `TIMESTAMP AS OF`.
    pub(crate) fn complete_version_times(&self, tokens: &mut [TokenWithSpan]) -> Result<()> {
        let Some(zone) = self.time_zone.as_ref().and_then(|zone| zone.parse::<Tz>().ok()) else { return Ok(()) };
        for at in 2..tokens.len() {
            if is_word(&tokens[at - 2].token, AS_OF_ARGUMENT)
                && let Token::SingleQuotedString(text) = &mut tokens[at].token
            {
                let unclear = format!("'{text}' is no clear time in {zone}: write it as '2026-01-31 08:30:00+01:00'");
                *text = string_to_datetime(&zone, text)
                    .map_err(|_| Error::invalid(unclear, "").with_code(ErrorCode::InvalidTime))?
                    .to_rfc3339();
            }
        }
        Ok(())
    }
}

struct ClockReader {
    has_zone: bool,
}

impl VisitorMut for ClockReader {
    type Break = Error;

    fn pre_visit_select(&mut self, select: &mut Select) -> ControlFlow<Error> {
        name_outputs(select);
        ControlFlow::Continue(())
    }

    // DataFusion would compute a constant series of times at once, in UTC.
    fn pre_visit_table_factor(&mut self, table: &mut TableFactor) -> ControlFlow<Error> {
        if let TableFactor::Table { name, args: Some(call), alias, .. } = table
            && (self.has_zone && series(name).is_some())
            && any_expression(&call.args, |part| {
                matches!(part, Expr::Interval(_) | Expr::Cast { .. } | Expr::Function(_))
            })
        {
            let (name, args, alias) = (name.clone(), std::mem::take(&mut call.args), alias.take());
            *table = TableFactor::Function { lateral: false, name, args, with_ordinality: false, alias };
        }
        ControlFlow::Continue(())
    }

    fn post_visit_expr(&mut self, expr: &mut Expr) -> ControlFlow<Error> {
        let Expr::Function(call) = expr else { return ControlFlow::Continue(()) };
        let now = || tree::call(AT_TIME_ZONE, [tree::call("now", []), tree::text("+00:00")]);
        let flag = |is_set| Expr::value(Value::Boolean(is_set));
        *expr = match (tree::function_name(call).as_str(), &tree::arguments(call)[..]) {
            ("now" | "current_timestamp", []) => now(),
            ("current_date" | "today", []) => cast(now(), DataType::Date),
            ("current_time" | "localtime", []) => cast(now(), DataType::Time(None, TimezoneInfo::None)),
            ("localtimestamp", []) => cast(now(), DataType::Timestamp(None, TimezoneInfo::None)),
            ("to_timestamp", [seconds]) => tree::call("timestamp_cast", [(*seconds).clone(), flag(false), flag(true)]),
            _ => return ControlFlow::Continue(()),
        };
        ControlFlow::Continue(())
    }
}

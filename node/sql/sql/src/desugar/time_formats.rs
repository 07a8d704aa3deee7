//! Sends calls with the format of a time to the functions that know all formats.
//!
//! ```text
//! before:  to_date(day, 'DD/MM/YYYY')       strptime(day, ['%d.%m.%Y', '%x'])
//! after:   parse_date(day, 'DD/MM/YYYY')    strptime(day, '%d.%m.%Y', '%x')
//! ```

use datafusion::sql::sqlparser::ast::{
    Expr, Function, FunctionArg, FunctionArgExpr, FunctionArguments, Ident, ObjectName, Value,
};

pub(super) fn desugar(call: &mut Function) {
    let FunctionArguments::List(list) = &mut call.args else { return };
    let Some(FunctionArg::Unnamed(FunctionArgExpr::Expr(format))) = list.args.get(1) else { return };
    let name = match (call.name.to_string().to_lowercase().as_str(), format) {
        ("strptime" | "try_strptime", Expr::Array(formats)) => {
            let formats: Vec<_> =
                formats.elem.iter().map(|format| FunctionArg::Unnamed(FunctionArgExpr::Expr(format.clone()))).collect();
            list.args.splice(1..2, formats);
            return;
        }
        ("to_date", _) => "parse_date",
        ("to_timestamp", _) => "parse_timestamp",
        ("to_char", format) if !is_for_datafusion(format) => "format_time",
        _ => return,
    };
    call.name = ObjectName::from(vec![Ident::new(name)]);
}

/// Whether DataFusion's `to_char` takes a format: one with `%`, or one of durations.
fn is_for_datafusion(format: &Expr) -> bool {
    let Expr::Value(value) = format else { return false };
    let Value::SingleQuotedString(format) = &value.value else { return false };
    format.trim_end_matches('%').contains('%') || ["pretty", "iso8601"].contains(&format.to_lowercase().as_str())
}

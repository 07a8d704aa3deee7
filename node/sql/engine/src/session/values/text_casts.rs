//! Gives casts of texts the meaning that they have in PostgreSQL and DuckDB.
//!
//! | cast | result | Arrow's |
//! |---|---|---|
//! | `'2026-01-05T23:30:00-05:00'::DATE` | the day that is written | the day in UTC |
//! | `'["a", "b"]'::VARCHAR[]` | two items | one item, the whole text |
//! | `'90'::INTERVAL` | 90 seconds | 90 months |
//! | `'90'::TIME` | an error | 90 nanoseconds after midnight |

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, StringViewArray, new_null_array};
use arrow::compute::{cast, concat};
use arrow::datatypes::DataType;
use datafusion::common::tree_node::Transformed;
use datafusion::common::{DFSchema, Result as DfResult, ScalarValue};
use datafusion::logical_expr::{
    Cast, ColumnarValue, Expr, ExprSchemable, LogicalPlan, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature,
    TryCast, Volatility, lit,
};
use shoal_arrow::error::{external, invalid_text_code};
use shoal_arrow::type_names::sql_type_name;
use shoal_formats::spelling::date::without_offset;
use shoal_optimizer::{cast_time_texts, rewrite_expressions};
use shoal_sql::postgres::{PgType, array_elements, respelled_time};
use shoal_tables::intake::{can_take, parse_json_texts};
use shoal_tables::json::documents::is_document;
use shoal_types::{Error, ErrorCode, PlannerVersion};

/// An error shows this many characters of a text.
const SHOWN_CHARS_MAX: usize = 80;

const WITHOUT_OFFSET: &str = "__without_offset";

/// Both take a text, and a NULL of the list's type.
const PARSE_LIST: &str = "__parse_list";
const TRY_PARSE_LIST: &str = "__try_parse_list";

const INTERVAL_TEXT: &str = "__interval_text";
const TIME_TEXT: &str = "__time_text";
const TRY_TIME_TEXT: &str = "__try_time_text";

/// Rewrites the casts of texts, including those that DataFusion would add for a text beside a time.
pub(crate) fn read_cast_texts(plan: LogicalPlan, version: PlannerVersion) -> DfResult<LogicalPlan> {
    if version < PlannerVersion::CommonTypes {
        return rewrite_expressions(plan, rewrite);
    }
    rewrite_expressions(cast_time_texts(plan)?, |expr, inputs| {
        rewrite(expr, inputs)?.transform_data(|expr| Ok(rewrite_clock_cast(expr, inputs)))
    })
}

/// Gives each number in the texts of intervals its unit.
pub(crate) fn respell_intervals(texts: &StringViewArray) -> StringViewArray {
    let respell = |text: &str| respelled_time(text, PgType::INTERVAL).unwrap_or_else(|| text.to_owned());
    texts.iter().map(|text| text.map(respell)).collect()
}

/// Whether Arrow would read a text as a count of ticks since midnight.
pub(crate) fn is_tick_count(text: &str) -> bool {
    text.trim().parse::<i64>().is_ok()
}

/// Rewrites a cast of a text to an interval or a time of day.
fn rewrite_clock_cast(mut expr: Expr, inputs: &DFSchema) -> Transformed<Expr> {
    let time_text = if matches!(expr, Expr::Cast(_)) { TIME_TEXT } else { TRY_TIME_TEXT };
    let (Expr::Cast(Cast { expr: text, field }) | Expr::TryCast(TryCast { expr: text, field })) = &mut expr else {
        return Transformed::no(expr);
    };
    let literal = text.as_literal().and_then(|it| it.try_as_str()?);
    let is_read = |text: &str| respelled_time(text, PgType::INTERVAL).is_none_or(|respelled| respelled == text);
    let name = match field.data_type() {
        DataType::Interval(_) if !literal.is_some_and(is_read) => INTERVAL_TEXT,
        DataType::Time32(_) | DataType::Time64(_) if literal.is_none_or(is_tick_count) => time_text,
        _ => return Transformed::no(expr),
    };
    if !text.get_type(inputs).is_ok_and(|of| of.is_string()) {
        return Transformed::no(expr);
    }
    **text = function(name).call(vec![std::mem::take(text)]);
    Transformed::yes(expr)
}

fn rewrite(mut expr: Expr, inputs: &DFSchema) -> DfResult<Transformed<Expr>> {
    let parse = if matches!(expr, Expr::Cast(_)) { PARSE_LIST } else { TRY_PARSE_LIST };
    let (Expr::Cast(Cast { expr: text, field }) | Expr::TryCast(TryCast { expr: text, field })) = &mut expr else {
        return Ok(Transformed::no(expr));
    };
    let is_text = || text.get_type(inputs).is_ok_and(|of| of.is_string());
    match (field.data_type(), text.as_literal().and_then(|it| it.try_as_str()?)) {
        (DataType::Date32, Some(day)) if without_offset(day) == day => return Ok(Transformed::no(expr)),
        (DataType::Date32, _) if is_text() => **text = function(WITHOUT_OFFSET).call(vec![std::mem::take(text)]),
        (to @ DataType::List(_), _) if is_text() && can_take(to) => {
            let sample = lit(ScalarValue::try_from(to)?);
            expr = function(parse).call(vec![std::mem::take(text), sample]);
        }
        _ => return Ok(Transformed::no(expr)),
    }
    Ok(Transformed::yes(expr))
}

pub(crate) fn text_cast_functions() -> [Arc<ScalarUDF>; 6] {
    [WITHOUT_OFFSET, PARSE_LIST, TRY_PARSE_LIST, INTERVAL_TEXT, TIME_TEXT, TRY_TIME_TEXT].map(function)
}

fn function(name: &'static str) -> Arc<ScalarUDF> {
    Arc::new(TextCast { name, signature: Signature::variadic_any(Volatility::Immutable) }.into())
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct TextCast {
    name: &'static str,
    signature: Signature,
}

impl ScalarUDFImpl for TextCast {
    fn name(&self) -> &str {
        self.name
    }

    fn signature(&self) -> &Signature {
        &self.signature
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        Ok(types.get(1).filter(|_| self.name != WITHOUT_OFFSET).cloned().unwrap_or(DataType::Utf8View))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let texts = cast(&call.args[0].to_array(call.number_rows)?, &DataType::Utf8View)?;
        let (texts, to) = (texts.as_string_view(), call.return_type());
        Ok(ColumnarValue::Array(match (self.name, texts.lengths().all(|bytes| bytes as usize <= "2026-01-31".len())) {
            (WITHOUT_OFFSET, true) => Arc::new(texts.clone()),
            (WITHOUT_OFFSET, false) => {
                Arc::new(texts.iter().map(|it| it.map(without_offset)).collect::<StringViewArray>())
            }
            (INTERVAL_TEXT, _) => Arc::new(respell_intervals(texts)),
            (TIME_TEXT, _) => match texts.iter().flatten().find(|text| is_tick_count(text)) {
                Some(number) => {
                    let error = Error::invalid(format!("'{number}' is no TIME"), "write it as '08:30:00'");
                    return Err(external(error.with_code(ErrorCode::InvalidTime)));
                }
                None => Arc::new(texts.clone()),
            },
            (TRY_TIME_TEXT, _) => {
                Arc::new(texts.iter().map(|it| it.filter(|text| !is_tick_count(text))).collect::<StringViewArray>())
            }
            (PARSE_LIST, _) => parse_lists(texts, to)?,
            _ => parse_lists(texts, to).or_else(|_| {
                let each = |row| parse_lists(&texts.slice(row, 1), to).unwrap_or_else(|_| new_null_array(to, 1));
                let lists: Vec<ArrayRef> = (0..texts.len()).map(each).collect();
                concat(&lists.iter().map(AsRef::as_ref).collect::<Vec<_>>())
            })?,
        }))
    }
}

/// Reads arrays of JSON, those of PostgreSQL, and a list as it is shown: `[a, b]`.
fn parse_lists(texts: &StringViewArray, to: &DataType) -> DfResult<ArrayRef> {
    let as_json = |text: &str| {
        let shown = text.strip_prefix('[').and_then(|it| it.strip_suffix(']')).filter(|_| !is_document(text));
        let braced = shown.map_or_else(|| text.to_owned(), |items| format!("{{{items}}}"));
        let items = braced.starts_with('{').then(|| array_elements(&braced)).flatten();
        items.and_then(|items| serde_json::to_string(&items).ok()).unwrap_or_else(|| text.to_owned())
    };
    let texts: StringViewArray = texts.iter().map(|text| text.map(as_json)).collect();
    parse_json_texts(&texts, to).map_err(|_| {
        let misfit = (0..texts.len()).find(|row| parse_json_texts(&texts.slice(*row, 1), to).is_err());
        let misfit: String = misfit.map_or("", |row| texts.value(row)).chars().take(SHOWN_CHARS_MAX).collect();
        let hint = r#"write it as JSON, such as '["a", "b"]'; string_split(text, ',') cuts a text, and [text] is a list of one"#;
        let error = Error::invalid(format!("'{misfit}' is no {}", sql_type_name(to)), hint);
        external(error.with_code(invalid_text_code(to)))
    })
}

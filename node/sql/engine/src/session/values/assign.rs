//! Converts values to the type of a table's column, as CAST does, and names the value that does not fit.

use std::sync::Arc;

use arrow::array::{
    Array, ArrayRef, AsArray, Float64Array, ListArray, MapArray, RecordBatch, StringArray, StructArray, new_null_array,
};
use arrow::buffer::OffsetBuffer;
use arrow::compute::{CastOptions, cast, cast_with_options};
use arrow::datatypes::{
    DataType, FieldRef, Fields, Float32Type, Float64Type, IntervalMonthDayNanoType as Span, IntervalUnit, SchemaRef,
};
use arrow::error::ArrowError;
use arrow::util::display::array_value_to_string;
use datafusion::common::{Result as DfResult, ScalarValue, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use shoal_arrow::error::external;
use shoal_arrow::type_names::sql_type_name;
use shoal_formats::spelling::date::without_offset;
use shoal_formats::spelling::{is_date, is_number};
use shoal_optimizer::{is_quotient, nearest_doubles, shortest_decimals};
use shoal_sql::RowAction;
use shoal_tables::intake::{can_take, parse_json_texts};
use shoal_types::{Error, ErrorCode, Result};

use super::text_casts::{is_tick_count, respell_intervals};
use crate::postgres::with_days;

/// An error shows this many characters of a value.
const SHOWN_CHARS_MAX: usize = 80;

const NUMBER_AS_TIME: &str = ", or say what it counts: to_timestamp(…) reads seconds since 1970, epoch_ms(…) \
                              milliseconds, and strptime(…::VARCHAR, '%Y%m%d') reads 20260131";

const LOCAL_DATE: &str = " to the form 2026-01-31, or read it with strptime; a file's dates are read by INSERT … FROM \
                          'file', and by COPY with DATEFORMAT";

const LOCAL_NUMBER: &str = " to the form 1234.5; a file's numbers are read by INSERT … FROM 'file', and by COPY with \
                            THOUSANDS or DECIMAL_SEPARATOR";

/// Returns `values` in the type of the column `name`.
pub fn assign(values: &ArrayRef, to: &DataType, name: &str) -> Result<ArrayRef> {
    convert(values, to).map_err(|error| {
        let value = first_failing(values, |rows| convert(rows, to).is_err());
        // Literals of any kind arrive as texts.
        let (misfit, code) = match values.data_type() {
            from if from.is_string() => (format!("the value '{value}'"), ErrorCode::InvalidText),
            from => (format!("the {} value '{value}'", sql_type_name(from)), ErrorCode::OutOfRange),
        };
        // CAST knows no structs or maps, and would take a number for days.
        let remedy = match () {
            () if matches!(error, ArrowError::SchemaError(_)) => ", or add the field with WITH SCHEMA EVOLUTION".into(),
            () if to.is_nested() => String::new(),
            () if values.data_type().is_string() && to.is_temporal() && is_date(&value) => LOCAL_DATE.to_owned(),
            () if to.is_numeric() && is_number(&value) && value.trim().parse::<f64>().is_err() => {
                LOCAL_NUMBER.to_owned()
            }
            () if values.data_type().is_numeric() && to.is_temporal() => NUMBER_AS_TIME.to_owned(),
            () => format!(", or let it become NULL with TRY_CAST(… AS {})", sql_type_name(to)),
        };
        let to = sql_type_name(to);
        let reason = if let ArrowError::SchemaError(reason) = error { format!(": {reason}") } else { String::new() };
        Error::invalid(
            format!("{misfit} does not fit the column {name}, which is {to}{reason}"),
            format!("nothing was changed; correct the value{remedy}"),
        )
        .with_code(code)
    })
}

/// Returns the text of the first value that `fails`. Conversion is by row, so halving finds it.
pub(super) fn first_failing(values: &ArrayRef, fails: impl Fn(&ArrayRef) -> bool) -> String {
    let mut rows = Arc::clone(values);
    while rows.len() > 1 {
        let (half, rest) = (rows.len() / 2, rows.len() - rows.len() / 2);
        let first = rows.slice(0, half);
        rows = if fails(&first) { first } else { rows.slice(half, rest) };
    }
    let value = (!rows.is_empty()).then(|| array_value_to_string(&rows, 0).ok()).flatten().unwrap_or_default();
    value.chars().take(SHOWN_CHARS_MAX).collect()
}

pub(super) fn convert(values: &ArrayRef, to: &DataType) -> Result<ArrayRef, ArrowError> {
    let from = values.data_type();
    let strictly = |values: &dyn Array, to: &DataType| {
        cast_with_options(values, to, &CastOptions { safe: false, ..CastOptions::default() })
    };
    match (from, to) {
        _ if from == to => Ok(Arc::clone(values)),
        _ if values.logical_null_count() == values.len() => Ok(new_null_array(to, values.len())),
        (DataType::Dictionary(_, plain), _) => convert(&cast(values, plain)?, to),
        (DataType::Struct(_), DataType::Struct(fields)) => convert_struct(values.as_struct(), fields),
        (DataType::RunEndEncoded(_, plain), _) => convert(&cast(values, plain.data_type())?, to),
        (DataType::List(_), DataType::List(item)) => {
            let lists = values.as_list::<i32>();
            let (offsets, items) = used_items(lists.offsets(), lists.values());
            let items = convert(&items, item.data_type())?;
            Ok(Arc::new(ListArray::try_new(Arc::clone(item), offsets, items, lists.nulls().cloned())?))
        }
        (
            DataType::LargeList(item)
            | DataType::FixedSizeList(item, _)
            | DataType::ListView(item)
            | DataType::LargeListView(item),
            DataType::List(_),
        ) => convert(&strictly(values, &DataType::List(Arc::clone(item)))?, to),
        (DataType::Map(..), DataType::Map(entry, is_sorted)) => convert_map(values.as_map(), entry, *is_sorted),
        (DataType::Duration(_), DataType::Interval(IntervalUnit::MonthDayNano)) => {
            Ok(Arc::new(strictly(values, to)?.as_primitive::<Span>().unary::<_, Span>(with_days)))
        }
        // Arrow would cut the fraction off.
        _ if from.is_floating() && to.is_integer() => {
            let doubles = cast(values, &DataType::Float64)?;
            let rounded: Float64Array = doubles.as_primitive::<Float64Type>().unary(f64::round_ties_even);
            strictly(&rounded, to)
        }
        _ if from.is_floating() && to.is_decimal() => shortest_decimals(values, to),
        (_, DataType::Float64) if from.is_decimal() => nearest_doubles(values),
        _ if is_quotient(from) && to.is_string() => strictly(&nearest_doubles(values)?, to),
        (_, DataType::Date32) if from.is_string() => {
            let texts = cast(values, &DataType::Utf8View)?;
            strictly(&texts.as_string_view().iter().map(|it| it.map(without_offset)).collect::<StringArray>(), to)
        }
        (_, DataType::Interval(_)) if from.is_string() => {
            strictly(&respell_intervals(cast(values, &DataType::Utf8View)?.as_string_view()), to)
        }
        (_, DataType::Time32(_) | DataType::Time64(_)) if from.is_string() => {
            let has_numbers = cast(values, &DataType::Utf8View)?.as_string_view().iter().flatten().any(is_tick_count);
            if has_numbers { Err(unrelated()) } else { strictly(values, to) }
        }
        _ if from.is_decimal() && to.is_integer() => strictly(&strictly(values, &DataType::Decimal128(38, 0))?, to),
        (DataType::Float64, DataType::Float32) => {
            let floats = strictly(values, to)?;
            let mut pairs = values.as_primitive::<Float64Type>().iter().zip(floats.as_primitive::<Float32Type>());
            match pairs
                .any(|pair| matches!(pair, (Some(wide), Some(narrow)) if wide.is_finite() && narrow.is_infinite()))
            {
                true => Err(ArrowError::CastError("out of range".into())),
                false => Ok(floats),
            }
        }
        // As a literal, '2.0' may have been a number.
        _ if from.is_string() && to.is_integer() => {
            strictly(values, to).or_else(|_| strictly(&strictly(values, &DataType::Decimal128(38, 0))?, to))
        }
        // CSV has nested values as JSON.
        _ if from.is_string() && to.is_nested() && can_take(to) => parse_json_texts(values, to),
        // Arrow would take a number for days or microseconds, and a value for a list of one.
        _ if from.is_numeric() && to.is_temporal() || from.is_temporal() && to.is_numeric() => Err(unrelated()),
        _ if to.is_nested() && !from.is_nested() || from.is_numeric() && to.is_binary() => Err(unrelated()),
        _ => strictly(values, to),
    }
}

fn unrelated() -> ArrowError {
    ArrowError::CastError("the types are unrelated".into())
}

/// Returns the items that a slice of lists or maps refers to, and its offsets into those.
pub(super) fn used_items(offsets: &OffsetBuffer<i32>, items: &dyn Array) -> (OffsetBuffer<i32>, ArrayRef) {
    let (start, end) = (offsets[0] as usize, offsets[offsets.len() - 1] as usize);
    (OffsetBuffer::from_lengths(offsets.lengths()), items.slice(start, end - start))
}

/// Keys and values meet by position: writers name them as they like.
fn convert_map(maps: &MapArray, entry: &FieldRef, is_sorted: bool) -> Result<ArrayRef, ArrowError> {
    let DataType::Struct(parts) = entry.data_type() else { return Err(unrelated()) };
    let (offsets, entries) = used_items(maps.offsets(), maps.entries());
    let columns = entries.as_struct().columns().iter().zip(parts).map(|(part, to)| convert(part, to.data_type()));
    let entries = StructArray::try_new(parts.clone(), columns.collect::<Result<_, _>>()?, None)?;
    Ok(Arc::new(MapArray::try_new(Arc::clone(entry), offsets, entries, maps.nulls().cloned(), is_sorted)?))
}

/// Fields meet by name. One that the value lacks is NULL; one that the column lacks would be lost.
fn convert_struct(values: &StructArray, fields: &Fields) -> Result<ArrayRef, ArrowError> {
    let position = |within: &Fields, name: &str| {
        let exact = within.iter().position(|field| field.name() == name);
        exact.or_else(|| within.iter().position(|field| field.name().eq_ignore_ascii_case(name)))
    };
    if let Some(extra) = values.fields().iter().find(|field| position(fields, field.name()).is_none()) {
        return Err(ArrowError::SchemaError(format!("it has no field {}", extra.name())));
    }
    let column = |field: &FieldRef| match position(values.fields(), field.name()) {
        Some(at) => convert(values.column(at), field.data_type()),
        None => Ok(new_null_array(field.data_type(), values.len())),
    };
    let columns = fields.iter().map(column).collect::<Result<_, _>>()?;
    Ok(Arc::new(StructArray::try_new_with_length(fields.clone(), columns, values.nulls().cloned(), values.len())?))
}

/// The function [`RowAction::ASSIGN`]. It gives a new value the column's type before a CASE sees both, which
/// would otherwise convert the values that stay, too.
pub(crate) fn assign_function() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Assign(Signature::any(3, Volatility::Immutable))))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Assign(Signature);

impl ScalarUDFImpl for Assign {
    fn name(&self) -> &'static str {
        RowAction::ASSIGN
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        Ok(types.get(1).cloned().unwrap_or(DataType::Null))
    }

    fn invoke_with_args(&self, args: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [value, _, ColumnarValue::Scalar(name)] = &args.args[..] else {
            return exec_err!("{} takes a value, a column and a name", RowAction::ASSIGN);
        };
        let assigned = |rows| assign(&value.to_array(rows)?, args.return_type(), &name.to_string()).map_err(external);
        match value {
            ColumnarValue::Scalar(_) if args.number_rows > 0 => {
                Ok(ColumnarValue::Scalar(ScalarValue::try_from_array(&assigned(1)?, 0)?))
            }
            _ => Ok(ColumnarValue::Array(assigned(args.number_rows)?)),
        }
    }
}

/// Gives rows the columns and types of the table.
pub(crate) fn conform(rows: &RecordBatch, sources: &[Option<usize>], schema: &SchemaRef) -> DfResult<RecordBatch> {
    let mut columns = Vec::with_capacity(sources.len());
    for (field, source) in schema.fields().iter().zip(sources) {
        let values = match source {
            Some(at) => assign(rows.column(*at), field.data_type(), field.name()).map_err(external)?,
            None => new_null_array(field.data_type(), rows.num_rows()),
        };
        if !field.is_nullable() && values.logical_null_count() > 0 {
            let what = format!("the value NULL does not fit the column {}, which is NOT NULL", field.name());
            return Err(external(
                Error::invalid(what, "nothing was changed; give a value, or leave those rows out")
                    .with_code(ErrorCode::NullViolation),
            ));
        }
        columns.push(values);
    }
    Ok(RecordBatch::try_new(Arc::clone(schema), columns)?)
}

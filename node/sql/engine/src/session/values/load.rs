//! Checks that a column of a file or a frame keeps each of its values in the table's column.

use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float32Type, Float64Type, TimeUnit};
use arrow::error::ArrowError;
use datafusion::common::{Result as DfResult, exec_err};
use datafusion::logical_expr::{ColumnarValue, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature, Volatility};
use shoal_arrow::error::external;
use shoal_arrow::type_names::sql_type_name;
use shoal_formats::spelling::date::without_offset;
use shoal_types::{Error, ErrorCode, Result};

use super::assign::{convert, first_failing, used_items};
use super::lossless::is_lossless;

/// The name of [`load_function`].
pub(crate) const LOAD: &str = "__shoal_load";

/// It holds the digits of any number that a column of a table can come close to.
const WIDE_DECIMAL: DataType = DataType::Decimal256(76, 37);

/// Fails if a value would change in the type of the column `name`. One that does not fit at all is left to `assign`.
pub(crate) fn check_load(values: &ArrayRef, to: &DataType, name: &str) -> Result<()> {
    let changes = |values: &ArrayRef| changes_values(values, to).unwrap_or(false);
    if !changes(values) {
        return Ok(());
    }
    // A cast to a plain TIMESTAMP keeps nanoseconds.
    let (value, to) = (first_failing(values, changes), sql_type_name(to));
    let cast = to.replace("TIMESTAMP", "TIMESTAMP(6)").replace("(6)TZ", "TZ(6)");
    let value =
        if values.data_type().is_decimal() { value.trim_end_matches('0').trim_end_matches('.') } else { &value };
    Err(Error::invalid(
        format!("the value '{value}' would change in the column {name}, which is {to}"),
        format!(
            "nothing was changed; to round or cut it, load CAST(… AS {cast}); to keep it, give the column a wider type \
             with ALTER TABLE or INSERT WITH SCHEMA EVOLUTION"
        ),
    )
    .with_code(ErrorCode::OutOfRange))
}

fn changes_values(values: &ArrayRef, to: &DataType) -> Result<bool, ArrowError> {
    use DataType::{Dictionary, FixedSizeList, Float32, Float64, LargeList, List, Map, Struct};
    let from = values.data_type();
    match (from, to) {
        _ if is_lossless(from, to) => Ok(false),
        (Dictionary(_, plain), _) => changes_values(&cast(values, plain)?, to),
        (LargeList(item) | FixedSizeList(item, _), List(_)) => {
            changes_values(&cast(values, &List(Arc::clone(item)))?, to)
        }
        (List(_), List(item)) => {
            let lists = values.as_list::<i32>();
            changes_values(&used_items(lists.offsets(), lists.values()).1, item.data_type())
        }
        (Map(..), Map(entry, _)) if let Struct(parts) = entry.data_type() => {
            let entries = used_items(values.as_map().offsets(), values.as_map().entries()).1;
            let mut pairs = entries.as_struct().columns().iter().zip(parts);
            pairs.try_fold(false, |any, (part, to)| Ok(any || changes_values(part, to.data_type())?))
        }
        (Struct(members), Struct(stored)) => {
            members.iter().zip(values.as_struct().columns()).try_fold(false, |any, (member, values)| {
                let to = stored.iter().find(|stored| stored.name().eq_ignore_ascii_case(member.name()));
                Ok(any || to.map_or(Ok(false), |to| changes_values(values, to.data_type()))?)
            })
        }
        _ if from.is_string() => texts_change(values, to),
        _ if from.is_nested() || to.is_nested() => Ok(false),
        // The 0.1 of a file is the same number as a REAL, though the bits differ.
        (Float64, Float32) => {
            let narrow = cast(values, to)?;
            let is_same = |wide: f64, narrow: f32| {
                wide.is_nan() || f64::from(narrow) == wide || narrow.to_string().parse() == Ok(wide)
            };
            let mut pairs = values.as_primitive::<Float64Type>().iter().zip(narrow.as_primitive::<Float32Type>());
            Ok(pairs.any(|(wide, narrow)| wide.zip(narrow).is_some_and(|(wide, narrow)| !is_same(wide, narrow))))
        }
        _ => {
            let restored = convert(&convert(values, to)?, from)?;
            // Adding zero makes -0.0 equal to 0.
            let plain = |values: &ArrayRef| match from.is_floating() {
                true => Ok(cast(values, &Float64)?
                    .as_primitive::<Float64Type>()
                    .unary::<_, Float64Type>(|it| it + 0.0)
                    .to_data()),
                false => Ok::<_, ArrowError>(values.to_data()),
            };
            Ok(plain(&restored)? != plain(values)?)
        }
    }
}

/// Reads texts in the widest type of the column's kind, and checks those values.
fn texts_change(texts: &ArrayRef, to: &DataType) -> Result<bool, ArrowError> {
    let texts = cast(texts, &DataType::Utf8View)?;
    let all = || texts.as_string_view().iter().flatten();
    let wide = match to {
        _ if to.is_integer() && !all().any(|text| text.contains(['.', 'e', 'E'])) => return Ok(false),
        _ if to.is_integer() || to.is_decimal() => WIDE_DECIMAL,
        DataType::Float32 => DataType::Float64,
        // A fraction is read as its nearest DOUBLE everywhere, but an integer must be exact.
        DataType::Float64 => DataType::Int64,
        DataType::Date32 if all().all(|text| text.len() <= "2026-01-31".len()) => return Ok(false),
        DataType::Date32 => {
            let written = texts.as_string_view().iter().map(|text| text.map(without_offset));
            let times = cast(
                &written.collect::<arrow::array::StringArray>(),
                &DataType::Timestamp(TimeUnit::Microsecond, None),
            )?;
            return changes_values(&times, to);
        }
        DataType::Timestamp(_, zone) => DataType::Timestamp(TimeUnit::Nanosecond, zone.clone()),
        _ => return Ok(false),
    };
    changes_values(&cast(&texts, &wide)?, to)
}

/// The function of a value, a column and its name. It returns the value if [`check_load`] passes.
pub(crate) fn load_function() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(Load(Signature::any(3, Volatility::Immutable))))
}

#[derive(Debug, PartialEq, Eq, Hash)]
struct Load(Signature);

impl ScalarUDFImpl for Load {
    fn name(&self) -> &'static str {
        LOAD
    }

    fn signature(&self) -> &Signature {
        &self.0
    }

    fn return_type(&self, types: &[DataType]) -> DfResult<DataType> {
        Ok(types.first().cloned().unwrap_or(DataType::Null))
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        let [value, column, ColumnarValue::Scalar(name)] = &call.args[..] else {
            return exec_err!("{} takes a value, a column and a name", self.name());
        };
        check_load(&value.to_array(call.number_rows)?, &column.data_type(), &name.to_string()).map_err(external)?;
        Ok(value.clone())
    }
}

//! Computes upper bounds on the results of functions from their arguments, before anything is allocated.

use arrow::array::{ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::compute::kernels::length::length;
use arrow::datatypes::{DataType, Int64Type, IntervalMonthDayNano, IntervalMonthDayNanoType, TimeUnit};
use datafusion::common::Result as DfResult;
use datafusion::logical_expr::ColumnarValue;
use regex::Regex;

use super::measure::{argument_bytes, is_variable, items};

/// A list of the parts of a text takes up to about this many times the text.
const SPLIT_TIMES: f64 = 5.0;

/// The largest width of a place in a template.
const WIDTH_MAX: f64 = 10_000.0;

/// The size of a string view, and the estimate for an item whose size is not known.
const ITEM_BYTES: f64 = 16.0;

const DAY_NS: f64 = 86_400e9;

/// How the size of a result follows from the arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Growth {
    /// About as much as the arguments.
    Linear,
    Series,
    RepeatText,
    Pad,
    RepeatItem,
    Resize,
    /// A text for each occurrence of another.
    Replace,
    /// A text for each match of a regular expression.
    ReplaceMatches,
    /// The further arguments for each item of a list.
    ForEachItem,
    /// The first argument between each two of the others.
    Separator,
    /// A value for each place of a template.
    Template,
}

impl Growth {
    pub(super) const MULTIPLYING: [(&'static str, Self); 15] = [
        ("range", Self::Series),
        ("generate_series", Self::Series),
        ("repeat", Self::RepeatText),
        ("lpad", Self::Pad),
        ("rpad", Self::Pad),
        ("array_repeat", Self::RepeatItem),
        ("array_resize", Self::Resize),
        ("replace", Self::Replace),
        ("regexp_replace", Self::ReplaceMatches),
        ("array_to_string", Self::ForEachItem),
        ("array_replace_all", Self::ForEachItem),
        ("array_replace_n", Self::ForEachItem),
        ("concat_ws", Self::Separator),
        ("format", Self::Template),
        ("printf", Self::Template),
    ];

    /// Whether a number among the arguments says the size, so that the bound is what is made.
    pub(super) fn is_counted(self) -> bool {
        matches!(self, Self::Series | Self::RepeatText | Self::Pad | Self::RepeatItem | Self::Resize)
    }

    /// Returns an upper bound on the bytes that a call takes for `rows` rows.
    pub(super) fn bytes(self, args: &[ColumnarValue], rows: usize, returns: &DataType) -> DfResult<f64> {
        if self.is_counted() {
            return self.counted_bytes(args, rows);
        }
        // A function that gives numbers copies at most its constants.
        let is_copied = |arg: &&ColumnarValue| is_variable(returns) || matches!(arg, ColumnarValue::Scalar(_));
        let given: f64 = args.iter().filter(is_copied).map(|arg| argument_bytes(arg, rows)).sum();
        let added = match (self, args) {
            (Self::Replace | Self::ReplaceMatches, [text, _, new, ..]) => {
                (argument_bytes(text, rows) + rows as f64) * largest(new)?
            }
            (Self::ForEachItem, [list, others @ ..]) => {
                items(list, rows) * others.iter().map(largest).sum::<DfResult<f64>>()?
            }
            (Self::Separator, [separator, parts @ ..]) => {
                argument_bytes(separator, rows) * parts.len().saturating_sub(1) as f64
            }
            (Self::Template, [template, values @ ..]) => {
                let (places, widths) = template_bounds(template)?;
                let longest = values.iter().map(|value| argument_bytes(value, rows)).fold(0.0, f64::max);
                places * longest + widths * rows as f64
            }
            (_, [text, ..]) if text.data_type().is_string() && matches!(returns, DataType::List(_)) => {
                (SPLIT_TIMES - 1.0) * argument_bytes(text, rows)
            }
            _ => 0.0,
        };
        Ok(given + added)
    }

    /// Like [`Growth::bytes`] for one row, but closer: it counts the matches.
    pub(super) fn row_bytes(self, args: &[ColumnarValue], returns: &DataType) -> DfResult<f64> {
        if !matches!(self, Self::Replace | Self::ReplaceMatches) {
            return self.bytes(args, 1, returns);
        }
        let texts = args.iter().map(texts_of).collect::<DfResult<Vec<_>>>()?;
        let texts: Option<Vec<&str>> = texts.iter().map(|text| text.as_string_view().iter().next()?).collect();
        let Some([text, old, new, flags @ ..]) = texts.as_deref() else { return Ok(0.0) };
        let (matches, copies) = if self == Self::Replace {
            (text.matches(old).count(), 1)
        } else {
            let flags = flags.concat();
            let (most, flags) = (if flags.contains('g') { usize::MAX } else { 1 }, flags.replace('g', ""));
            let pattern = if flags.is_empty() { (*old).to_owned() } else { format!("(?{flags}){old}") };
            // The function itself refuses a wrong pattern.
            let matches = Regex::new(&pattern).map_or(0, |regex| regex.find_iter(text).take(most).count());
            (matches, 1 + new.matches('\\').count())
        };
        Ok(copies as f64 * text.len() as f64 + matches as f64 * new.len() as f64)
    }

    fn counted_bytes(self, args: &[ColumnarValue], rows: usize) -> DfResult<f64> {
        if args.iter().take(2).any(|arg| arg.data_type().is_null()) && self != Self::RepeatItem {
            return Ok(0.0);
        }
        let (item_bytes, counts) = match (self, args) {
            (Self::Series, _) => (PerRow::same(8.0), series_lengths(args, rows)?),
            (Self::RepeatText, [text, count]) => (PerRow::of(text, text_bytes)?, PerRow::of(count, numbers)?),
            (Self::Pad, [_, count, ..]) => (PerRow::same(1.0), PerRow::of(count, numbers)?),
            (Self::RepeatItem, [item, count]) | (Self::Resize, [_, count, item]) => {
                (PerRow::of(item, value_bytes)?, PerRow::of(count, numbers)?)
            }
            (Self::Resize, [_, count]) => (PerRow::same(ITEM_BYTES), PerRow::of(count, numbers)?),
            _ => return Ok(0.0),
        };
        // `max` also turns the NaN of a NULL into 0.
        Ok((0..rows).map(|row| (item_bytes.at(row) * counts.at(row)).max(0.0)).sum())
    }
}

/// A number for each row, or one for all rows. NaN stands for NULL.
struct PerRow(Vec<f64>);

impl PerRow {
    fn same(number: f64) -> Self {
        Self(vec![number])
    }

    fn of(arg: &ColumnarValue, measure: fn(&ArrayRef) -> DfResult<Vec<f64>>) -> DfResult<Self> {
        measure(&arg.to_array(1)?).map(Self)
    }

    fn at(&self, row: usize) -> f64 {
        self.0.get(row).or(self.0.first()).copied().unwrap_or(f64::NAN)
    }
}

fn series_lengths(args: &[ColumnarValue], rows: usize) -> DfResult<PerRow> {
    let of = |arg| PerRow::of(arg, numbers);
    let (start, stop, step) = match args {
        [stop] => (PerRow::same(0.0), of(stop)?, PerRow::same(1.0)),
        [start, stop] => (of(start)?, of(stop)?, PerRow::same(1.0)),
        [start, stop, step] => (of(start)?, of(stop)?, of(step)?),
        _ => return Ok(PerRow::same(0.0)),
    };
    // The function itself refuses a step of 0.
    let length = |row| if step.at(row) == 0.0 { 0.0 } else { (stop.at(row) - start.at(row)) / step.at(row) };
    Ok(PerRow((0..rows).map(length).collect()))
}

/// Returns whole numbers as they are, and times and intervals in nanoseconds.
fn numbers(values: &ArrayRef) -> DfResult<Vec<f64>> {
    if let Some(intervals) = values.as_primitive_opt::<IntervalMonthDayNanoType>() {
        let ns = |interval: IntervalMonthDayNano| {
            (f64::from(interval.months) * 30.0 + f64::from(interval.days)) * DAY_NS + interval.nanoseconds as f64
        };
        return Ok(intervals.iter().map(|interval| interval.map_or(f64::NAN, ns)).collect());
    }
    let unit = match values.data_type() {
        DataType::Date32 => DAY_NS,
        DataType::Timestamp(TimeUnit::Second, _) => 1e9,
        DataType::Timestamp(TimeUnit::Millisecond, _) | DataType::Date64 => 1e6,
        DataType::Timestamp(TimeUnit::Microsecond, _) => 1e3,
        _ => 1.0,
    };
    let whole = cast(values, &DataType::Int64)?;
    Ok(whole.as_primitive::<Int64Type>().iter().map(|number| number.map_or(f64::NAN, |n| n as f64 * unit)).collect())
}

fn text_bytes(texts: &ArrayRef) -> DfResult<Vec<f64>> {
    numbers(&length(texts)?)
}

fn value_bytes(values: &ArrayRef) -> DfResult<Vec<f64>> {
    let data_type = values.data_type();
    if data_type.is_string() || matches!(data_type, DataType::Binary | DataType::LargeBinary | DataType::BinaryView) {
        return Ok(text_bytes(values)?.into_iter().map(|bytes| bytes.max(0.0) + ITEM_BYTES).collect());
    }
    let average = || values.to_data().get_slice_memory_size().unwrap_or(0) / values.len().max(1);
    Ok(vec![data_type.primitive_width().unwrap_or_else(average).max(1) as f64])
}

/// Returns the bytes of the largest value of an argument; for lists and structs, of an average one.
fn largest(arg: &ColumnarValue) -> DfResult<f64> {
    match arg {
        ColumnarValue::Scalar(_) => Ok(argument_bytes(arg, 1)),
        ColumnarValue::Array(values) => Ok(value_bytes(values)?.into_iter().fold(0.0, f64::max)),
    }
}

fn texts_of(arg: &ColumnarValue) -> DfResult<ArrayRef> {
    Ok(cast(&arg.to_array(1)?, &DataType::Utf8View)?)
}

/// Returns upper bounds on the places of a template, and on the sum of their widths.
fn template_bounds(templates: &ColumnarValue) -> DfResult<(f64, f64)> {
    let templates = texts_of(templates)?;
    let bounds = templates.as_string_view().iter().flatten().map(|template| {
        let numbers = template.split(|sign: char| !sign.is_ascii_digit()).filter_map(|digits| digits.parse().ok());
        (template.matches(['{', '%']).count() as f64, numbers.map(|width: f64| width.min(WIDTH_MAX)).sum::<f64>())
    });
    Ok(bounds.fold((0.0, 0.0), |most: (f64, f64), one| (most.0.max(one.0), most.1.max(one.1))))
}

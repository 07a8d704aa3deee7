//! `format_number`, with a count of decimal places or a pattern of Java's `DecimalFormat`.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::datatypes::Float64Type;
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType;

use super::calls::TEXT;
use super::digits::{Digits, HalfRounding};
use crate::by_row::LastCompiled;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, refusal};

pub(super) const FAMILY: FunctionFamily =
    FunctionFamily { functions: &[SparkFunction::scalar(&["format_number"], build)], kernels: &[FORMAT] };

const FORMAT: Kernel = Kernel { name: "spark_format_number", run: format };

/// Java prints no more places of a double.
const PLACES_MAX: i64 = 340;

fn build(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=2)?;
    let number = match &call.arguments[0].data_type {
        decimal @ SparkType::Decimal { .. } => decimal.clone(),
        whole if whole.is_integral() => SparkType::Long,
        _ => SparkType::Double,
    };
    let format = if call.arguments[1].data_type == TEXT { TEXT } else { SparkType::Integer };
    Ok(FORMAT.call(call.arguments_as([number, format])?.into(), &TEXT))
}

fn format(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let numbers = arguments.array(0)?;
    if arguments.array(1)?.data_type().is_string() {
        let (patterns, mut formats) = (arguments.text(1)?, LastCompiled::new());
        return arguments.text_by_row(|row, out| {
            formats.get(patterns.value(row), Format::parse)?.write(&numbers, row, out);
            Ok(true)
        });
    }
    let places = arguments.counts(1)?;
    arguments.text_by_row(|row, out| {
        let places = usize::try_from(places.value(row).min(PLACES_MAX));
        Ok(places.map(|places| Format::with_places(places).write(&numbers, row, out)).is_ok())
    })
}

#[derive(Debug, Default)]
struct Format {
    prefix: String,
    suffix: String,
    whole_least: usize,
    group: usize,
    places_least: usize,
    places_most: usize,
}

impl Format {
    fn with_places(places: usize) -> Self {
        Self { whole_least: 1, group: 3, places_least: places, places_most: places, ..Self::default() }
    }

    fn parse(pattern: &str) -> Result<Self> {
        if pattern.is_empty() {
            return Ok(Self::with_places(0));
        }
        let is_digit = |letter| "#0,.".contains(letter);
        let (prefix, rest) = pattern.split_at(pattern.find(is_digit).unwrap_or(pattern.len()));
        let suffix = rest.trim_start_matches(is_digit);
        let digits = &rest[..rest.len() - suffix.len()];
        let (whole, fraction) = digits.split_once('.').unwrap_or((digits, ""));
        let is_plain = !digits.is_empty()
            && !digits.ends_with(['.', ','])
            && !whole.trim_start_matches(['#', ',']).contains('#')
            && fraction.trim_start_matches('0').trim_start_matches('#').is_empty()
            && !suffix.contains(is_digit)
            && !pattern.contains([';', '\'', '¤', '‰']);
        if !is_plain {
            let remedy = "use # 0 , and . with plain text or % around them";
            return Err(refusal(format!("the pattern '{pattern}' of format_number"), remedy));
        }
        // Java reads `#.##` as `0.##`, and `.##` as `.0#`.
        let lacks_zero = !digits.contains('0') && !fraction.is_empty();
        Ok(Self {
            prefix: prefix.into(),
            suffix: suffix.into(),
            whole_least: whole.matches('0').count() + usize::from(lacks_zero && !whole.is_empty()),
            group: whole.rsplit_once(',').map_or(0, |(_, last)| last.len()),
            places_least: fraction.matches('0').count() + usize::from(lacks_zero && whole.is_empty()),
            places_most: fraction.len(),
        })
    }

    fn write(&self, numbers: &dyn Array, row: usize, out: &mut String) {
        let is_percent = self.prefix.contains('%') || self.suffix.contains('%');
        let double = numbers.as_primitive_opt::<Float64Type>().map(|doubles| doubles.value(row));
        let digits = match double.map(|double| if is_percent { double * 100.0 } else { double }) {
            Some(double) if double.is_nan() => return out.push_str("NaN"),
            Some(double) if double.is_infinite() => {
                return out.extend([if double < 0.0 { "-" } else { "" }, &self.prefix, "∞", &self.suffix]);
            }
            // What looks like a half in the shortest digits is mostly a little more or less.
            Some(double) => match Digits::parse(&double.to_string()) {
                shortest if shortest.fraction.len() <= self.places_most => shortest,
                _ => Digits::parse(&format!("{double:.*}", self.places_most.min(PLACES_MAX as usize))),
            },
            None if is_percent => {
                let Digits { is_negative, whole, fraction } = Digits::at(numbers, row);
                let fraction = fraction + "00";
                Digits { is_negative, ..Digits::parse(&format!("{whole}{}.{}", &fraction[..2], &fraction[2..])) }
            }
            None => Digits::at(numbers, row),
        };
        let digits = digits.round(self.places_most, HalfRounding::Even);
        let has_no_places = digits.fraction.is_empty() && self.places_least == 0;
        out.extend([if digits.is_negative { "-" } else { "" }, &self.prefix]);
        digits.write(out, self.whole_least.max(usize::from(has_no_places)), self.group, self.places_least);
        out.push_str(&self.suffix);
    }
}

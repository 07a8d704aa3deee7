//! `format_string` and `printf`, with the formats of Java's `Formatter`.
//!
//! Widths have a limit, and a double is rounded from its shortest digits, as in Java.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Float64Type, Int64Type};
use datafusion::common::{DataFusionError, Result};
use datafusion::logical_expr::Expr;
use shoal_spark_plan::SparkType;

use super::calls::TEXT;
use super::digits::{Digits, HalfRounding};
use crate::by_row::{LastCompiled, add_to_batch, check_value_size, text_of_rows};
use crate::cast::cast_array;
use crate::function::FunctionFamily;
use crate::{CastMode, FunctionCall, Kernel, KernelArguments, SparkFunction, error, refusal};

pub(super) const FAMILY: FunctionFamily =
    FunctionFamily { functions: &[SparkFunction::scalar(&["format_string", "printf"], build)], kernels: &[FORMAT] };

const FORMAT: Kernel = Kernel { name: "spark_format_string", run: format };

fn build(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let mut arguments = vec![call.argument(0, &TEXT)?];
    for given in &call.arguments[1..] {
        if given.data_type == SparkType::Binary || given.data_type.to_arrow().is_nested() {
            return Err(refusal(format!("{} of {}", call.name, given.data_type.sql()), "cast it to STRING"));
        }
        arguments.push(given.expr.clone());
    }
    Ok(if call.arguments[0].is_nullable { Kernel::call } else { Kernel::call_not_null }(&FORMAT, arguments, &TEXT))
}

/// An argument in the forms that conversions take.
struct Operand {
    data_type: DataType,
    texts: ArrayRef,
    /// Longs or doubles, if it has such.
    numbers: ArrayRef,
}

impl Operand {
    /// Like Spark, it takes dates and timestamps as the numbers that they store, and prints decimals as Java does.
    fn new(arguments: &KernelArguments<'_>, index: usize) -> Result<Self> {
        let given = arguments.array(index)?;
        let data_type = given.data_type().clone();
        let numbers = match &data_type {
            whole if whole.is_integer() || whole.is_temporal() => std::sync::Arc::new(arguments.counts(index)?),
            fraction if fraction.is_floating() => cast(&given, &DataType::Float64)?,
            _ => given.clone(),
        };
        let shown = if data_type.is_temporal() { &numbers } else { &given };
        Ok(Self { texts: cast_array(shown, &DataType::Utf8View, CastMode::Legacy, "UTC")?, numbers, data_type })
    }
}

#[derive(Debug)]
enum Piece {
    Text(String),
    Conversion(Conversion),
}

/// `%[index$][flags][width][.precision]letter`
#[derive(Debug)]
struct Conversion {
    index: usize,
    flags: String,
    width: usize,
    precision: Option<usize>,
    letter: char,
}

fn format(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let operands =
        (1..arguments.values.len()).map(|index| Operand::new(arguments, index)).collect::<Result<Vec<_>>>()?;
    let (formats, mut compiled) = (arguments.text(0)?, LastCompiled::new());
    text_of_rows(arguments.rows, |row, out| {
        if formats.is_null(row) {
            return Ok(false);
        }
        for piece in compiled.get(formats.value(row), parse)? {
            match piece {
                Piece::Text(text) => out.push_str(text),
                Piece::Conversion(conversion) => {
                    let missing = || invalid(&format!("There is no value for a %{}", conversion.letter));
                    conversion.write(operands.get(conversion.index).ok_or_else(missing)?, row, out)?;
                }
            }
            add_to_batch(out.len(), 0)?;
        }
        Ok(true)
    })
}

fn parse(format: &str) -> Result<Vec<Piece>> {
    fn number(rest: &mut &str) -> Option<usize> {
        let digits;
        (digits, *rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
        (!digits.is_empty()).then(|| digits.parse().unwrap_or(usize::MAX))
    }
    let (mut pieces, mut rest, mut next, mut last) = (Vec::new(), format, 0.., None);
    while let Some((text, mut after)) = rest.split_once('%') {
        pieces.push(Piece::Text(text.into()));
        rest = after;
        let position = number(&mut after).filter(|_| after.starts_with('$')).inspect(|_| rest = &after[1..]);
        let flags;
        (flags, rest) = rest.split_at(rest.bytes().take_while(|flag| b"-#+ 0,(<".contains(flag)).count());
        let width = number(&mut rest).unwrap_or(0);
        let precision = rest.strip_prefix('.').and_then(|digits| {
            rest = digits;
            number(&mut rest)
        });
        let letter = rest.chars().next().ok_or_else(|| invalid("It ends in the middle of a conversion"))?;
        rest = &rest[letter.len_utf8()..];
        check_value_size(width.max(precision.unwrap_or(0)))?;
        let allowed_flags = match letter {
            '%' | 'n' if width == 0 => {
                pieces.push(Piece::Text(if letter == 'n' { "\n" } else { "%" }.into()));
                continue;
            }
            's' | 'S' | 'b' | 'B' => "<-",
            'c' | 'C' if precision.is_none() => "<-",
            'd' if precision.is_none() => "<-+ 0,(",
            'x' | 'X' | 'o' if precision.is_none() => "<-#0",
            'f' => "<-+ 0,(",
            'e' | 'E' => "<-+ 0(",
            'g' | 'G' | 'a' | 'A' | 'h' | 'H' | 't' | 'T' | '%' => {
                return Err(refusal(
                    format!("this %{letter} in format_string"),
                    "use %s, %d, %f, %e, %x or date_format",
                ));
            }
            _ => return Err(invalid(&format!("This %{letter} is no conversion"))),
        };
        if flags.chars().any(|flag| !allowed_flags.contains(flag)) || (width == 0 && flags.contains(['-', '0'])) {
            return Err(invalid(&format!("The flags '{flags}' do not go with this %{letter}")));
        }
        last = match position {
            _ if flags.contains('<') => last,
            Some(position) => position.checked_sub(1),
            None => next.next(),
        };
        let index = last.ok_or_else(|| invalid("Its values count from 1"))?;
        pieces.push(Piece::Conversion(Conversion { index, flags: flags.into(), width, precision, letter }));
    }
    pieces.push(Piece::Text(rest.into()));
    Ok(pieces)
}

impl Conversion {
    fn write(&self, operand: &Operand, row: usize, out: &mut String) -> Result<()> {
        let text = operand.texts.is_valid(row).then(|| operand.texts.as_string_view().value(row));
        let long = operand.numbers.as_primitive_opt::<Int64Type>().map(|longs| longs.value(row));
        let double = operand.numbers.as_primitive_opt::<Float64Type>().map(|doubles| doubles.value(row));
        let mismatch = || invalid(&format!("%{} does not take a value of this type; cast it", self.letter));
        let cut = |text: &str| text.chars().take(self.precision.unwrap_or(usize::MAX)).collect::<String>();
        let converted = match (self.letter.to_ascii_lowercase(), text) {
            ('b', Some(text)) if operand.data_type == DataType::Boolean => cut(text),
            ('b', _) => cut(&text.is_some().to_string()),
            ('s', Some(text)) => cut(text),
            (_, None) => cut("null"),
            ('c', _) => long.and_then(|code| char::from_u32(code.try_into().ok()?)).ok_or_else(mismatch)?.into(),
            ('d', _) => self.plain(&Digits::parse(&long.ok_or_else(mismatch)?.to_string()), 0, ""),
            ('f' | 'e', _) => self.fraction(double.ok_or_else(mismatch)?),
            (letter, _) => {
                let unused_bits = 64 - 8 * operand.data_type.primitive_width().unwrap_or(8).min(8);
                let bits = long.ok_or_else(mismatch)? as u64 & (u64::MAX >> unused_bits);
                let (prefix, digits) =
                    if letter == 'o' { ("0", format!("{bits:o}")) } else { ("0x", format!("{bits:x}")) };
                self.fill(if self.flags.contains('#') { prefix } else { "" }, &digits)
            }
        };
        let converted = if self.letter.is_ascii_uppercase() { converted.to_uppercase() } else { converted };
        let spaces = " ".repeat(self.width.saturating_sub(converted.encode_utf16().count()));
        out.extend(if self.flags.contains('-') { [converted, spaces] } else { [spaces, converted] });
        Ok(())
    }

    fn fraction(&self, double: f64) -> String {
        let places = self.precision.unwrap_or(6);
        if !double.is_finite() {
            let (before, after) = self.sign(double < 0.0);
            return if double.is_nan() { "NaN".into() } else { format!("{before}Infinity{after}") };
        } else if self.letter == 'f' {
            return self.plain(&Digits::parse(&double.to_string()).round(places, HalfRounding::Up), places, "");
        }
        let scientific = format!("{double:e}");
        let (mantissa, exponent) = scientific.split_once('e').unwrap_or((&scientific, "0"));
        let mut digits = Digits::parse(mantissa).round(places, HalfRounding::Up);
        let exponent = exponent.parse().unwrap_or(0) + i32::from(digits.whole == "10");
        digits.whole.truncate(1);
        self.plain(&digits, places, &format!("e{exponent:+03}"))
    }

    fn plain(&self, digits: &Digits, places: usize, exponent: &str) -> String {
        let ((before, after), mut body) = (self.sign(digits.is_negative), String::new());
        digits.write(&mut body, 1, if self.flags.contains(',') { 3 } else { 0 }, places);
        self.fill(before, &(body + exponent + after))
    }

    fn sign(&self, is_negative: bool) -> (&'static str, &'static str) {
        match is_negative {
            true if self.flags.contains('(') => ("(", ")"),
            true => ("-", ""),
            false => (["+", " "].into_iter().find(|flag| self.flags.contains(flag)).unwrap_or(""), ""),
        }
    }

    /// With the flag `0`, puts zeros between a sign and the digits.
    fn fill(&self, sign: &str, digits: &str) -> String {
        let zeros = if self.flags.contains('0') { self.width.saturating_sub(sign.len() + digits.len()) } else { 0 };
        [sign, &"0".repeat(zeros), digits].concat()
    }
}

fn invalid(why: &str) -> DataFusionError {
    error("INVALID_PARAMETER_VALUE.PATTERN", format!("The format of format_string is invalid. {why}."))
}

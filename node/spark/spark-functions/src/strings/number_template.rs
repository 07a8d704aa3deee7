//! `to_number` and `to_char`, with templates such as `S$9,999.00`.

use arrow::array::ArrayRef;
use arrow::datatypes::Decimal128Type;
use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use super::calls::TEXT;
use super::digits::Digits;
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["to_number", "try_to_number"], to_number),
        SparkFunction::scalar(&["to_char", "to_varchar"], to_char),
    ],
    kernels: &[PARSE, PRINT],
};

const PARSE: Kernel = Kernel { name: "spark_to_number", run: parse };
const PRINT: Kernel = Kernel {
    name: "spark_to_char",
    run: |arguments| {
        let (numbers, template) = (arguments.array(0)?, Template::new(arguments.constant_text(1)?)?);
        arguments.text_by_row(|row, out| {
            template.write(&Digits::at(&numbers, row), out);
            Ok(true)
        })
    },
};

fn to_number(call: &mut FunctionCall<'_>) -> Result<Expr> {
    let [text, _] = call.arguments_as([TEXT; 2])?;
    let (format, is_try) = (call.constant_text(1)?, call.name.starts_with("try_"));
    let template = Template::new(format)?;
    let (whole, places) = (template.whole_digits(), template.places.unwrap_or(0));
    if whole + places > SparkType::PRECISION_MAX.into() {
        return Err(error("DECIMAL_PRECISION_EXCEEDS_MAX_PRECISION", format!("'{format}' has more than 38 digits.")));
    }
    let returns = SparkType::Decimal { precision: (whole + places) as u8, scale: places as i8 };
    Ok(PARSE.call(vec![text, lit(format), lit(is_try)], &returns))
}

fn to_char(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=2)?;
    let mut arguments = call.arguments.clone();
    let other = match &arguments[0].data_type {
        SparkType::Date | SparkType::Timestamp | SparkType::TimestampNtz => "date_format",
        SparkType::Binary => match call.constant_text(1)?.to_lowercase().as_str() {
            "utf-8" => "decode",
            format => {
                arguments.truncate(1);
                let invalid =
                    || error("INVALID_PARAMETER_VALUE.BINARY_FORMAT", "The format is not base64, hex or utf-8.");
                ["hex", "base64"].into_iter().find(|name| *name == format).ok_or_else(invalid)?
            }
        },
        given => {
            let exact = match given {
                SparkType::Decimal { .. } => given.clone(),
                _ if given.is_integral() => SparkType::Long,
                SparkType::Float => SparkType::Decimal { precision: 14, scale: 7 },
                SparkType::Double => SparkType::Decimal { precision: 30, scale: 15 },
                _ => SparkType::Decimal { precision: 38, scale: 18 },
            };
            call.name = "to_char";
            if call.arguments[1].constant().is_some_and(ScalarValue::is_null) {
                return Ok(lit(ScalarValue::Utf8View(None)));
            }
            Template::new(call.constant_text(1)?)?;
            return Ok(PRINT.call_strict(call.arguments_as([exact, TEXT])?.into(), &TEXT));
        }
    };
    let value = call.context.call(other, arguments)?;
    call.shown = Some(value.name);
    Ok(value.expr)
}

fn parse(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (texts, format) = (arguments.text(0)?, arguments.constant_text(1)?);
    let (template, is_try) = (Template::new(format)?, arguments.constant(2) == Some(&true.into()));
    let numbers = arguments.number_by_row::<Decimal128Type>(|row| match template.parse(texts.value(row)) {
        None if !is_try => {
            let message = format!("'{}' does not match '{format}'. Use `try_to_number` to get NULL.", texts.value(row));
            Err(error("INVALID_FORMAT.MISMATCH_INPUT", message))
        }
        number => Ok(number),
    })?;
    Ok(arrow::array::make_array(numbers.to_data().into_builder().data_type(arguments.returns.clone()).build()?))
}

/// A template: `[S|MI] [$] digits [. digits] [$] [S|MI|PR]`.
#[derive(Debug, Default)]
struct Template {
    /// What stands before and after the digits: `S`, `M` for `MI`, `$`, and `<` and `>` for `PR`.
    before: Vec<char>,
    after: Vec<char>,
    /// The digits between the commas: how many, and whether they begin with 0 and so must all be there.
    groups: Vec<(usize, bool)>,
    /// The digits after the point, if there is one.
    places: Option<usize>,
}

impl Template {
    fn new(format: &str) -> Result<Self> {
        let invalid = |class: &str, why: &str| {
            error(&format!("INVALID_FORMAT.{class}"), format!("The format is invalid: '{format}'. {why}."))
        };
        let plain = format.to_uppercase().replace("MI", "m").replace("PR", ">").replace('G', ",").replace('D', ".");
        let rest = plain.trim_start_matches(['S', 'm', '$']);
        let digits = rest.trim_end_matches(['S', 'm', '$', '>']);
        let marks = |text: &str| text.chars().map(|mark| mark.to_ascii_uppercase()).collect::<Vec<_>>();
        let (mut before, after) = (marks(&plain[..plain.len() - rest.len()]), marks(&rest[digits.len()..]));
        let (whole, fraction) = digits.split_once('.').map_or((digits, None), |(whole, rest)| (whole, Some(rest)));
        let is_digits = |text: &str| text.chars().all(|digit| matches!(digit, '0' | '9'));
        let is_in_order =
            matches!(before[..], [] | [_] | ['S' | 'M', '$']) && matches!(after[..], [] | [_] | ['$', 'S' | 'M' | '>']);
        if !plain.contains(['0', '9']) {
            return Err(invalid("WRONG_NUM_DIGIT", "It needs at least one digit"));
        } else if !is_in_order || format.contains('>') || before.iter().any(|mark| after.contains(mark)) {
            return Err(invalid("UNEXPECTED_TOKEN", "Signs and $ stand once, at its ends"));
        } else if !whole.split(',').chain(fraction).all(is_digits)
            || (whole.contains(',') && whole.split(',').any(str::is_empty))
        {
            return Err(invalid("UNEXPECTED_TOKEN", "Its digits are 0 and 9, with commas between them and one point"));
        }
        if after.contains(&'>') {
            before.insert(0, '<');
        }
        let groups = whole.split(',').map(|group| (group.len(), group.starts_with('0'))).collect();
        Ok(Self { before, after, groups, places: fraction.map(str::len) })
    }

    fn whole_digits(&self) -> usize {
        self.groups.iter().map(|(count, _)| count).sum()
    }

    /// Returns the number without its point.
    fn parse(&self, text: &str) -> Option<i128> {
        let text: String = text.chars().filter(|letter| !letter.is_whitespace()).collect();
        let (mut rest, mut is_negative) = (text.as_str(), false);
        let has_brackets = rest.starts_with('<');
        let marks =
            self.before.iter().map(|mark| (mark, true)).chain(self.after.iter().rev().map(|mark| (mark, false)));
        for (&mark, is_before) in marks {
            let mut take = |letter| {
                let shorter = if is_before { rest.strip_prefix(letter) } else { rest.strip_suffix(letter) };
                shorter.map(|shorter| rest = shorter).is_some()
            };
            match mark {
                'S' if take('+') => {}
                'S' | 'M' => is_negative |= take('-'),
                '<' | '>' if !has_brackets => {}
                _ => is_negative |= take(mark).then_some(mark != '$')?,
            }
        }
        let (whole, fraction) = self.places.and_then(|_| rest.split_once('.')).unwrap_or((rest, ""));
        let (mut given, places) = (whole.rsplit(',').map(str::len), self.places.unwrap_or(0));
        let fits = |&(count, is_exact): &(usize, bool)| match given.next().unwrap_or(0) {
            length if is_exact => length == count,
            length => length <= count,
        };
        let is_shaped = self.groups.iter().rev().all(fits) && given.next().is_none() && fraction.len() <= places;
        let digits = format!("{}{fraction:0<places$}", whole.replace(',', ""));
        let is_number = digits.bytes().all(|byte| byte.is_ascii_digit()) && rest.contains(|c: char| c.is_ascii_digit());
        let number: i128 = digits.parse().ok().filter(|_| is_shaped && is_number)?;
        Some(if is_negative { -number } else { number })
    }

    /// A number with too many digits, before or after the point, is written as `#`.
    fn write(&self, number: &Digits, out: &mut String) {
        let (size, places) = (self.whole_digits(), self.places.unwrap_or(0));
        let fits = number.whole.len() <= size && number.fraction.len() <= places;
        let fill = |filler, digits: &str, size: usize| std::iter::repeat_n(filler, size - digits.len());
        let (whole, fraction) = if fits { (number.whole.as_str(), number.fraction.as_str()) } else { ("", "") };
        let mut digits = fill(if fits { ' ' } else { '#' }, whole, size).chain(whole.chars());
        let marks = |marks: &[char]| {
            let text = |mark: &char| match (mark, number.is_negative) {
                ('$', _) => "$",
                ('S' | 'M', true) => "-",
                ('<', true) => "<",
                ('>', true) => ">",
                ('S', _) => "+",
                ('M', _) => " ",
                ('>', _) => "  ",
                _ => "",
            };
            marks.iter().map(text).collect::<String>()
        };
        let (before, after) = (marks(&self.before), marks(&self.after));
        let mut body = String::new();
        for (at, &(count, is_exact)) in self.groups.iter().enumerate() {
            body.extend((at > 0).then(|| if body.ends_with(|last: char| last.is_ascii_digit()) { ',' } else { ' ' }));
            body.extend(digits.by_ref().take(count).map(|digit| if digit == ' ' && is_exact { '0' } else { digit }));
        }
        if self.places.is_some() {
            if body.ends_with(' ') && !(before.ends_with(['+', '-', '<']) && body.trim().is_empty()) {
                body.replace_range(body.len() - 1.., "0");
            }
            body.push(if places == 0 { ' ' } else { '.' });
            body.extend(fraction.chars().chain(fill(if fits { '0' } else { '#' }, fraction, places)));
        }
        // A sign moves up to the digits, unless a dollar is between them.
        let (spaces, body) =
            body.split_at(if before.ends_with('$') { 0 } else { body.len() - body.trim_start().len() });
        let (body, last) = body.split_at(if after.starts_with('$') { body.len() } else { body.trim_end().len() });
        out.extend([spaces, &before, body, &after, last]);
    }
}

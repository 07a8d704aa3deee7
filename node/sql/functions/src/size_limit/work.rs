//! Estimates the work of the functions that take more than linear time in their arguments.
//!
//! A call cannot be interrupted. So a batch is computed in parts, with a check for cancellation before each, and a
//! row that alone would take more than about a second is refused.

use std::collections::HashMap;

use arrow::array::{AsArray, Int64Array};
use arrow::compute::kernels::length::length;
use arrow::compute::{cast, max};
use arrow::datatypes::DataType;
use datafusion::common::{DataFusionError, Result as DfResult};
use datafusion::logical_expr::ColumnarValue;
use shoal_arrow::allowance::{PART_STEPS_MAX, ROW_STEPS_MAX};
use shoal_arrow::error::external;
use shoal_types::Error;

use super::matching;

/// A second argument with up to this many bytes or wildcards leaves a function linear in the first.
const FACTOR_MAX: f64 = 64.0;

/// No text is too long for a pattern with up to this many wildcards. Most patterns take far fewer steps than they may.
const WILDCARDS_MAX: f64 = 1024.0;

/// The steps that compiling a pattern takes for each of its bytes, and for each wildcard.
const COMPILE_BYTE_STEPS: f64 = 1_000.0;
const COMPILE_WILDCARD_STEPS: f64 = 100_000.0;

/// The bytes that a search compares, and the characters that `trim` does, in the time of one step.
const SEARCHED_BYTES: f64 = 64.0;
const TRIMMED_BYTES: f64 = 4.0;

/// How the work for a row follows from the first two arguments.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(super) enum Work {
    /// Each character or item of one is compared with each of the other.
    AllPairs,
    /// The same, unless one list is constant and can be hashed.
    Overlap,
    /// Each character of a text is looked up among the characters to remove.
    Trim,
    /// A text is compared at each position of another, unless it is constant.
    Search,
    /// Each byte of a text is tried at each wildcard. A pattern is compiled for each row.
    Like,
    /// The same, but each distinct pattern is compiled once for a call.
    Regex,
}

impl Work {
    pub(super) const SUPERLINEAR: [(&'static str, Self); 16] = [
        ("levenshtein", Self::AllPairs),
        ("array_has_all", Self::AllPairs),
        ("array_has_any", Self::Overlap),
        ("btrim", Self::Trim),
        ("ltrim", Self::Trim),
        ("rtrim", Self::Trim),
        ("strpos", Self::Search),
        (matching::LIKE, Self::Like),
        (matching::REGEX, Self::Regex),
        ("regexp_count", Self::Regex),
        ("regexp_extract", Self::Regex),
        ("regexp_extract_all", Self::Regex),
        ("regexp_instr", Self::Regex),
        ("regexp_like", Self::Regex),
        ("regexp_match", Self::Regex),
        ("regexp_replace", Self::Regex),
    ];

    pub(super) fn of(function: &str) -> Option<Self> {
        Self::SUPERLINEAR.iter().find(|(name, _)| *name == function).map(|(_, work)| *work)
    }

    /// Divides a batch into parts, as their first rows and lengths. Returns none if it can be computed at once.
    pub(super) fn parts(self, function: &str, args: &[ColumnarValue], rows: usize) -> DfResult<Vec<(usize, usize)>> {
        let [one, other, ..] = args else { return Ok(Vec::new()) };
        if self.is_quick(one, other, rows)? {
            return Ok(Vec::new());
        }
        let is_pattern = matches!(self, Self::Like | Self::Regex);
        let (sizes, other_sizes) = (lengths(one)?, lengths(other)?);
        let texts = if is_pattern { Some(cast(&other.to_array(1)?, &DataType::Utf8View)?) } else { None };
        let patterns = texts.as_ref().and_then(AsArray::as_string_view_opt);
        // Each part compiles a constant pattern again, so those parts are as long as they may be.
        let steps_max = (if is_pattern && is_constant(other) { ROW_STEPS_MAX } else { PART_STEPS_MAX }) as f64;
        let factor_max = if is_pattern { WILDCARDS_MAX } else { FACTOR_MAX };
        // A regular expression counts only where it first occurs, or rows that repeat it would each compile it.
        let (mut parts, mut start, mut part_steps, mut compiled) = (Vec::new(), 0, 0.0_f64, HashMap::new());
        for row in 0..rows {
            if part_steps > steps_max {
                parts.push((start, row - start));
                (start, part_steps) = (row, 0.0);
            }
            let (size, mut factor) = (at(&sizes, row), at(&other_sizes, row));
            if let Some(patterns) = patterns {
                if self == Self::Like && !is_constant(other) {
                    compiled.clear();
                }
                let pattern = patterns.value(if is_constant(other) { 0 } else { row });
                factor = *compiled.entry(pattern).or_insert_with(|| {
                    let wildcards = wildcards(pattern);
                    part_steps += pattern.len() as f64 * COMPILE_BYTE_STEPS + wildcards * COMPILE_WILDCARD_STEPS;
                    wildcards
                });
            }
            let steps = size * factor / self.pairs_per_step();
            if steps > ROW_STEPS_MAX as f64 && factor > factor_max {
                return Err(self.too_costly(function, size, factor));
            }
            part_steps += steps;
        }
        parts.extend((start > 0).then_some((start, rows - start)));
        Ok(parts)
    }

    /// Recognizes the usual calls, at a small fraction of their own cost.
    fn is_quick(self, one: &ColumnarValue, other: &ColumnarValue, rows: usize) -> DfResult<bool> {
        Ok(match (self, other) {
            (Self::Search, ColumnarValue::Scalar(_)) => true,
            (Self::Overlap, _) if is_constant(one) != is_constant(other) => true,
            (Self::AllPairs | Self::Overlap, _) => {
                longest(one)? * longest(other)? * (rows as f64) <= PART_STEPS_MAX as f64
            }
            (Self::Like | Self::Regex, ColumnarValue::Scalar(pattern)) => {
                !pattern.try_as_str().flatten().is_some_and(is_costly_pattern)
            }
            (Self::Trim | Self::Search | Self::Like, _) => longest(other)? <= FACTOR_MAX,
            (Self::Regex, _) => false,
        })
    }

    fn pairs_per_step(self) -> f64 {
        match self {
            Self::AllPairs | Self::Overlap | Self::Like | Self::Regex => 1.0,
            Self::Trim => TRIMMED_BYTES,
            Self::Search => SEARCHED_BYTES,
        }
    }

    fn too_costly(self, function: &str, size: f64, factor: f64) -> DataFusionError {
        let limit = ROW_STEPS_MAX as f64 * self.pairs_per_step();
        let (what, remedy) = match self {
            Self::Like | Self::Regex => (
                format!("a pattern with {factor} wildcards is matched against a text of {size} bytes"),
                "use a simpler pattern, or split the text",
            ),
            _ if function.starts_with("array_") => (
                format!("{function} compares lists of {size} and {factor} items"),
                "use array_intersect or array_except, which take linear time",
            ),
            _ => (
                format!("{function} compares texts of {size} and {factor} bytes"),
                "compare parts of them, as in left(text, 10000)",
            ),
        };
        external(Error::invalid(format!("{what}; their product may be at most {limit}"), remedy))
    }
}

/// Whether a constant pattern makes matching take more than linear time.
pub(super) fn is_costly_pattern(pattern: &str) -> bool {
    wildcards(pattern) > FACTOR_MAX
}

/// Counts the wildcards of `LIKE` and the repetitions of a regular expression. `{3,50}` counts as 50.
fn wildcards(pattern: &str) -> f64 {
    let signs = pattern.bytes().filter(|sign| b"%_*+?".contains(sign)).count() as f64;
    let count = |rest: &str| rest.split_once('}')?.0.split(',').filter_map(|it| it.parse::<u32>().ok()).max();
    signs + pattern.split('{').skip(1).filter_map(count).map(f64::from).sum::<f64>()
}

fn is_constant(value: &ColumnarValue) -> bool {
    matches!(value, ColumnarValue::Scalar(_))
}

/// Returns the bytes of texts or the items of lists. A constant has one length, and so has a value of another type.
fn lengths(values: &ColumnarValue) -> DfResult<Int64Array> {
    let Ok(lengths) = length(&values.to_array(1)?) else { return Ok(Int64Array::from(vec![0])) };
    Ok(cast(&lengths, &DataType::Int64)?.as_primitive().clone())
}

fn longest(values: &ColumnarValue) -> DfResult<f64> {
    Ok(max(&lengths(values)?).unwrap_or(0) as f64)
}

fn at(lengths: &Int64Array, row: usize) -> f64 {
    lengths.values().get(row).or(lengths.values().first()).map_or(0.0, |length| *length as f64)
}

//! Implements the functions that go through all matches of a regular expression, so that they can be cancelled.
//!
//! One search takes linear time, but each may read the rest of the text, as `.*[^A-Z]|[A-Z]` does in capitals.
//! DataFusion's own loops cannot be interrupted.

use std::collections::hash_map::{Entry, HashMap};
use std::sync::Arc;

use arrow::array::{Array, ArrayRef, AsArray, Int64Array, StringViewArray, StringViewBuilder};
use arrow::compute::cast;
use arrow::datatypes::{DataType, Int64Type};
use datafusion::common::{Result as DfResult, exec_err};
use datafusion::functions::regex::{self as plain, compile_and_cache_regex};
use datafusion::logical_expr::{ColumnarValue, Documentation, ScalarFunctionArgs, ScalarUDF, ScalarUDFImpl, Signature};
use regex::Regex;
use shoal_arrow::cancellation::check_cancelled;

use crate::kernel::over_arrays;

pub(crate) fn regexp_count() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(MatchSearch { plain: plain::regexp_count(), output: SearchOutput::Count }))
}

pub(crate) fn regexp_instr() -> Arc<ScalarUDF> {
    Arc::new(ScalarUDF::from(MatchSearch { plain: plain::regexp_instr(), output: SearchOutput::Position }))
}

/// Computes `regexp_replace(text, pattern, replacement, flags)`. The replacement has the regex library's syntax.
pub(crate) fn replace_with_flags(args: &[ArrayRef]) -> DfResult<ArrayRef> {
    let [texts, patterns, replacements, flags] = [0, 1, 2, 3].map(|at| strings(&args[at]));
    let (texts, patterns, replacements, flags) = (texts?, patterns?, replacements?, flags?);
    let (mut results, mut compiled, mut replaced) = (StringViewBuilder::new(), HashMap::new(), String::new());
    for row in 0..texts.len() {
        if [&texts, &patterns, &replacements, &flags].iter().any(|values| values.is_null(row)) {
            results.append_null();
            continue;
        }
        let (text, replacement, flags) = (texts.value(row), replacements.value(row), flags.value(row));
        let regex = match compiled.entry((patterns.value(row), flags)) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(new) => {
                new.insert(plain::compile_regex("regexp_replace", patterns.value(row), Some(&flags.replace('g', "")))?)
            }
        };
        let limit = if flags.contains('g') { usize::MAX } else { 1 };
        replace(regex, text, replacement, limit, &mut replaced)?;
        results.append_value(&replaced);
    }
    Ok(Arc::new(results.finish()))
}

/// Sets `result` to the text with its first `limit` matches replaced.
fn replace(regex: &Regex, text: &str, replacement: &str, limit: usize, result: &mut String) -> DfResult<()> {
    result.clear();
    let mut copied = 0;
    // A search without groups is several times faster.
    if replacement.contains('$') {
        for groups in regex.captures_iter(text).take(limit) {
            check_cancelled()?;
            result.push_str(&text[copied..groups.get_match().start()]);
            groups.expand(replacement, result);
            copied = groups.get_match().end();
        }
    } else {
        for found in regex.find_iter(text).take(limit) {
            check_cancelled()?;
            result.extend([&text[copied..found.start()], replacement]);
            copied = found.end();
        }
    }
    result.push_str(&text[copied..]);
    Ok(())
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum SearchOutput {
    /// `regexp_count(text, pattern, start, flags)`
    Count,
    /// `regexp_instr(text, pattern, start, n, flags, group)`
    Position,
}

/// A function with the name, arguments and results of DataFusion's.
#[derive(Debug, PartialEq, Eq, Hash)]
struct MatchSearch {
    plain: Arc<ScalarUDF>,
    output: SearchOutput,
}

impl MatchSearch {
    fn compute(&self, args: &[ArrayRef]) -> DfResult<ArrayRef> {
        let (texts, patterns) = (strings(&args[0])?, strings(&args[1])?);
        let flags = args.get(if self.output == SearchOutput::Count { 3 } else { 4 }).map(strings).transpose()?;
        let mut compiled = HashMap::new();
        let search = |row| {
            if args.iter().any(|arg| arg.is_null(row)) {
                return Ok(None);
            }
            let number =
                |at: usize, default| args.get(at).map_or(default, |it| it.as_primitive::<Int64Type>().value(row));
            let flags = flags.as_ref().map(|flags| flags.value(row));
            let regex = compile_and_cache_regex(self.name(), patterns.value(row), flags, &mut compiled)?;
            let (text, start) = (texts.value(row), number(2, 1));
            if start < 1 {
                return exec_err!("{} counts characters from 1, and cannot start at {start}", self.name());
            }
            let mut offsets = text.char_indices().map(|(offset, _)| offset).chain([text.len()]);
            let Some(offset) = offsets.nth(start as usize - 1) else { return Ok(Some(0)) };
            Ok(Some(match self.output {
                SearchOutput::Count => count_matches(regex, &text[offset..])?,
                SearchOutput::Position => find_match(regex, &text[offset..], number(3, 1), number(5, 0))?
                    .map_or(0, |found| text[..offset + found].chars().count() as i64 + 1),
            }))
        };
        Ok(Arc::new((0..texts.len()).map(search).collect::<DfResult<Int64Array>>()?))
    }
}

impl ScalarUDFImpl for MatchSearch {
    fn name(&self) -> &str {
        self.plain.name()
    }

    fn signature(&self) -> &Signature {
        self.plain.signature()
    }

    fn return_type(&self, _: &[DataType]) -> DfResult<DataType> {
        Ok(DataType::Int64)
    }

    fn invoke_with_args(&self, call: ScalarFunctionArgs) -> DfResult<ColumnarValue> {
        over_arrays(&call.args, |args| self.compute(args))
    }

    fn documentation(&self) -> Option<&Documentation> {
        self.plain.documentation()
    }
}

fn count_matches(regex: &Regex, text: &str) -> DfResult<i64> {
    regex.find_iter(text).try_fold(0, |count, _| check_cancelled().map(|()| count + 1))
}

/// Returns the byte offset of a group of the `nth` match, which counts from 1.
fn find_match(regex: &Regex, text: &str, nth: i64, group: i64) -> DfResult<Option<usize>> {
    if nth < 1 {
        return exec_err!("regexp_instr counts matches from 1, and there is no match {nth}");
    }
    for (number, found) in (1..).zip(regex.find_iter(text)) {
        check_cancelled()?;
        if number == nth && group <= 0 {
            return Ok(Some(found.start()));
        }
        if number == nth {
            let groups = regex.captures_at(text, found.start());
            return Ok(groups.and_then(|groups| groups.get(group as usize)).map(|part| part.start()));
        }
    }
    Ok(None)
}

fn strings(values: &ArrayRef) -> DfResult<StringViewArray> {
    Ok(cast(values, &DataType::Utf8View)?.as_string_view().clone())
}

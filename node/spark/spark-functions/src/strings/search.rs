//! Functions that look for one text in another: `instr`, `locate`, `replace` and `find_in_set`.

use arrow::array::{Array, ArrayRef};
use arrow::datatypes::Int64Type;
use datafusion::common::Result;
use datafusion::logical_expr::lit;
use shoal_spark_plan::Literal;
use shoal_spark_plan::SparkType::Integer;

use super::calls::{TEXT, apply};
use super::positions::PositionUnit;
use crate::by_row::add_to_batch;
use crate::function::FunctionFamily;
use crate::{Kernel, KernelArguments, SparkFunction};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["instr"], |call| {
            let [text, wanted] = call.arguments_as([TEXT; 2])?;
            Ok(LOCATE.call_strict(vec![wanted, text, lit(1)], &Integer))
        }),
        SparkFunction::scalar(&["locate", "position"], |call| {
            call.default(2, Literal::Integer(1))?;
            apply(call, &LOCATE, [TEXT, TEXT, Integer], Integer)
        }),
        SparkFunction::scalar(&["replace"], |call| {
            call.default(2, Literal::String(String::new()))?;
            apply(call, &REPLACE, [TEXT; 3], TEXT)
        }),
        SparkFunction::scalar(&["find_in_set"], |call| apply(call, &FIND_IN_SET, [TEXT; 2], Integer)),
    ],
    kernels: &[LOCATE, REPLACE, FIND_IN_SET],
};

const LOCATE: Kernel = Kernel { name: "spark_locate", run: locate };
const REPLACE: Kernel = Kernel { name: "spark_replace", run: replace };
const FIND_IN_SET: Kernel = Kernel {
    name: "spark_find_in_set",
    run: |arguments| {
        let (words, lists) = (arguments.text(0)?, arguments.text(1)?);
        let index = |row| lists.value(row).split(',').position(|word| word == words.value(row));
        arguments.number_by_row::<Int64Type>(|row| Ok(Some(index(row).map_or(0, |index| index as i64 + 1))))
    },
};

/// A start of NULL gives 0, whatever the texts are.
fn locate(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (wanted, texts, starts) = (arguments.text(0)?, arguments.text(1)?, arguments.counts(2)?);
    let is_complete = arguments.is_complete();
    KernelArguments { values: &[], ..*arguments }.number_by_row::<Int64Type>(|row| {
        if !is_complete(row) {
            return Ok(starts.is_null(row).then_some(0));
        }
        let (wanted, text, start) = (wanted.value(row), texts.value(row), starts.value(row));
        if start < 1 || wanted.is_empty() {
            return Ok(Some(i64::from(start >= 1)));
        }
        let rest = &text[PositionUnit::Character.offset(text.as_bytes(), start as usize - 1)..];
        Ok(Some(rest.find(wanted).map_or(0, |at| start + rest[..at].chars().count() as i64)))
    })
}

fn replace(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (texts, olds, news) = (arguments.text(0)?, arguments.text(1)?, arguments.text(2)?);
    arguments.text_by_row(|row, out| {
        let (text, old, new, mut done) = (texts.value(row), olds.value(row), news.value(row), 0);
        for (at, _) in text.match_indices(old).take_while(|_| !old.is_empty()) {
            add_to_batch(out.len(), new.len())?;
            out.extend([&text[done..at], new]);
            done = at + old.len();
        }
        out.push_str(&text[done..]);
        Ok(true)
    })
}

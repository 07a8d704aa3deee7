//! Functions that put texts together: `concat`, `lpad`, `repeat` and their kin.

use arrow::array::{Array, ArrayRef, AsArray};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType::{Binary, Integer};
use shoal_spark_plan::{Literal, SparkType};

use super::calls::{TEXT, apply, text_or_binary};
use super::positions::PositionUnit;
use crate::by_row::{add_to_batch, check_value_size, text_of_rows};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, collections, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["concat"], concat),
        SparkFunction::scalar(&["concat_ws"], concat_ws),
        SparkFunction::scalar(&["elt"], |call| {
            call.expect(2..=usize::MAX)?;
            let kind = text_or_binary(call, 1..call.arguments.len());
            let arguments =
                (0..call.arguments.len()).map(|at| call.argument(at, if at == 0 { &Integer } else { &kind }));
            Ok(ELT.call(call.with_leniency(arguments.collect::<Result<_>>()?), &kind))
        }),
        SparkFunction::scalar(&["lpad", "rpad"], |call| {
            let kind = text_or_binary(call, [0, 2]);
            call.default(2, if kind == Binary { Literal::Binary(vec![0]) } else { Literal::String(" ".into()) })?;
            let [value, length, filler] = call.arguments_as([kind.clone(), Integer, kind.clone()])?;
            Ok(PAD.call_strict(vec![value, length, filler, lit(call.name == "lpad")], &kind))
        }),
        SparkFunction::scalar(&["repeat"], |call| apply(call, &REPEAT, [TEXT, Integer], TEXT)),
        SparkFunction::scalar(&["space"], |call| {
            let [count] = call.arguments_as([Integer])?;
            Ok(REPEAT.call_strict(vec![lit(" "), count], &TEXT))
        }),
        SparkFunction::scalar(&["overlay"], |call| {
            call.default(3, Literal::Integer(-1))?;
            let kind = text_or_binary(call, [0, 1]);
            apply(call, &OVERLAY, [kind.clone(), kind.clone(), Integer, Integer], kind)
        }),
    ],
    kernels: &[CONCAT, CONCAT_WS, ELT, PAD, REPEAT, OVERLAY],
};

const CONCAT: Kernel = Kernel { name: "spark_concat_text", run: join };
const CONCAT_WS: Kernel = Kernel { name: "spark_concat_ws", run: join_with_separator };
const ELT: Kernel = Kernel { name: "spark_elt", run: choose };
const PAD: Kernel = Kernel { name: "spark_pad", run: pad };
const REPEAT: Kernel = Kernel { name: "spark_repeat", run: repeat };
const OVERLAY: Kernel = Kernel { name: "spark_overlay", run: overlay };

fn concat(call: &mut FunctionCall<'_>) -> Result<Expr> {
    if call.arguments.iter().any(|given| matches!(given.data_type, SparkType::Array { .. })) {
        return collections::concat_arrays(call);
    }
    let indices = 0..call.arguments.len();
    let kind = text_or_binary(call, indices.clone());
    Ok(CONCAT.call_strict(indices.map(|index| call.argument(index, &kind)).collect::<Result<_>>()?, &kind))
}

fn concat_ws(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=usize::MAX)?;
    let arguments = call.arguments.iter().enumerate().map(|(index, given)| match given.data_type {
        SparkType::Array { .. } if index > 0 => {
            Ok(crate::cast(given.clone(), &SparkType::array(TEXT), call.context.cast_mode(), call.context)?.expr)
        }
        _ => call.argument(index, &TEXT),
    });
    let build = if call.arguments[0].is_nullable { Kernel::call } else { Kernel::call_not_null };
    Ok(build(&CONCAT_WS, arguments.collect::<Result<_>>()?, &TEXT))
}

fn join(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let parts = (0..arguments.values.len()).map(|index| arguments.byte_views(index)).collect::<Result<Vec<_>>>()?;
    arguments.bytes_by_row(|row, out| {
        for part in &parts {
            add_to_batch(out.len(), part.value(row).len())?;
            out.extend_from_slice(part.value(row));
        }
        Ok(true)
    })
}

/// Leaves out NULLs, and takes the elements of arrays one by one.
fn join_with_separator(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let part = |index| {
        let lists = arguments.array(index)?.as_list_opt::<i32>().cloned();
        let texts = match &lists {
            Some(lists) => cast(lists.values(), &DataType::Utf8View)?.as_string_view().clone(),
            None => arguments.text(index)?,
        };
        Ok((texts, lists))
    };
    let (separators, parts) = (arguments.text(0)?, (1..arguments.values.len()).map(part).collect::<Result<Vec<_>>>()?);
    text_of_rows(arguments.rows, |row, out| {
        let mut separator = "";
        for (texts, lists) in &parts {
            let range = match lists {
                Some(lists) if lists.is_null(row) => 0..0,
                Some(lists) => lists.value_offsets()[row] as usize..lists.value_offsets()[row + 1] as usize,
                None => row..row + 1,
            };
            for text in range.filter(|&at| texts.is_valid(at)).map(|at| texts.value(at)) {
                add_to_batch(out.len(), separator.len() + text.len())?;
                out.extend([std::mem::replace(&mut separator, separators.value(row)), text]);
            }
        }
        Ok(separators.is_valid(row))
    })
}

fn choose(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let end = arguments.values.len() - usize::from(arguments.is_lenient());
    let choices = (1..end).map(|index| arguments.byte_views(index)).collect::<Result<Vec<_>>>()?;
    let (positions, count) = (arguments.counts(0)?, choices.len());
    KernelArguments { values: &arguments.values[..1], ..*arguments }.bytes_by_row(|row, out| {
        let position = positions.value(row);
        if arguments.is_lenient() && !(1..=count as i64).contains(&position) {
            return Ok(false);
        }
        let chosen = usize::try_from(position - 1).ok().and_then(|index| choices.get(index)).ok_or_else(|| {
            error("INVALID_ARRAY_INDEX", format!("The index {position} is out of bounds. There are {count} values."))
        })?;
        out.extend_from_slice(chosen.value(row));
        Ok(chosen.is_valid(row))
    })
}

/// A value that is too long is cut.
fn pad(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (values, lengths, fillers) = (arguments.byte_views(0)?, arguments.counts(1)?, arguments.byte_views(2)?);
    let (unit, is_left) = (PositionUnit::of(arguments.returns), arguments.constant(3) == Some(&true.into()));
    arguments.bytes_by_row(|row, out| {
        let (value, length, filler) = (values.value(row), lengths.value(row).max(0) as usize, fillers.value(row));
        let (missing, size) = (length.saturating_sub(unit.count(value)), unit.count(filler).max(1));
        let filled = missing / size * filler.len() + unit.offset(filler, missing % size);
        check_value_size(filled)?;
        let value = &value[..unit.offset(value, length)];
        let (before, after) = if is_left { (&[][..], value) } else { (value, &[][..]) };
        out.extend(before.iter().chain(filler.iter().cycle().take(filled)).chain(after));
        Ok(true)
    })
}

fn repeat(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (texts, counts) = (arguments.text(0)?, arguments.counts(1)?);
    arguments.text_by_row(|row, out| {
        let (text, count) = (texts.value(row), counts.value(row).max(0) as usize);
        check_value_size(text.len().saturating_mul(count))?;
        if !text.is_empty() {
            *out = text.repeat(count);
        }
        Ok(true)
    })
}

fn overlay(arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    let (values, patches, unit) =
        (arguments.byte_views(0)?, arguments.byte_views(1)?, PositionUnit::of(arguments.returns));
    let (positions, lengths) = (arguments.counts(2)?, arguments.counts(3)?);
    arguments.bytes_by_row(|row, out| {
        let (value, patch, position) = (values.value(row), patches.value(row), positions.value(row));
        let length = if lengths.value(row) < 0 { unit.count(patch) as i64 } else { lengths.value(row) };
        let (before, after) =
            (unit.range(value, 1, position - 1), unit.range(value, position + length, i32::MAX.into()));
        [&value[before], patch, &value[after]].iter().for_each(|part| out.extend_from_slice(part));
        Ok(true)
    })
}

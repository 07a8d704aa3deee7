//! The functions that parse and write CSV.

use std::sync::Arc;

use arrow::array::{AsArray, StringViewArray};
use datafusion::common::Result;
use datafusion::logical_expr::Expr;
use shoal_arrow::error::external;
use shoal_spark_plan::{Literal, SparkType};

use super::write::write_records;
use super::{CsvOptions, check_type, infer, read_records};
use crate::collections::json::ParseMode;
use crate::collections::nullable;
use crate::function::FunctionFamily;
use crate::records::{decode_options, encode_options, fields_of, options_at};
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error, literal};

pub(crate) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["from_csv"], from_csv),
        SparkFunction::scalar(&["to_csv"], to_csv),
        SparkFunction::scalar(&["schema_of_csv"], schema_of_csv),
    ],
    kernels: &[FROM, TO],
};

/// Takes the texts, the options and the session's time zone.
const FROM: Kernel = Kernel {
    name: "spark_from_csv",
    run: |arguments| Ok(read_records(&arguments.text(0)?, &fields_of(arguments.returns)?, &options_of(arguments)?)?.0),
};

/// Takes the structs, the options and the session's time zone.
pub(crate) const TO: Kernel = Kernel {
    name: "spark_to_csv",
    run: |arguments| {
        let (rows, zone) = (arguments.array(0)?, arguments.constant_text(2)?);
        Ok(Arc::new(write_records(rows.as_struct(), &options_of(arguments)?, zone)?))
    },
};

fn options_of(arguments: &KernelArguments<'_>) -> Result<CsvOptions> {
    CsvOptions::new(&decode_options(arguments.constant_text(1)?)?, arguments.constant_text(2)?)
}

/// Reads the options in an argument, if it is there. Also returns the literal that brings them to a kernel.
fn options(call: &FunctionCall<'_>, index: usize) -> Result<(CsvOptions, Expr)> {
    let options = options_at(call, index)?;
    Ok((CsvOptions::new(&options, &call.context.settings.time_zone)?, encode_options(&options)))
}

fn from_csv(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=3)?;
    call.shown = Some(format!("from_csv({})", call.arguments[0].name));
    let (schema, shown) = (call.arguments[1].evaluate(), &call.arguments[1].name);
    let Some(schema) = schema.as_ref().and_then(|schema| schema.try_as_str()?) else {
        return Err(error("INVALID_SCHEMA.NON_STRING_LITERAL", format!("The schema \"{shown}\" must be a constant.")));
    };
    let returns = nullable(&shoal_spark_sql::parse_type(schema).map_err(external)?);
    let SparkType::Struct(fields) = &returns else {
        return Err(error("INVALID_SCHEMA.NON_STRUCT_TYPE", format!("The schema \"{shown}\" must be a struct.")));
    };
    fields.iter().try_for_each(check_type)?;
    let (options, encoded) = options(call, 2)?;
    if options.mode == ParseMode::DropMalformed {
        return Err(error("PARSE_MODE_UNSUPPORTED", "The modes of `from_csv` are PERMISSIVE and FAILFAST."));
    }
    read_records(&StringViewArray::new_null(0), fields, &options)?;
    Ok(FROM.call(vec![call.argument(0, &SparkType::String)?, encoded, call.time_zone()], &returns))
}

fn to_csv(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=2)?;
    call.shown = Some(format!("to_csv({})", call.arguments[0].name));
    if !matches!(call.arguments[0].data_type, SparkType::Struct(_)) {
        return Err(call.mismatch(0, "\"STRUCT\""));
    }
    Ok(TO.call(vec![call.arguments[0].expr.clone(), options(call, 1)?.1, call.time_zone()], &SparkType::String))
}

fn schema_of_csv(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=2)?;
    call.shown = Some(format!("schema_of_csv({})", call.arguments[0].name));
    let record = call.arguments[0].evaluate().ok_or_else(|| call.not_constant(0))?;
    let record = record.try_as_str().flatten().ok_or_else(|| call.mismatch(0, "\"STRING\""))?;
    let mut types = Vec::new();
    infer(&mut types, [record].into_iter(), &options(call, 1)?.0)?;
    let field = |(at, of): (usize, SparkType)| {
        format!("_c{at}: {}", if of == SparkType::Null { SparkType::String } else { of }.sql())
    };
    let fields: Vec<String> = types.into_iter().enumerate().map(field).collect();
    Ok(literal(&Literal::String(format!("STRUCT<{}>", fields.join(", "))), call.context)?.expr)
}

//! Makes maps, and takes them apart.

use std::collections::{HashMap, HashSet};

use arrow::array::{Array, ArrayRef};
use arrow::util::display::array_value_to_string;
use datafusion::common::Result;
use datafusion::logical_expr::{Expr, lit};
use shoal_spark_plan::SparkType;

use super::arrays::{CONCAT, make_array, pad};
use super::extract::{FIELDS, map_and_key};
use super::keys::keys;
use super::layout::structs;
use super::lists::{ListColumn, null_test, select};
use super::search::CONTAINS;
use super::structs::pairs;
use super::typing::{
    ElementType, call_kernel, different_types, elements, entries, exprs, has_map, type_error, widen, widest,
};
use crate::function::FunctionFamily;
use crate::{FunctionCall, Kernel, KernelArguments, SparkFunction, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["map", "create_map"], make),
        SparkFunction::scalar(&["map_from_arrays"], from_arrays),
        SparkFunction::scalar(&["map_from_entries"], from_entries),
        SparkFunction::scalar(&["map_concat"], concat),
        SparkFunction::scalar(&["map_keys"], |call| side(call, 0)),
        SparkFunction::scalar(&["map_values"], |call| side(call, 1)),
        SparkFunction::scalar(&["map_entries"], |call| {
            call.expect(1..=1)?;
            Ok(CONCAT.call_strict(exprs(call), &entry_array(entries(call, 0)?)))
        }),
        SparkFunction::scalar(&["map_contains_key"], contains_key),
    ],
    kernels: &[FROM_ARRAYS, FROM_ENTRIES],
};

const FROM_ARRAYS: Kernel = Kernel {
    name: "spark_map_of_arrays",
    run: |arguments| {
        let (keys, values) = (ListColumn::argument(arguments, 0)?, ListColumn::argument(arguments, 1)?);
        if (0..arguments.rows).filter_map(|row| keys.range(row).zip(values.range(row))).any(|(k, v)| k.len() != v.len())
        {
            return Err(error(
                "_LEGACY_ERROR_TEMP_2128",
                "The arrays of a map's keys and values must have the same length.",
            ));
        }
        let both = pad(&[keys, values], arguments.rows)?;
        make_maps(&both[0], both[1].values.clone(), arguments)
    },
};

const FROM_ENTRIES: Kernel = Kernel {
    name: "spark_map_of_entries",
    run: |arguments| {
        let lists = ListColumn::argument(arguments, 0)?;
        let is_null = null_test(&lists.values);
        let whole = lists.pick(arguments.rows, &lists.values, |_, range, picks| {
            Ok(!range.clone().any(&is_null) && picks.all(range)?)
        })?;
        make_maps(&whole.with_values(whole.field(0)?), whole.field(1)?, arguments)
    },
};

/// Adds a last argument for [`make_maps`], if the session lets keys repeat.
pub(super) fn with_key_policy(call: &FunctionCall<'_>, mut arguments: Vec<Expr>) -> Vec<Expr> {
    arguments.extend(call.context.settings.last_map_key_wins.then(|| lit(true)));
    arguments
}

/// Returns maps with one value for each key. Keys must not be NULL, and may repeat only by [`with_key_policy`].
pub(super) fn make_maps(lists: &ListColumn, values: ArrayRef, arguments: &KernelArguments<'_>) -> Result<ArrayRef> {
    if lists.values.logical_null_count() > 0 {
        return Err(error("NULL_MAP_KEY", "Cannot use null as map key."));
    }
    let finish = |lists: &ListColumn, values| {
        lists
            .with_values(structs(vec![lists.values.clone(), values], None, lists.values.len())?)
            .finish(arguments.returns)
    };
    let keys = keys(&lists.values)?;
    if arguments.is_lenient() {
        // A key keeps its first place, and gets its last value.
        let mut sources = Vec::new();
        let distinct = lists.pick(arguments.rows, &lists.values, |_, range, picks| {
            let mut last: HashMap<_, _> = range.clone().map(|at| (keys.row(at), at)).collect();
            for (at, source) in range.filter_map(|at| Some((at, last.remove(&keys.row(at))?))) {
                picks.push(Some(at));
                sources.push(Some(source));
            }
            Ok(true)
        })?;
        return finish(&distinct, select(&values, sources)?);
    }
    for mut range in lists.ranges().flatten() {
        let mut seen = HashSet::with_capacity(range.len());
        if let Some(twice) = range.find(|at| !seen.insert(keys.row(*at))) {
            let key = array_value_to_string(&lists.values, twice)?;
            return Err(error(
                "DUPLICATED_MAP_KEY",
                format!(
                    "Duplicate map key {key} was found. To keep the last, set spark.sql.mapKeyDedupPolicy to LAST_WIN."
                ),
            ));
        }
    }
    finish(lists, values)
}

/// Returns the type of maps, if their keys can be compared.
pub(super) fn map_type(call: &FunctionCall<'_>, key: &SparkType, value: &ElementType) -> Result<SparkType> {
    if has_map(key) {
        return Err(type_error(call, "INVALID_MAP_KEY_TYPE", &format!("a key cannot be or contain \"{}\"", key.sql())));
    }
    Ok(value.map(key))
}

fn entry_array([key, value]: [ElementType; 2]) -> SparkType {
    ElementType::new(SparkType::Struct(vec![key.field("key"), value.field("value")]), false).array()
}

fn make(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.name = "map";
    let (keys, values): (Vec<_>, Vec<_>) = pairs(call)?.iter().map(|[key, value]| (key, value)).unzip();
    let (keys, key) = make_array(call, &keys, "CREATE_MAP_KEY_DIFF_TYPES")?;
    let (values, value) = make_array(call, &values, "CREATE_MAP_VALUE_DIFF_TYPES")?;
    Ok(FROM_ARRAYS.call_not_null(with_key_policy(call, vec![keys, values]), &map_type(call, &key.data_type, &value)?))
}

fn from_arrays(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=2)?;
    Ok(FROM_ARRAYS.call_strict(
        with_key_policy(call, exprs(call)),
        &map_type(call, &elements(call, 0)?.data_type, &elements(call, 1)?)?,
    ))
}

fn from_entries(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(1..=1)?;
    let entry = elements(call, 0)?;
    let (SparkType::Struct(fields), array) = (&entry.data_type, &call.arguments[0]) else {
        return Err(call.mismatch(0, "\"ARRAY\" of pair \"STRUCT\""));
    };
    let [key, value] = &fields[..] else { return Err(call.mismatch(0, "\"ARRAY\" of pair \"STRUCT\"")) };
    let returns = map_type(call, &key.data_type, &ElementType::new(value.data_type.clone(), value.is_nullable))?;
    Ok(call_kernel(&FROM_ENTRIES, with_key_policy(call, exprs(call)), &returns, entry.is_nullable || array.is_nullable))
}

fn concat(call: &mut FunctionCall<'_>) -> Result<Expr> {
    if call.arguments.is_empty() {
        let returns = ElementType::new(SparkType::String, false).map(&SparkType::String);
        let none = make_array(call, &[], "")?.0;
        return Ok(FROM_ARRAYS.call_not_null(vec![none.clone(), none], &returns));
    }
    if call.arguments.iter().any(|given| !matches!(given.data_type, SparkType::Map { .. })) {
        return Err(different_types(call, "MAP_CONCAT_DIFF_TYPES"));
    }
    let returns = widest(call, call.arguments.iter().map(|given| &given.data_type));
    let Some(returns @ SparkType::Map { key, value, contains_null }) = &returns else {
        return Err(different_types(call, "DATA_DIFF_TYPES"));
    };
    let maps = call.arguments.iter().map(|given| widen(given, returns, call.context)).collect::<Result<_>>()?;
    let entries =
        entry_array([ElementType::new((**key).clone(), false), ElementType::new((**value).clone(), *contains_null)]);
    Ok(FROM_ENTRIES.call_strict(with_key_policy(call, vec![CONCAT.call_strict(maps, &entries)]), returns))
}

/// Returns the keys or the values.
fn side(call: &FunctionCall<'_>, index: usize) -> Result<Expr> {
    call.expect(1..=1)?;
    let returns = entries(call, 0)?[index].or_null(true).array();
    Ok(FIELDS.call_strict(vec![call.arguments[0].expr.clone(), lit(index as i32)], &returns))
}

fn contains_key(call: &mut FunctionCall<'_>) -> Result<Expr> {
    call.expect(2..=2)?;
    if call.arguments[1].data_type == SparkType::Null {
        return Err(type_error(call, "NULL_TYPE", "NULL without a type cannot be an argument"));
    }
    let mut arguments = map_and_key(call)?;
    let map = call.context.value(arguments.remove(0), "")?;
    arguments.insert(0, call.context.call("map_keys", vec![map])?.expr);
    Ok(CONTAINS.call(arguments, &SparkType::Boolean))
}

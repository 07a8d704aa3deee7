//! The state of decoding one request, and its bounds.

use std::collections::BTreeMap;

use bytes::Bytes;
use prost::Message;
use shoal_spark_plan::{EXPRESSION_DEPTH_MAX, FormatOptions, Plan, RelationId, spark_error, unsupported, with_stack};
use shoal_spark_sql::VariableLookup;
use shoal_types::{Error, Result};

use crate::messages::MapEntry;

/// A request has at most this many expressions. Each takes some fifty times the memory of its shortest encoding.
const EXPRESSIONS_MAX: usize = 2_000_000;

pub(crate) struct PlanDecoder<'a> {
    pub plan: &'a mut Plan,
    pub variables: VariableLookup<'a>,
    /// The relations so far, by the client's ids, with their encodings. A client repeats a DataFrame at each use.
    pub relations: BTreeMap<i64, (RelationId, Bytes)>,
    pub relation_depth: usize,
    plan_ids: BTreeMap<i64, i64>,
    expression_depth: usize,
    expressions: usize,
}

impl<'a> PlanDecoder<'a> {
    pub(crate) fn new(plan: &'a mut Plan, variables: VariableLookup<'a>) -> Self {
        let (relations, plan_ids) = Default::default();
        Self { plan, variables, relations, relation_depth: 0, plan_ids, expression_depth: 0, expressions: 0 }
    }

    /// Numbers the client's DataFrames from 0. So a plan that is built again is the same, and is planned once.
    pub(crate) fn renumber(&mut self, plan_id: Option<i64>) -> Option<i64> {
        let client_ids = &mut self.plan.client_ids;
        Some(*self.plan_ids.entry(plan_id?).or_insert_with_key(|id| {
            client_ids.push(*id);
            client_ids.len() as i64 - 1
        }))
    }

    /// Decodes one level of an expression or a literal.
    pub(crate) fn nested<T>(&mut self, level: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        if self.expression_depth >= EXPRESSION_DEPTH_MAX {
            let what = format!("An expression is nested more than {EXPRESSION_DEPTH_MAX} deep.");
            return Err(too_large(what, "compute its parts as columns; for many alternatives use isin"));
        }
        if self.expressions >= EXPRESSIONS_MAX {
            let what = format!("The plan has more than {EXPRESSIONS_MAX} expressions.");
            return Err(too_large(what, "put long lists of values into a DataFrame, and join with that"));
        }
        self.expressions += 1;
        self.expression_depth += 1;
        let decoded = with_stack(|| level(self));
        self.expression_depth -= 1;
        decoded
    }

    /// Decodes each of a repeated field.
    pub(crate) fn each<T>(
        &mut self,
        all: Vec<Bytes>,
        mut one: impl FnMut(&mut Self, Bytes) -> Result<T>,
    ) -> Result<Vec<T>> {
        all.into_iter().map(|bytes| one(self, bytes)).collect()
    }
}

pub(crate) fn decode<T: Message + Default>(bytes: Bytes) -> Result<T> {
    T::decode(bytes).map_err(|error| invalid(error.to_string()))
}

/// Decodes a map of texts, in the order of its encoding.
pub(crate) fn text_pairs(entries: Vec<Bytes>) -> Result<Vec<(String, String)>> {
    let pair = |entry| {
        let MapEntry { key, value } = decode(entry)?;
        Ok((key, String::from_utf8(value.into()).map_err(|error| invalid(error.to_string()))?))
    };
    entries.into_iter().map(pair).collect()
}

pub(crate) fn options(entries: Vec<Bytes>) -> Result<FormatOptions> {
    Ok(text_pairs(entries)?.into_iter().map(|(key, value)| (key.to_lowercase(), value)).collect())
}

/// Converts a count, which the protocol sends with a sign.
pub(crate) fn count(number: i32, what: &str) -> Result<u32> {
    u32::try_from(number).map_err(|_| {
        let class = "INVALID_LIMIT_LIKE_EXPRESSION.IS_NEGATIVE";
        spark_error(class, format!("The {what} must be equal to or greater than 0, but got {number}."))
    })
}

pub(crate) fn invalid(what: impl AsRef<str>) -> Error {
    spark_error("CONNECT_INVALID_PLAN", format!("The plan is invalid: {}.", what.as_ref()))
}

/// The error for a `oneof` without a known field. A newer client sends those.
pub(crate) fn missing(what: &str) -> Error {
    unsupported(format!("this kind of {what}"), "it is missing in the request, or newer than Spark 4.2")
}

pub(crate) fn too_large(what: String, hint: &str) -> Error {
    Error::invalid(format!("[PLAN_TOO_LARGE] {what}"), hint)
}

pub(crate) fn no_jvm(what: &str) -> Error {
    let remedy = "no JVM runs on the peers. Use Column expressions, run your program on the data with `shoal run`, \
                  or run Spark itself on Shoal's storage over WebHDFS (docs/guides/storage/webhdfs.md)";
    unsupported(what, remedy)
}

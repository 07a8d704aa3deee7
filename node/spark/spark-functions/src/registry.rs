//! The table of Spark's functions, and of the implementations that tasks find by name.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use datafusion::common::Result;
use datafusion::logical_expr::{AggregateUDF, HigherOrderUDF, ScalarUDF, WindowUDF};

use crate::function::FunctionFamily;
use crate::{ExprContext, FunctionCall, Kernel, SparkFunction, TypedExpr, refusal};
use crate::{aggregates, barrier, cast, collections, conditionals, datetime, math, operators, records, rows, strings};

pub fn families() -> impl Iterator<Item = &'static FunctionFamily> {
    [
        aggregates::FAMILIES,
        cast::FAMILIES,
        collections::FAMILIES,
        conditionals::FAMILIES,
        datetime::FAMILIES,
        math::FAMILIES,
        operators::FAMILIES,
        records::FAMILIES,
        rows::FAMILIES,
        strings::FAMILIES,
    ]
    .into_iter()
    .flatten()
}

static BY_NAME: LazyLock<BTreeMap<&str, &SparkFunction>> = LazyLock::new(|| {
    let functions = families().flat_map(|family| family.functions);
    functions.flat_map(|function| function.names.iter().map(move |name| (*name, function))).collect()
});

/// Finds a function by its name in lower case.
pub fn function(name: &str) -> Option<&'static SparkFunction> {
    BY_NAME.get(name).copied()
}

/// Returns the names of all functions and operators, sorted.
pub fn function_names() -> impl Iterator<Item = &'static str> {
    BY_NAME.keys().copied()
}

pub fn kernels() -> impl Iterator<Item = &'static Kernel> {
    families().flat_map(|family| family.kernels)
}

impl ExprContext<'_> {
    /// Calls a scalar function or an operator by its name in Spark.
    pub fn call(&self, name: &str, arguments: Vec<TypedExpr>) -> Result<TypedExpr> {
        let function = function(name).ok_or_else(|| refusal(format!("the function {name}"), ""))?;
        function.call(FunctionCall::new(name, arguments, *self))
    }
}

impl Kernel {
    /// Whether a family lists it. A task finds no other.
    pub(crate) fn is_listed(&self) -> bool {
        kernels().any(|known| known.name == self.name)
    }
}

/// Returns the scalar functions that plans of Spark may call, besides the engine's own.
pub fn scalar_functions() -> Vec<Arc<ScalarUDF>> {
    kernels().map(Kernel::for_tasks).chain([barrier::implementation()]).collect()
}

/// Like [`scalar_functions`].
pub fn aggregate_functions() -> Vec<Arc<AggregateUDF>> {
    aggregates::implementations().into_iter().chain([records::implementation()]).collect()
}

/// Like [`scalar_functions`].
pub fn window_functions() -> Vec<Arc<WindowUDF>> {
    aggregates::window_implementations()
}

/// Like [`scalar_functions`].
pub fn higher_order_functions() -> Vec<Arc<HigherOrderUDF>> {
    collections::higher_order_implementations()
}

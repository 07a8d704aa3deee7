//! The table of Spark's functions, and of the implementations that tasks find by name.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use datafusion::common::{Result, ScalarValue};
use datafusion::logical_expr::{AggregateUDF, Expr, HigherOrderUDF, ScalarUDF, WindowUDF};

use crate::{
    Call, Kernel, Value, aggregates, cast, collections, conditionals, datetime, math, operators, records, strings,
};

/// A call of literals becomes a literal unless that is this much larger, as a long `sequence` would be.
const FOLDED_GROWTH_BYTES_MAX: usize = 32 << 10;

/// A function or an operator of Spark.
pub struct Function {
    /// In lower case. Aliases follow the first.
    pub names: &'static [&'static str],
    pub kind: Kind,
    build: Build,
}

type Build = fn(&mut Call<'_>) -> Result<Expr>;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Scalar,
    /// Its expression has `Expr::AggregateFunction`s in it, side by side. Over a window, each gets the window.
    Aggregate,
    /// Its expression has `Expr::WindowFunction`s in it, without partition, order and frame.
    Window,
    /// Its expression is an array of structs: one for each row, with the columns as fields. An outer generator gives
    /// a row of NULLs for an array that is empty or NULL.
    Generator {
        is_outer: bool,
    },
}

/// The functions of one file, and the kernels that they call.
pub(crate) struct Family {
    pub functions: &'static [Function],
    pub kernels: &'static [Kernel],
}

impl Function {
    pub(crate) const fn new(names: &'static [&'static str], kind: Kind, build: Build) -> Self {
        Self { names, kind, build }
    }

    pub(crate) const fn scalar(names: &'static [&'static str], build: Build) -> Self {
        Self::new(names, Kind::Scalar, build)
    }

    /// Builds the expression of a call. One of literals is a literal, where that keeps its type.
    pub fn call(&self, mut call: Call<'_>) -> Result<Value> {
        let expr = (self.build)(&mut call)?;
        let value = call.context.value(expr, call.column_name())?;
        let is_constant = self.kind == Kind::Scalar && call.arguments.iter().all(|given| given.constant().is_some());
        if !is_constant {
            return Ok(value);
        }
        let size = |value: &Value| value.constant().map_or(0, ScalarValue::size);
        let size_max = FOLDED_GROWTH_BYTES_MAX + call.arguments.iter().map(size).sum::<usize>();
        Ok(Some(value.clone().folded()).filter(|folded| size(folded) <= size_max).unwrap_or(value))
    }
}

fn families() -> impl Iterator<Item = &'static Family> {
    [
        aggregates::FAMILIES,
        cast::FAMILIES,
        collections::FAMILIES,
        conditionals::FAMILIES,
        datetime::FAMILIES,
        math::FAMILIES,
        operators::FAMILIES,
        records::FAMILIES,
        crate::rows::FAMILIES,
        strings::FAMILIES,
    ]
    .into_iter()
    .flatten()
}

static BY_NAME: LazyLock<BTreeMap<&str, &Function>> = LazyLock::new(|| {
    let functions = families().flat_map(|family| family.functions);
    functions.flat_map(|function| function.names.iter().map(move |name| (*name, function))).collect()
});

/// Finds a function by its name in lower case.
pub fn function(name: &str) -> Option<&'static Function> {
    BY_NAME.get(name).copied()
}

/// Returns the names of all functions and operators, sorted.
pub fn function_names() -> impl Iterator<Item = &'static str> {
    BY_NAME.keys().copied()
}

pub(crate) fn kernels() -> impl Iterator<Item = &'static Kernel> {
    families().flat_map(|family| family.kernels)
}

/// Returns the scalar functions that plans of Spark may call, besides the engine's own.
pub fn scalar_functions() -> Vec<Arc<ScalarUDF>> {
    kernels().map(Kernel::for_tasks).chain([crate::barrier::implementation()]).collect()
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_name_stands_for_two_functions_or_kernels() {
        let names = families().flat_map(|family| family.functions).flat_map(|function| function.names.iter().copied());
        for mut names in [names.collect::<Vec<_>>(), kernels().map(|kernel| kernel.name).collect()] {
            names.sort_unstable();
            let twice: Vec<_> = names.windows(2).filter(|pair| pair[0] == pair[1]).collect();
            assert!(twice.is_empty(), "{twice:?}");
        }
    }
}

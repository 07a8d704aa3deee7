//! Functions that take lambdas. A lambda is evaluated for many elements at once, like any expression for many rows.

mod binding;
mod fold;
mod function;
mod mapping;
mod sort;

use std::sync::Arc;

use datafusion::logical_expr::HigherOrderUDF;

use crate::SparkFunction;
use crate::function::FunctionFamily;

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["transform"], mapping::transform),
        SparkFunction::scalar(&["filter"], mapping::filter),
        SparkFunction::scalar(&["exists"], |call| mapping::quantify(call, &mapping::EXISTS)),
        SparkFunction::scalar(&["forall"], |call| mapping::quantify(call, &mapping::FORALL)),
        SparkFunction::scalar(&["zip_with"], mapping::zip_with),
        SparkFunction::scalar(&["transform_keys"], mapping::transform_keys),
        SparkFunction::scalar(&["transform_values"], mapping::transform_values),
        SparkFunction::scalar(&["map_filter"], mapping::map_filter),
        SparkFunction::scalar(&["map_zip_with"], mapping::map_zip_with),
        SparkFunction::scalar(&["aggregate", "reduce"], fold::aggregate),
        SparkFunction::scalar(&["array_sort"], sort::array_sort),
    ],
    kernels: &[],
};

pub(crate) fn higher_order_implementations() -> Vec<Arc<HigherOrderUDF>> {
    mapping::KERNELS.iter().chain([&fold::AGGREGATE, &sort::SORT]).map(function::HigherOrderKernel::udf).collect()
}

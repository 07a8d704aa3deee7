//! Functions that take lambdas. A lambda is evaluated for many elements at once, like any expression for many rows.

mod binding;
mod fold;
mod function;
mod mapping;
mod sort;

use std::sync::Arc;

use datafusion::logical_expr::HigherOrderUDF;

use crate::Function;
use crate::function::Family;

pub(super) const FAMILY: Family = Family {
    functions: &[
        Function::scalar(&["transform"], mapping::transform),
        Function::scalar(&["filter"], mapping::filter),
        Function::scalar(&["exists"], |call| mapping::quantify(call, &mapping::EXISTS)),
        Function::scalar(&["forall"], |call| mapping::quantify(call, &mapping::FORALL)),
        Function::scalar(&["zip_with"], mapping::zip_with),
        Function::scalar(&["transform_keys"], mapping::transform_keys),
        Function::scalar(&["transform_values"], mapping::transform_values),
        Function::scalar(&["map_filter"], mapping::map_filter),
        Function::scalar(&["map_zip_with"], mapping::map_zip_with),
        Function::scalar(&["aggregate", "reduce"], fold::aggregate),
        Function::scalar(&["array_sort"], sort::array_sort),
    ],
    kernels: &[],
};

pub(crate) fn higher_order_implementations() -> Vec<Arc<HigherOrderUDF>> {
    mapping::KERNELS.iter().chain([&fold::AGGREGATE, &sort::SORT]).map(function::HigherOrderKernel::udf).collect()
}

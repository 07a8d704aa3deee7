//! Parsers and kernels, each by itself. `tests/spark` at the root of the workspace compares the functions with Spark's.

mod csv;
mod datetime_pattern;
mod digests;
mod json;
mod numbers;
mod products;
mod quantile_summary;
mod registry;

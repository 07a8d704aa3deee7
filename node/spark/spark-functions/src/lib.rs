//! Spark's casts, operators and functions as expressions of DataFusion.
//!
//! A [`SparkFunction`] checks and casts its arguments as Spark does, and builds an expression. That uses
//! DataFusion's own operators and functions where they mean the same, since the optimizer knows those. Each of the
//! others is a [`Kernel`] of this crate.
//!
//! ```text
//! name ─▶ function ─▶ SparkFunction::call(arguments) ─▶ TypedExpr: expression, type, and Spark's name for the column
//! ```
//!
//! This crate is internal to Shoal: any release may change its items.

mod aggregates;
mod barrier;
mod by_row;
mod call;
mod cast;
mod coercion;
mod collections;
mod conditionals;
mod csv;
mod datetime;
mod function;
pub mod internals;
mod kernel;
mod literal;
mod math;
mod operators;
mod records;
mod registry;
mod rows;
mod strings;
mod value;

pub use aggregates::depends_on_order;
pub use barrier::barrier;
pub use call::{CallModifiers, FunctionCall, LambdaArguments};
pub use cast::{CastMode, cast, cast_array, shown_text};
pub use coercion::{coerce_all, common_type};
pub use collections::{extract, nullable, update_field};
pub use datetime::{DatetimePattern, SparkTimeZone, session_between};
pub use function::{FunctionKind, SparkFunction};
pub use kernel::{Kernel, KernelArguments};
pub use literal::{literal, literal_at};
pub use records::{CsvDialect, RecordFormat, discard};
pub use registry::{
    aggregate_functions, function, function_names, higher_order_functions, scalar_functions, window_functions,
};
pub use rows::{cast_by_name, copies};
pub use value::{ExprContext, TypedExpr, error, refusal};

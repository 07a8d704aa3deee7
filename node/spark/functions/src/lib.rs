//! Spark's casts, operators and functions as expressions of DataFusion.
//!
//! A [`Function`] checks and casts its arguments as Spark does, and builds an expression. That uses DataFusion's own
//! operators and functions where they mean the same, since the optimizer knows those. Each of the others is a
//! [`Kernel`] of this crate.
//!
//! ```text
//! name ─▶ function ─▶ Function::call(arguments) ─▶ Value: expression, type, and Spark's name for the column
//! ```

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
pub use call::{Call, Lambdas, Modifiers};
pub use cast::{CastMode, cast, cast_array, shown_text};
pub use coercion::{coerce_all, common_type};
pub use collections::{extract, nullable, update_field};
pub use datetime::{Pattern, Zone};
pub use function::{Function, Kind};
pub use kernel::{Arguments, Kernel};
pub use literal::{literal, literal_at};
pub use records::{CsvDialect, RecordFormat, discard};
pub use registry::{
    aggregate_functions, function, function_names, higher_order_functions, scalar_functions, window_functions,
};
pub use rows::{cast_by_name, copies};
pub use value::{Context, Value, error, refusal};

//! Private items that the tests in `tests/` need. Any release may change them.

pub use crate::aggregates::quantile_summary::QuantileSummary;
pub use crate::cast::numbers::rescale;
pub use crate::cast::parse::{is_decimal, parse_decimal, parse_double, parse_float};
pub use crate::cast::print::{decimal_text, double_text, float_text};
pub use crate::collections::json::Json;
pub use crate::collections::json::parse::{DEPTH_MAX, JsonParser, JsonSyntax};
pub use crate::csv::options::CsvOptions;
pub use crate::csv::split::split;
pub use crate::csv::write::join;
pub use crate::datetime::text::{parse_timestamp, write_timestamp};
pub use crate::operators::decimals::DecimalScales;
pub use crate::operators::kernels::{ArithmeticOperation, short_products};
pub use crate::registry::{families, kernels};

//! Converts values to the types of columns, and applies the rules of tables to them.

pub(crate) mod assign;
pub(crate) mod load;
pub(crate) mod lossless;
pub(crate) mod read_partitions;
pub(crate) mod row_rules;
mod rule_evaluator;
pub(crate) mod single_match;
pub(crate) mod stored_value;
pub(crate) mod text_casts;
pub(crate) mod text_length;
pub(crate) mod z_order;

//! The engine as a mesh uses it: several engines, chunks in a map, tasks run
//! one by one in an odd order, and plain DataFusion as the oracle.

mod balancing;
mod blocks;
mod common_types;
mod compressed;
mod csv;
mod delta_scans;
mod dependencies;
mod dictionaries;
mod fewer_bytes;
mod formats;
mod front_end;
mod internals;
mod json;
mod large_values;
mod live;
mod loads;
mod long_queries;
mod memory;
mod mesh;
mod nan_bits;
mod nesting;
mod optimizer_rules;
mod parquet;
mod pivots;
mod read_committed;
mod records;
mod repeated;
#[path = "../../../../simulations/src/seeds.rs"]
#[allow(dead_code, reason = "these tests need one of its functions")]
mod seeds;
mod several;
mod shapes;
mod slt;
mod small_queries;
mod sorts;
mod spellings;
mod stopping;
mod stored_formats;
mod subqueries;
mod time_zones;
mod top_k;
mod tpch;
mod transactions;
mod typed_twins;
mod undecided_names;
mod upkeep;
mod windows;
mod writes;
mod zipped;

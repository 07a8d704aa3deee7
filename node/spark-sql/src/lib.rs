//! Parses Spark SQL into unresolved plans.

//! The engine's front end for Spark: resolves plans to logical plans.

//! Spark's casts, operators and functions as expressions of DataFusion.

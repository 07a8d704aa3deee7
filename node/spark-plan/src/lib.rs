//! The unresolved plans of Spark programs, with Spark's types and errors.

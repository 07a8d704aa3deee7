//! The messages of Spark Connect, and the plans that they stand for.

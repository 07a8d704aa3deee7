//! Parts of the server, each by itself. `tests/spark` at the root of the workspace has Spark's own clients.

mod config;

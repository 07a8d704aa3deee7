//! Answers in JSON.
//!
//! None has a `Content-Type`: the Hadoop in PySpark 4.3 lacks the class that parses one, and fails.

use axum::body::Body;
use axum::response::Response;
use serde_json::Value;

pub(crate) fn json(value: &Value) -> Response {
    Response::new(Body::from(value.to_string()))
}

pub(crate) fn boolean(value: bool) -> Response {
    json(&serde_json::json!({ "boolean": value }))
}

pub(crate) fn empty() -> Response {
    Response::new(Body::empty())
}

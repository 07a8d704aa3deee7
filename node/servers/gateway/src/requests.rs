//! How many requests there were, how they ended, and how long they took.

use std::sync::Arc;
use std::time::Instant;

use axum::extract::{Request, State};
use axum::http::{Method, StatusCode};
use axum::middleware::Next;
use axum::response::Response;
use shoal_runtime::{Counter, Durations};

/// What a request is for: as many kinds as people tell apart on a dashboard.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operation {
    Read,
    Write,
    Query,
    Other,
}

impl Operation {
    pub(crate) const ALL: [Self; 4] = [Self::Read, Self::Write, Self::Query, Self::Other];

    pub(crate) const fn as_str(self) -> &'static str {
        match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Query => "query",
            Self::Other => "other",
        }
    }

    fn of(method: &Method, path: &str) -> Self {
        let is_object = ["/v1/objects/", "/v1/appends/", "/v1/chunks/", "/v1/copy", "/v1/transfers"]
            .iter()
            .any(|prefix| path.starts_with(prefix));
        match *method {
            _ if path == "/v1/sql" || path == "/v1/run" => Self::Query,
            Method::GET | Method::HEAD if is_object => Self::Read,
            _ if is_object => Self::Write,
            _ => Self::Other,
        }
    }
}

/// The requests of one kind.
#[derive(Debug, Default)]
pub(crate) struct OperationMeters {
    /// Until the answer began: its body may take as long as its reader does.
    pub(crate) durations: Durations,
    /// Refused, as the request was wrong (4xx), and failed (5xx).
    pub(crate) refused: Counter,
    pub(crate) failed: Counter,
}

/// All requests since the gateway began.
#[derive(Debug, Default)]
pub(crate) struct RequestMeters([OperationMeters; Operation::ALL.len()]);

impl RequestMeters {
    pub(crate) fn of(&self, operation: Operation) -> &OperationMeters {
        &self.0[operation as usize]
    }

    fn note(&self, operation: Operation, status: StatusCode, begun: Instant) {
        let of = self.of(operation);
        of.durations.add(begun.elapsed());
        if status.is_server_error() {
            of.failed.add(1);
        } else if status.is_client_error() {
            of.refused.add(1);
        }
    }
}

pub(crate) async fn measure(State(requests): State<Arc<RequestMeters>>, request: Request, next: Next) -> Response {
    let (operation, begun) = (Operation::of(request.method(), request.uri().path()), Instant::now());
    let response = next.run(request).await;
    requests.note(operation, response.status(), begun);
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_request_counts_as_what_people_call_it() {
        for (method, path, operation) in [
            (Method::GET, "/v1/objects/b/x", Operation::Read),
            (Method::HEAD, "/v1/objects/b/x", Operation::Read),
            (Method::PUT, "/v1/objects/b/x", Operation::Write),
            (Method::POST, "/v1/copy", Operation::Write),
            (Method::POST, "/v1/sql", Operation::Query),
            (Method::GET, "/v1/objects", Operation::Other),
            (Method::GET, "/metrics", Operation::Other),
        ] {
            assert_eq!(Operation::of(&method, path), operation, "{method} {path}");
        }
    }
}

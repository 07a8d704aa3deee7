//! Reports errors so that clients raise Spark's exceptions.

mod classes;

use std::collections::{BTreeMap, VecDeque};
use std::sync::Arc;

use parking_lot::Mutex;
use prost::Message;
use shoal_runtime::Peer;
use shoal_spark_plan::error_class;
use shoal_types::Error;
use tonic::{Code, Status};
use uuid::Uuid;

use crate::messages::errors::{Detail, ErrorDetails, ErrorInfo, RpcStatus};

/// A status travels in headers, of which clients take 8 KiB. They hold the message twice, once percent-encoded.
const STATUS_MESSAGE_BYTES_MAX: usize = 1_200;

/// Longer messages, such as tracebacks, are kept for `FetchErrorDetails`: so many, each cut to this length.
const KEPT_MAX: usize = 64;
const KEPT_MESSAGE_BYTES_MAX: usize = 64 << 10;

const MESH_UNAVAILABLE: &str = "MESH_UNAVAILABLE";

/// The latest errors that were too long for a status, by their random ids.
#[derive(Default)]
pub(crate) struct LongErrors(Mutex<VecDeque<(String, ErrorDetails)>>);

impl LongErrors {
    pub(crate) fn find(&self, id: &str) -> Option<ErrorDetails> {
        self.0.lock().iter().find(|(kept, _)| kept == id).map(|(_, details)| details.clone())
    }

    fn keep(&self, details: ErrorDetails) -> String {
        let (id, mut kept) = (Uuid::new_v4().to_string(), self.0.lock());
        kept.truncate(KEPT_MAX - 1);
        kept.push_front((id.clone(), details));
        id
    }
}

/// Turns errors into statuses for one client.
pub(crate) struct ErrorReporter {
    pub long_errors: Arc<LongErrors>,
    /// Given a class, the JVM's client drops the message and fills the class's template, whose parameters we lack.
    pub is_jvm: bool,
}

impl ErrorReporter {
    pub(crate) fn status(&self, error: Error) -> Status {
        let whole = message(&error);
        let class = error_class(&whole);
        let code = match error {
            Error::Unauthenticated { .. } => Code::Unauthenticated,
            Error::Forbidden { .. } => Code::PermissionDenied,
            _ if class == Some(MESH_UNAVAILABLE) => Code::Unavailable,
            _ => Code::Internal,
        };
        let (exception, sql_state) = classes::exception_of(class, &whole, &error);
        let hierarchy = exception.hierarchy();
        let mut metadata = BTreeMap::from([("classes".into(), serde_json::Value::from(hierarchy).to_string())]);
        metadata.extend(sql_state.map(|state| ("sqlState".into(), state.into())));
        let class = class.filter(|class| !self.is_jvm && *class != classes::ILLEGAL_ARGUMENT);
        metadata.extend(class.map(|class| ("errorClass".into(), class.into())));
        // The JVM's client logs a warning for each error without an id.
        if self.is_jvm || whole.len() > STATUS_MESSAGE_BYTES_MAX {
            let error_type_hierarchy = hierarchy.iter().map(ToString::to_string).collect();
            let details = ErrorDetails { error_type_hierarchy, message: shortened(&whole, KEPT_MESSAGE_BYTES_MAX) };
            metadata.insert("errorId".into(), self.long_errors.keep(details));
        }
        let message = shortened(&whole, STATUS_MESSAGE_BYTES_MAX);
        let info = ErrorInfo { reason: hierarchy[0].into(), domain: "org.apache.spark".into(), metadata };
        let details = vec![Detail { type_url: "type.googleapis.com/google.rpc.ErrorInfo".into(), value: Some(info) }];
        let status = RpcStatus { code: code.into(), message: message.clone(), details };
        Status::with_details(code, message, status.encode_to_vec().into())
    }
}

/// Makes the client repeat its call, here or at another peer, if this peer lacks the rest of its mesh.
///
/// It is not for the error of an operation, which each repeat would only get again.
pub(crate) fn retry_if_cut_off(error: Error) -> Error {
    match error {
        Error::NoQuorum { .. } | Error::NotReady { .. } | Error::Timeout { .. } | Error::Unreachable { .. } => {
            error.reworded(format!("[{MESH_UNAVAILABLE}] {error}"))
        }
        other => other,
    }
}

/// Makes the client repeat its call at another peer, if the call has failed because this peer is stopping.
pub(crate) fn retry_if_stopping(peer: &Peer, error: Error) -> Error {
    if peer.is_stopping() { retry_if_cut_off(error) } else { error }
}

/// Returns the text of an error: its class if it has one, what happened, and the hint on a line of its own.
pub(crate) fn message(error: &Error) -> String {
    let (text, hint) = match error {
        Error::Exhausted { cause, .. } if error_class(&cause.to_string()).is_some() => {
            (cause.to_string(), cause.hint())
        }
        Error::BadData { object, what, hint } if error_class(what).is_some() => {
            (format!("{what} (in {object})"), hint.clone())
        }
        Error::Cancelled => ("The operation was cancelled.".into(), String::new()),
        _ => (error.to_string(), error.hint()),
    };
    let text = match classes::of_engine_error(error).filter(|_| error_class(&text).is_none()) {
        Some(class) => format!("[{class}] {text}"),
        None => text,
    };
    if hint.is_empty() { text } else { format!("{text}\nhint: {hint}") }
}

/// Cuts the middle out: the class is at the start, and the cause of a traceback at the end.
fn shortened(text: &str, bytes_max: usize) -> String {
    if text.len() <= bytes_max {
        return text.into();
    }
    let (head, tail) = (text.floor_char_boundary(bytes_max / 2), text.ceil_char_boundary(text.len() - bytes_max / 2));
    format!("{} … {}", &text[..head], &text[tail..])
}

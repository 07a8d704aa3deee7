use data_encoding::BASE64;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, wire};

/// An error, for people (`message`, `hint`), scripts (`kind`, `code`) and our own client (`detail`).
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ErrorView {
    /// The error's variant, in snake case: `not_found`, `no_quorum`, …
    pub kind: String,
    /// The name of its [`ErrorCode`](shoal_types::ErrorCode), which the reader's release may not know.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub code: Option<String>,
    pub message: String,
    /// What to do next; empty when there is nothing to say.
    pub hint: String,
    /// The typed error as a wire frame in base64, so that nothing is lost on
    /// the way to a client that knows the type.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub detail: Option<String>,
}

impl ErrorView {
    /// Returns the typed error. If `detail` cannot be decoded, the other fields make it.
    pub fn into_error(self) -> Error {
        let typed = self
            .detail
            .as_deref()
            .and_then(|detail| BASE64.decode(detail.as_bytes()).ok())
            .and_then(|frame| wire::decode::<Error>(&frame).ok());
        let code = self.code.and_then(|code| code.parse().ok());
        match typed {
            Some(error) => error,
            None if self.kind == "not_found" => Error::NotFound { what: self.message, hint: self.hint, code },
            None => Error::Invalid { what: self.message, hint: self.hint, code },
        }
    }
}

impl From<&Error> for ErrorView {
    fn from(error: &Error) -> Self {
        let error = error.clone().for_users();
        Self {
            kind: kind(&error).into(),
            code: error.code().map(|code| code.to_string()),
            message: error.to_string(),
            hint: error.hint(),
            detail: wire::encode(&error).ok().map(|frame| BASE64.encode(&frame)),
        }
    }
}

/// The name of an error's variant, in snake case.
pub fn kind(error: &Error) -> &'static str {
    shoal_runtime::error_kind(error)
}

#[cfg(test)]
mod tests {
    use super::*;
    use shoal_types::PeerId;

    #[test]
    fn an_error_stays_typed_through_json() {
        let error = Error::Exhausted {
            task: "1.2".into(),
            attempts: 4,
            cause: Box::new(Error::Unreachable { peer: PeerId::from_bytes([3; 32]), why: "gone".into() }),
        };
        let json = serde_json::to_string(&ErrorView::from(&error)).unwrap();
        assert_eq!(serde_json::from_str::<ErrorView>(&json).unwrap().into_error(), error);
    }

    #[test]
    fn json_has_the_code_of_an_error_that_has_one() {
        let code = |error: Error| serde_json::to_value(ErrorView::from(&error)).unwrap().get("code").cloned();
        assert_eq!(code(Error::unknown_outcome("a peer died", "")), Some("unknown_outcome".into()));
        assert_eq!(code(Error::Cancelled), None);
    }

    #[test]
    fn an_error_without_a_readable_detail_is_made_from_the_other_fields() {
        let read = |json| serde_json::from_str::<ErrorView>(json).unwrap().into_error();
        assert_eq!(read(r#"{"kind": "not_found", "message": "no x", "hint": "h"}"#), Error::not_found("no x", "h"));
        let unknown = r#"{"kind": "new", "code": "new", "message": "m", "hint": "", "detail": "AAAA"}"#;
        assert_eq!(read(unknown), Error::invalid("m", ""));
        let lost = r#"{"kind": "conflict", "code": "lost_sight_of", "message": "m", "hint": "", "detail": "AAAA"}"#;
        assert!(read(lost).is_lost_sight_of());
    }
}

//! Chooses the form of an answer by the request's `Accept` (RFC 9110, section 12.5.1).

use axum::http::{HeaderMap, header};

use super::arrow;

pub(super) const RECORDS_TYPE: &str = "application/vnd.shoal.records";

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum AnswerForm {
    Records,
    Arrow,
    Json,
}

impl AnswerForm {
    /// The form that is named with the highest weight, and else first. Wildcards name none: the default is records.
    pub(super) fn accepted(headers: &HeaderMap) -> Self {
        let values = headers.get_all(header::ACCEPT).iter().filter_map(|value| value.to_str().ok());
        let named = values.flat_map(|value| value.split(',')).filter_map(Self::with_weight);
        named.fold((Self::Records, 0.0), |best, next| if next.1 > best.1 { next } else { best }).0
    }

    fn with_weight(range: &str) -> Option<(Self, f32)> {
        let range = range.to_ascii_lowercase();
        let mut parts = range.split(';').map(str::trim);
        let form = match parts.next()? {
            RECORDS_TYPE => Self::Records,
            arrow::CONTENT_TYPE => Self::Arrow,
            "application/json" => Self::Json,
            _ => return None,
        };
        Some((form, parts.find_map(|part| part.strip_prefix("q=")?.parse().ok()).unwrap_or(1.0)))
    }
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;

    use super::*;

    #[test]
    fn the_form_that_is_wanted_most_is_sent() {
        for (accept, form) in [
            ("*/*", AnswerForm::Records),
            ("application/vnd.apache.arrow.file, application/json;q=0", AnswerForm::Records),
            ("text/html, Application/vnd.apache.arrow.stream;q=0.9", AnswerForm::Arrow),
            ("application/json; q=0.5, application/vnd.apache.arrow.stream", AnswerForm::Arrow),
            ("application/json;charset=utf-8, application/vnd.apache.arrow.stream, */*", AnswerForm::Json),
        ] {
            let headers = HeaderMap::from_iter([(header::ACCEPT, HeaderValue::from_static(accept))]);
            assert_eq!(AnswerForm::accepted(&headers), form, "{accept}");
        }
    }
}

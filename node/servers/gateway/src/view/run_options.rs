use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use shoal_types::ProgramOptions;

use super::RunRequest;

/// Further keys of a `POST /v1/run`, beside those of [`RunRequest`]. Start from [`Default`], and set fields.
///
/// Defaults are not sent, so that a peer that lacks an option refuses only requests that use it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
#[non_exhaustive]
pub struct RunOptions {
    /// Each part of a split file begins with the file's header.
    #[serde(skip_serializing_if = "is_default")]
    pub header: bool,
    /// The job goes on after a process has failed.
    #[serde(skip_serializing_if = "is_default")]
    pub keep_going: bool,
    /// How many more times a failed process is run.
    #[serde(skip_serializing_if = "is_default")]
    pub retries: u32,
    /// Items that have their output are skipped.
    #[serde(skip_serializing_if = "is_default")]
    pub resume: bool,
    /// A folder in the working directory of each process, whose files become output.
    #[serde(skip_serializing_if = "is_default")]
    pub collect: Option<String>,
    /// Each character in `each` stands for one byte.
    #[serde(skip_serializing_if = "is_default")]
    pub each_latin1: bool,
}

impl RunOptions {
    const KEYS: [&str; 6] = ["header", "keep_going", "retries", "resume", "collect", "each_latin1"];

    /// Parses the first line of a request. Serde cannot refuse unknown keys of a flattened struct,
    /// so the keys are parted first.
    pub(crate) fn parse_with_request(line: &[u8]) -> serde_json::Result<(RunRequest, Self)> {
        let mut keys: Map<String, Value> = serde_json::from_slice(line)?;
        let options = Self::KEYS.into_iter().filter_map(|key| keys.remove_entry(key)).collect();
        Ok((serde_json::from_value(Value::Object(keys))?, serde_json::from_value(Value::Object(options))?))
    }

    /// The first line of a request with these options, without its newline.
    pub(crate) fn line_with_request(&self, request: &RunRequest) -> serde_json::Result<Vec<u8>> {
        #[derive(Serialize)]
        struct Line<'a> {
            #[serde(flatten)]
            request: &'a RunRequest,
            #[serde(flatten)]
            options: &'a RunOptions,
        }
        serde_json::to_vec(&Line { request, options: self })
    }
}

impl From<RunOptions> for ProgramOptions {
    fn from(view: RunOptions) -> Self {
        let mut options = Self::default();
        options.repeats_header = view.header;
        options.keeps_going = view.keep_going;
        options.retries = view.retries;
        options.resumes = view.resume;
        options.collect = view.collect.map(|folder| {
            let folder = folder.trim_end_matches('/');
            folder.strip_prefix("./").unwrap_or(folder).to_owned()
        });
        options.has_byte_lines = view.each_latin1;
        options
    }
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_travel_beside_the_request_and_defaults_are_left_out() {
        let request = RunRequest { map: "cat".into(), input: vec!["b/".into()], ..RunRequest::default() };
        let collect = Some("out".to_owned());
        let all = RunOptions { header: true, keep_going: true, retries: 2, resume: true, collect, each_latin1: true };
        let line = all.line_with_request(&request).unwrap();
        assert_eq!(RunOptions::parse_with_request(&line).unwrap(), (request.clone(), all));
        assert_eq!(RunOptions::default().line_with_request(&request).unwrap(), serde_json::to_vec(&request).unwrap());
    }

    #[test]
    fn unknown_keys_and_wrong_types_are_refused() {
        for line in [r#"{"map": "p", "keepgoing": true}"#, r#"{"map": "p", "retries": -1}"#, "[]"] {
            assert!(RunOptions::parse_with_request(line.as_bytes()).is_err(), "{line}");
        }
    }
}

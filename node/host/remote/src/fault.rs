//! Why a request failed, and the error that a user gets for it.

mod advice;

use std::error::Error as StdError;
use std::fmt;

use reqwest::StatusCode;
use reqwest::header::HeaderMap;
use serde_json::Value;
use shoal_types::{Error, ErrorCode, RemoteFile, shown_url};

use crate::credentials::{Origin, Settings};
use crate::location::{Location, Service};

/// The longest refusal that is parsed as JSON.
const JSON_BYTES_MAX: usize = 64 << 10;

/// The refusals that pass, although their status says otherwise. The last two are a token service's.
const TRANSIENT_CODES: [&str; 6] = [
    "RequestTimeout",
    "ConditionalRequestConflict",
    "OperationAborted",
    "SlowDown",
    "Throttling",
    "IDPCommunicationError",
];

/// A failure whose texts may still hold secrets. [`Fault::explain`] removes them.
#[derive(Debug, Clone)]
pub(crate) enum Fault {
    Refused(Refusal),
    /// No whole answer came.
    Unreachable(String),
    Missing,
    Exists,
    Changed,
    Other(String),
    /// A token service gave no token, so the store was not asked.
    NoToken(Box<Fault>),
    /// The metadata service gave no keys, so the store was not asked.
    NoMachineRole(Box<Fault>),
    /// An error that is ready for the user.
    Explained(Error),
}

/// A server's answer that is no success.
#[derive(Debug, Clone)]
pub(crate) struct Refusal {
    pub(crate) status: StatusCode,
    /// The store's own name for it, such as `NoSuchBucket`; may be empty.
    pub(crate) code: String,
    pub(crate) message: String,
    /// The bucket's region, if the server tells it.
    pub(crate) region: Option<String>,
}

impl Refusal {
    pub(crate) fn new(status: StatusCode, headers: &HeaderMap, body: &[u8]) -> Self {
        let body = String::from_utf8_lossy(body);
        let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
        let code = element(&body, "Code").or(header("x-ms-error-code")).or(header("x-minio-error-code"));
        // Token services, OneLake and web services answer in JSON.
        let json =
            if body.len() <= JSON_BYTES_MAX { serde_json::from_str(&body).unwrap_or_default() } else { Value::Null };
        let field = |paths: &[&str]| paths.iter().find_map(|path| json.pointer(path)?.as_str());
        let code = code.or(field(&["/error", "/error/code", "/error/status", "/Error/Code"]));
        let message = element(&body, "Details").or(element(&body, "Message"));
        let message = message.or(field(&["/error_description", "/error/message", "/Error/Message", "/message"]));
        let message = message.and_then(|message| message.lines().next());
        let region = header("x-amz-bucket-region").or(element(&body, "Region"));
        let is_region =
            |region: &&str| !region.is_empty() && region.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
        Self {
            status,
            code: code.unwrap_or_default().into(),
            message: message.unwrap_or_default().into(),
            region: region.filter(is_region).map(str::to_owned),
        }
    }

    /// Whether the same request may succeed later.
    pub(crate) fn is_transient(&self) -> bool {
        matches!(self.status.as_u16(), 408 | 429 | 500 | 502..=504) || TRANSIENT_CODES.contains(&self.code.as_str())
    }

    /// Whether this is how Amazon or MinIO refuses an upload without a checksum to a bucket with Object Lock.
    pub(crate) fn may_lack_checksum(&self) -> bool {
        self.status == StatusCode::BAD_REQUEST && matches!(self.code.as_str(), "InvalidRequest" | "MissingContentMD5")
    }

    pub(crate) fn lacks_bucket(&self) -> bool {
        matches!(self.code.as_str(), "NoSuchBucket" | "ContainerNotFound")
    }
}

/// The text of the first XML element of this name.
pub(crate) fn element<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    xml.split_once(&format!("<{name}>"))?.1.split_once('<').map(|(text, _)| text)
}

impl Fault {
    /// The fault that an error of a library wraps, or else the words of its innermost cause.
    pub(crate) fn within(error: &(dyn StdError + 'static)) -> Result<Self, String> {
        let causes = || std::iter::successors(Some(error), |&error| error.source());
        let fault = causes().find_map(|cause| cause.downcast_ref::<Self>()).cloned();
        fault.ok_or_else(|| causes().last().unwrap_or(error).to_string())
    }

    /// Attributes a failure to the token service, unless its source is known.
    pub(crate) fn of_token_service(self) -> Self {
        match self {
            Self::Explained(_) | Self::NoToken(_) | Self::NoMachineRole(_) => self,
            cause => Self::NoToken(Box::new(cause)),
        }
    }

    pub(crate) fn of_metadata_service(self) -> Self {
        Self::NoMachineRole(Box::new(self))
    }

    /// The cause in words, which may hold secrets.
    fn reason(&self) -> String {
        match self {
            Self::Refused(refusal) => refusal.to_string(),
            Self::Unreachable(why) | Self::Other(why) => why.clone(),
            Self::NoToken(cause) | Self::NoMachineRole(cause) => cause.reason(),
            Self::Explained(error) => error.to_string(),
            Self::Missing | Self::Exists | Self::Changed => "the server refuses the request".into(),
        }
    }

    /// The error for a user who wanted to `verb` a location.
    pub(crate) fn explain(self, verb: &str, location: &Location, settings: &Settings) -> Error {
        let what = |why: &str| format!("cannot {verb} '{}': {why}", shown_url(&location.url));
        match self {
            Self::Explained(error) => error,
            Self::Changed => RemoteFile::unversioned(location.url.as_str(), 0).changed(),
            Self::Missing => Error::not_found(what("it does not exist"), "check the URL"),
            Self::Exists => Error::invalid(what("something else has its name"), ""),
            Self::Other(why) if why.contains("AccessControlException") => {
                Error::invalid(what(&settings.scrub(&why)), settings.remedy(location.service))
            }
            Self::Other(why) if why.contains("NotReplicatedYetException") => Error::invalid(
                what("a DataNode was late in reporting a block to the NameNode"),
                "try again; a larger dfs.blocksize on the NameNode makes it rarer",
            ),
            Self::Other(why) => Error::invalid(what(&settings.scrub(&why)), ""),
            Self::Unreachable(why) => {
                Error::invalid(what(&settings.scrub(&why)), advice::for_silence(&why, location.service))
            }
            Self::NoToken(cause) => {
                let (origin, why) = (&settings.origin, settings.scrub(&cause.reason()));
                let hint = match (*cause, settings.roles.last()) {
                    (Self::Unreachable(why), _) => advice::for_silence(&why, location.service).into(),
                    (_, Some(role)) => {
                        format!("check that the role {} exists, and trusts the identity in {origin}", role.arn)
                    }
                    (_, None) => {
                        format!("check the identity in {origin}; renew its secret or its login if that has expired")
                    }
                };
                Error::invalid(what(&format!("the token service gave no token for {origin}: {why}")), hint)
            }
            Self::NoMachineRole(cause) => Error::invalid(
                what(&format!(
                    "the metadata service gave no keys for the machine's role: {}",
                    settings.scrub(&cause.reason())
                )),
                "attach a role or an identity to the machine, or give keys with: shoal credentials add",
            ),
            Self::Refused(refusal) if refusal.lacks_bucket() => Error::not_found(
                what(&format!("there is no bucket '{}'", location.bucket)),
                "check its name and the endpoint; Shoal creates no buckets in other stores",
            )
            .with_code(ErrorCode::UndefinedFile),
            Self::Refused(refusal) => {
                let answer = settings.scrub(&refusal.to_string());
                let is_about_keys = matches!(refusal.status.as_u16(), 401 | 403)
                    || ["Token", "Auth"].iter().any(|word| refusal.code.contains(word));
                let is_anonymous =
                    !settings.has_keys() && !settings.uses_machine_role && !matches!(settings.origin, Origin::Named(_));
                if refusal.is_transient() {
                    let hint = "the server is overloaded or failing; try again later";
                    Error::invalid(what(&format!("{answer}, also after retries")), hint)
                } else if let Some(hint) = advice::for_known_cause(&refusal) {
                    Error::invalid(what(&answer), hint)
                } else if !is_about_keys {
                    Error::invalid(what(&answer), "")
                } else if is_anonymous && location.service != Service::Web {
                    let why = format!("no credentials were found, and {answer}");
                    Error::invalid(what(&why), settings.remedy(location.service))
                } else {
                    let other_cause = advice::for_denial(&refusal, verb, location.service, settings);
                    Error::invalid(what(&answer), settings.remedy(location.service) + other_cause)
                }
            }
        }
    }
}

impl From<Error> for Fault {
    fn from(error: Error) -> Self {
        Self::Explained(error)
    }
}

impl From<Fault> for object_store::Error {
    fn from(fault: Fault) -> Self {
        Self::Generic { store: "remote", source: Box::new(fault) }
    }
}

impl From<object_store::Error> for Fault {
    fn from(error: object_store::Error) -> Self {
        match (Self::within(&error), error) {
            (Ok(fault), _) => fault,
            (_, object_store::Error::NotFound { .. }) => Self::Missing,
            (_, object_store::Error::AlreadyExists { .. }) => Self::Exists,
            (_, object_store::Error::Precondition { .. }) => Self::Changed,
            // HDFS sends its stack trace along.
            (Err(why), _) => Self::Other(why.split("\n\tat ").next().unwrap_or(&why).into()),
        }
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the server answers {}", self.status)?;
        match (self.code.as_str(), self.message.as_str()) {
            ("", "") => Ok(()),
            ("", message) => write!(f, " ({})", message.trim_end_matches('.')),
            (code, "") => write!(f, " ({code})"),
            (code, message) => write!(f, " ({code}: {})", message.trim_end_matches('.')),
        }
    }
}

/// Libraries may log this, so it says nothing that a server sent.
impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a request to a remote store failed")
    }
}

impl StdError for Fault {}

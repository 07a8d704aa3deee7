//! The headers, metadata and tags that a client gives an object.

use std::collections::BTreeMap;

use http::{HeaderName, Uri};
use s3s::dto::{Metadata, Timestamp, TimestampFormat};
use s3s::{S3ErrorCode, S3Result, s3_error};
use shoal_types::Attributes;

use crate::error::with_code;
use crate::header;
use crate::limits::{TAG_KEY_CHARS_MAX, TAG_VALUE_CHARS_MAX, TAGS_MAX};

/// The attributes in a request that creates an object.
macro_rules! attributes_in {
    ($request:expr) => {
        $crate::attributes::RequestAttributes {
            headers: [
                ("cache-control", $request.input.cache_control.clone()),
                ("content-disposition", $request.input.content_disposition.clone()),
                ("content-encoding", $request.input.content_encoding.as_deref().map($crate::attributes::encoding)),
                ("content-language", $request.input.content_language.clone()),
                ("content-type", $request.input.content_type.clone()),
                ("expires", $request.input.expires.clone()),
            ],
            metadata: $request.input.metadata.clone(),
            tagging: $request.input.tagging.as_deref(),
            uri: &$request.uri,
        }
        .checked()
    };
}

pub(crate) use attributes_in;

pub(crate) struct RequestAttributes<'a> {
    pub(crate) headers: [(&'static str, Option<String>); 6],
    pub(crate) metadata: Option<Metadata>,
    /// As in the header `x-amz-tagging`: `a=1&b=2`.
    pub(crate) tagging: Option<&'a str>,
    pub(crate) uri: &'a Uri,
}

impl RequestAttributes<'_> {
    pub(crate) fn checked(self) -> S3Result<Attributes> {
        let mut attributes = Attributes::default();
        let mut tagging = self.tagging.map(str::to_owned);
        // Some clients move headers into the query of a link.
        for (name, value) in header::parameters(self.uri) {
            match name.to_ascii_lowercase().as_str() {
                "x-amz-tagging" => tagging = Some(value.into_owned()),
                name => attributes
                    .user
                    .extend(name.strip_prefix("x-amz-meta-").map(|it| (it.to_owned(), value.into_owned()))),
            }
        }
        attributes.user.extend(self.metadata.unwrap_or_default());
        for (name, value) in self.headers {
            attributes.headers.extend(value.filter(|value| !value.is_empty()).map(|value| (name.to_owned(), value)));
        }
        // All of it comes back in headers, and the fields of a form may hold anything.
        for (name, value) in attributes.headers.iter().chain(&attributes.user) {
            if HeaderName::try_from(name.as_str()).is_err() || value.chars().any(|c| c.is_control() && c != '\t') {
                return Err(s3_error!(InvalidArgument, "{name:?} or its value cannot stand in a header"));
            }
        }
        attributes.tags = tags(form_urlencoded::parse(tagging.unwrap_or_default().as_bytes()).into_owned())?;
        attributes.check().map_err(|error| with_code(S3ErrorCode::MetadataTooLarge, &error))?;
        Ok(attributes)
    }
}

pub(crate) fn tags(pairs: impl Iterator<Item = (String, String)>) -> S3Result<BTreeMap<String, String>> {
    let fits = |text: &str, chars_max| text.chars().count() <= chars_max && !text.chars().any(char::is_control);
    let mut tags = BTreeMap::new();
    for (key, value) in pairs {
        if key.is_empty() || !fits(&key, TAG_KEY_CHARS_MAX) || !fits(&value, TAG_VALUE_CHARS_MAX) {
            return Err(s3_error!(
                InvalidTag,
                "a tag has a key of 1 to {TAG_KEY_CHARS_MAX} printable characters, and a value of up to \
                 {TAG_VALUE_CHARS_MAX}"
            ));
        }
        if tags.insert(key, value).is_some() || tags.len() > TAGS_MAX {
            return Err(s3_error!(InvalidTag, "an object has at most {TAGS_MAX} tags, each with a key of its own"));
        }
    }
    Ok(tags)
}

/// `Content-Encoding` without `aws-chunked`, which concerns only the way to the peer.
pub(crate) fn encoding(header: &str) -> String {
    header.split(',').filter(|coding| coding.trim() != "aws-chunked").collect::<Vec<_>>().join(",").trim().into()
}

pub(crate) fn http_date(time: &Timestamp) -> String {
    let mut text = Vec::new();
    time.format(TimestampFormat::HttpDate, &mut text)
        .map_or_else(|_| String::new(), |()| String::from_utf8_lossy(&text).into())
}

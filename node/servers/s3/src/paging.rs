//! What all listings share: the size of a page, and the encoding of keys.

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use s3s::dto::{CommonPrefix, EncodingType};
use s3s::{S3Result, s3_error};
use shoal_types::ListQuery;

use crate::names::xml_text;

/// What `encoding-type=url` escapes.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// The entries of a page. It may be 0.
pub(crate) fn page_size(wanted: Option<i32>) -> S3Result<u32> {
    let wanted = wanted.map_or(Ok(ListQuery::LIMIT_MAX), u32::try_from);
    Ok(wanted.map_err(|_| s3_error!(InvalidArgument, "the size of a page is 0 or more"))?.min(ListQuery::LIMIT_MAX))
}

/// To S3 an empty delimiter or marker is none.
pub(crate) fn query(
    prefix: Option<String>,
    delimiter: Option<String>,
    after: Option<String>,
    size: Option<i32>,
) -> S3Result<ListQuery> {
    let [delimiter, after] = [delimiter, after].map(|text| text.filter(|text| !text.is_empty()));
    Ok(ListQuery { prefix: prefix.unwrap_or_default(), delimiter, after, limit: page_size(size)? })
}

/// How keys are written in an answer.
#[derive(Clone, Copy)]
pub(crate) enum Encoding {
    Xml,
    Url,
}

impl Encoding {
    pub(crate) fn parse(wanted: Option<&EncodingType>) -> S3Result<Self> {
        match wanted.map(EncodingType::as_str) {
            None => Ok(Self::Xml),
            Some(EncodingType::URL) => Ok(Self::Url),
            Some(other) => Err(s3_error!(InvalidArgument, "the only encoding-type is url, not {other:?}")),
        }
    }

    pub(crate) fn apply(self, text: &str) -> String {
        match self {
            Self::Xml => xml_text(text),
            Self::Url => utf8_percent_encode(text, ESCAPED).to_string(),
        }
    }

    pub(crate) fn apply_to(self, text: Option<&str>) -> Option<String> {
        text.map(|text| self.apply(text))
    }

    pub(crate) fn common_prefix(self, prefix: &str) -> CommonPrefix {
        CommonPrefix { prefix: Some(self.apply(prefix)) }
    }
}

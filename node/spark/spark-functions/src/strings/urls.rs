//! The parts of URLs, as `java.net.URI` finds them, and the encoding of forms.
//!
//! The crate `url` will not do: it follows browsers, which repair and normalize what Java refuses or keeps.

use std::net::{Ipv4Addr, Ipv6Addr};

use arrow::array::ArrayRef;
use datafusion::common::Result;
use datafusion::logical_expr::lit;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};

use super::calls::{TEXT, apply};
use super::letters::rewrite;
use crate::function::FunctionFamily;
use crate::{Kernel, KernelArguments, SparkFunction, error};

pub(super) const FAMILY: FunctionFamily = FunctionFamily {
    functions: &[
        SparkFunction::scalar(&["url_encode"], |call| apply(call, &ENCODE, [TEXT], TEXT)),
        SparkFunction::scalar(&["url_decode", "try_url_decode"], |call| {
            let [text] = call.arguments_as([TEXT])?;
            Ok(DECODE.call(vec![lit(call.name.starts_with("try_")), text], &TEXT))
        }),
        SparkFunction::scalar(&["parse_url", "try_parse_url"], |call| {
            call.expect(2..=3)?;
            let texts = (0..call.arguments.len()).map(|index| call.argument(index, &TEXT));
            let is_try = Ok(lit(call.is_lenient()));
            Ok(PARSE.call([is_try].into_iter().chain(texts).collect::<Result<_>>()?, &TEXT))
        }),
    ],
    kernels: &[ENCODE, DECODE, PARSE],
};

const ENCODE: Kernel = Kernel {
    name: "spark_url_encode",
    run: |arguments| {
        const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'-').remove(b'*').remove(b'_');
        rewrite(arguments, |text, out| {
            out.extend(utf8_percent_encode(text, ESCAPED).map(|part| if part == "%20" { "+" } else { part }));
        })
    },
};
const DECODE: Kernel = Kernel {
    name: "spark_url_decode",
    run: |arguments| {
        by_url(arguments, "CANNOT_DECODE_URL", "try_url_decode", |_, text, out| {
            out.push_str(&percent_decode_str(&text.replace('+', " ")).decode_utf8_lossy());
            has_whole_escapes(text).then_some(true)
        })
    },
};
const PARSE: Kernel = Kernel {
    name: "spark_parse_url",
    run: |arguments| {
        let (parts, keys) = (arguments.text(2)?, (arguments.values.len() > 3).then(|| arguments.text(3)).transpose()?);
        by_url(arguments, "INVALID_URL", "try_parse_url", |row, text, out| {
            let part = Url::parse(text)?.part(parts.value(row), keys.as_ref().map(|keys| keys.value(row)));
            Some(part.map(|part| out.push_str(part)).is_some())
        })
    },
};

/// `write` gives `None` for a malformed URL. That fails, unless the first argument is true.
fn by_url(
    arguments: &KernelArguments<'_>,
    class: &str,
    lenient: &str,
    write: impl Fn(usize, &str, &mut String) -> Option<bool>,
) -> Result<ArrayRef> {
    let (is_try, texts) = (arguments.constant(0) == Some(&true.into()), arguments.text(1)?);
    arguments.text_by_row(|row, out| {
        let text = texts.value(row);
        let invalid = || error(class, format!("The URL is invalid: {text}. Use `{lenient}` to get NULL instead."));
        write(row, text, out).or(is_try.then_some(false)).ok_or_else(invalid)
    })
}

fn has_whole_escapes(text: &str) -> bool {
    text.split('%').skip(1).all(|rest| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2)
}

#[derive(Debug, Default)]
struct Url<'a> {
    scheme: Option<&'a str>,
    authority: Option<&'a str>,
    /// The path with the query. A URL such as `mailto:a@b` has none.
    file: Option<&'a str>,
    fragment: Option<&'a str>,
}

impl<'a> Url<'a> {
    fn parse(text: &'a str) -> Option<Self> {
        let is_legal =
            |letter: char| !letter.is_control() && !letter.is_whitespace() && !"\"<>\\^`{|}".contains(letter);
        if !text.chars().all(is_legal) || !has_whole_escapes(text) || text.matches('#').count() > 1 {
            return None;
        }
        let (mut rest, fragment) = text.split_once('#').map_or((text, None), |(rest, last)| (rest, Some(last)));
        let mut url = Self { fragment, ..Self::default() };
        if let Some((scheme, after)) = rest.split_once(':').filter(|(scheme, _)| !scheme.contains(['/', '?'])) {
            let is_scheme = scheme.starts_with(|letter: char| letter.is_ascii_alphabetic())
                && scheme.chars().all(|letter| letter.is_ascii_alphanumeric() || "+-.".contains(letter));
            (url.scheme, rest) = (Some(scheme), Some(after).filter(|after| is_scheme && !after.is_empty())?);
            if !rest.starts_with('/') {
                return Some(url);
            }
        }
        if let Some(after) = rest.strip_prefix("//") {
            let (authority, file) = after.split_at(after.find(['/', '?']).unwrap_or(after.len()));
            (url.authority, rest) = (Some(authority).filter(|authority| !authority.is_empty()), file);
            if (after.is_empty() && fragment.is_none()) || (authority.contains(['[', ']']) && url.server().is_none()) {
                return None;
            }
        }
        url.file = Some(rest);
        (!url.part("PATH", None)?.contains(['[', ']'])).then_some(url)
    }

    /// Returns the user and the host, if the authority names a server by the rules of RFC 2396.
    fn server(&self) -> Option<(Option<&'a str>, &'a str)> {
        let authority = self.authority?;
        let (user, address) = authority.split_once('@').map_or((None, authority), |(user, rest)| (Some(user), rest));
        let port = address.rsplit_once(':').filter(|(_, port)| port.bytes().all(|byte| byte.is_ascii_digit()));
        let host = port.map_or(address, |(host, _)| host);
        let labels = || host.strip_suffix('.').unwrap_or(host).split('.');
        let is_label = |label: &str| {
            let is_legal = label.chars().all(|letter| letter.is_ascii_alphanumeric() || letter == '-');
            is_legal && !label.is_empty() && label.trim_matches('-') == label
        };
        let is_number = labels().skip(1).last().is_some_and(|last| last.starts_with(|c: char| c.is_ascii_digit()));
        let is_host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(inside) => inside.parse::<Ipv6Addr>().is_ok(),
            None => host.parse::<Ipv4Addr>().is_ok() || (labels().all(is_label) && !is_number),
        };
        is_host.then_some((user, host))
    }

    fn part(&self, name: &str, key: Option<&str>) -> Option<&'a str> {
        let query = || Some(self.file?.split_once('?')?.1);
        match (name, key) {
            ("QUERY", Some(key)) => query()?.split('&').find_map(|pair| pair.strip_prefix(key)?.strip_prefix('=')),
            (_, Some(_)) => None,
            ("QUERY", _) => query(),
            ("PROTOCOL", _) => self.scheme,
            ("AUTHORITY", _) => self.authority,
            ("USERINFO", _) => self.server()?.0,
            ("HOST", _) => Some(self.server()?.1),
            ("FILE", _) => self.file,
            ("PATH", _) => self.file?.split('?').next(),
            ("REF", _) => self.fragment,
            _ => None,
        }
    }
}

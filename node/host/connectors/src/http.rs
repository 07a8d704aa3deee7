//! A sink that posts rows to a URL, as a JSON array or as JSON lines.

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, ready};
use shoal_ports::{Direction, RowWriter};
use shoal_remote::Dialer;
use shoal_types::{Result, is_web_url, shown_url};

use crate::configured::ConfiguredConnector;
use crate::options::{Options, wrong_value};
use crate::rows::{self, Row};

/// The longest body, unless one row is longer. Many servers take 1 MiB.
const BODY_BYTES_MAX: usize = 1 << 20;

#[derive(Clone, Copy)]
enum Body {
    Array,
    Lines,
    /// One request for each row.
    Object,
}

struct Hook {
    id: String,
    url: String,
    body: Body,
}

pub(crate) fn configure(options: &Options<'_>, _: Direction) -> Result<Box<dyn ConfiguredConnector>> {
    options.allow_only(&["url", "body"])?;
    let url = options.require("url", "https://example.org/hook")?;
    if !is_web_url(url) {
        return Err(wrong_value("url", &shown_url(url), "an https:// or http:// URL"));
    }
    let body = options.choose("body", &[("array", Body::Array), ("lines", Body::Lines), ("object", Body::Object)])?;
    Ok(Box::new(Hook { id: options.id(), url: url.to_owned(), body }))
}

impl ConfiguredConnector for Hook {
    fn urls(&self) -> &[String] {
        std::slice::from_ref(&self.url)
    }

    fn write(self: Box<Self>, dialer: Dialer) -> BoxFuture<'static, Result<Box<dyn RowWriter>>> {
        ready(Ok(Box::new(HookWriter { hook: *self, dialer }) as Box<dyn RowWriter>)).boxed()
    }
}

struct HookWriter {
    hook: Hook,
    dialer: Dialer,
}

impl HookWriter {
    async fn post_all(&self, stream: Bytes) -> Result<()> {
        let rows = rows::decode(&stream, None)?;
        let bytes_max = if matches!(self.hook.body, Body::Object) { 0 } else { BODY_BYTES_MAX };
        // No request spans appends, so one key has the same body on every attempt.
        let appends = rows.chunk_by(|one, next| one.append == next.append);
        let requests: Vec<&[Row]> = appends.flat_map(|append| rows::cut(append, bytes_max)).collect();
        for rows in requests {
            let objects: Vec<&[u8]> = rows.iter().map(|row| row.json.as_ref()).collect();
            let (content_type, body) = match self.hook.body {
                Body::Array => ("application/json", [&b"["[..], &objects.join(&b','), b"]"].concat()),
                Body::Lines => ("application/x-ndjson", [&objects.join(&b'\n')[..], b"\n"].concat()),
                Body::Object => ("application/json", objects.concat()),
            };
            self.dialer.post(&self.hook.url, &rows[0].id(&self.hook.id), content_type, body.into()).await?;
        }
        Ok(())
    }
}

impl RowWriter for HookWriter {
    fn deliver(&mut self, rows: Bytes) -> BoxFuture<'_, Result<()>> {
        self.post_all(rows).boxed()
    }
}

//! A sink that posts rows to a URL, as a JSON array or as JSON lines.

use std::collections::VecDeque;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt, ready};
use shoal_ports::{Direction, RowWriter};
use shoal_remote::{Dialer, Post, PostFailure};
use shoal_types::{Error, Result, is_web_url, shown_url};

use crate::configured::ConfiguredConnector;
use crate::options::{Options, wrong_value};
use crate::rows::{self, Row, RowLayout};

/// The longest body, unless one row is longer. Many servers take 1 MiB.
const BODY_BYTES_MAX: usize = 1 << 20;

/// The longest pause that a server can ask for.
const PAUSE_MAX: Duration = Duration::from_secs(600);

/// A longer pause is shown as the sink's error.
const QUIET_PAUSE_MAX: Duration = Duration::from_secs(5);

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
    timeout: Duration,
}

pub(crate) fn configure(options: &Options<'_>, _: Direction) -> Result<Box<dyn ConfiguredConnector>> {
    options.allow_only(&["url", "body", "timeout"])?;
    let url = options.require("url", "https://example.org/hook")?;
    if !is_web_url(url) {
        return Err(wrong_value("url", &shown_url(url), "an https:// or http:// URL"));
    }
    let body = options.choose("body", &[("array", Body::Array), ("lines", Body::Lines), ("object", Body::Object)])?;
    Ok(Box::new(Hook { id: options.id(), url: url.to_owned(), body, timeout: timeout(options)? }))
}

fn timeout(options: &Options<'_>) -> Result<Duration> {
    let text = options.get("timeout").unwrap_or("1 minute").trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit()).unwrap_or(text.len()));
    let unit_seconds = match unit.trim() {
        "s" | "second" | "seconds" => 1,
        "min" | "minute" | "minutes" => 60,
        _ => 0,
    };
    match number.parse::<u64>().unwrap_or(0).saturating_mul(unit_seconds) {
        seconds @ 1..=1800 => Ok(Duration::from_secs(seconds)),
        _ => Err(wrong_value("timeout", &text, "a time from '1 second' to '30 minutes'")),
    }
}

impl ConfiguredConnector for Hook {
    fn urls(&self) -> &[String] {
        std::slice::from_ref(&self.url)
    }

    fn write(self: Box<Self>, dialer: Dialer) -> BoxFuture<'static, Result<Box<dyn RowWriter>>> {
        let (rows, requests, pause) = Default::default();
        ready(Ok(Box::new(HookWriter { hook: *self, dialer, rows, requests, pause }) as Box<dyn RowWriter>)).boxed()
    }
}

struct HookWriter {
    hook: Hook,
    dialer: Dialer,
    /// Those that are not taken. Empty between deliveries, unless the last has failed.
    rows: VecDeque<Row>,
    /// How they are cut.
    requests: VecDeque<Request>,
    /// Until when the server wants no request, and what it has said.
    pause: Option<(Instant, Error)>,
}

#[derive(Clone, Copy)]
struct Request {
    rows: usize,
    /// Whether it is a part of one that was too large.
    is_part: bool,
}

impl HookWriter {
    async fn post_all(&mut self, stream: Bytes) -> Result<()> {
        if self.rows.is_empty() {
            let rows = RowLayout::default().decode(&stream)?;
            let bytes_max = if matches!(self.hook.body, Body::Object) { 0 } else { BODY_BYTES_MAX };
            // No request spans appends, so one key has the same body on every attempt.
            let appends = rows.chunk_by(|one, next| one.append == next.append);
            let runs = appends.flat_map(|append| rows::cut(append, bytes_max));
            self.requests = runs.map(|run| Request { rows: run.len(), is_part: false }).collect();
            self.rows = rows.into();
        }
        if let Some((until, error)) = &self.pause {
            if *until > Instant::now() + QUIET_PAUSE_MAX {
                return Err(error.clone());
            }
            tokio::time::sleep_until((*until).into()).await;
            self.pause = None;
        }
        while let Some(&request) = self.requests.front() {
            let outcome = self.post(request).await;
            self.requests.pop_front();
            match outcome {
                Ok(()) => drop(self.rows.drain(..request.rows)),
                Err(failure) if failure.is_too_large && request.rows > 1 => {
                    for rows in [request.rows / 2, request.rows.div_ceil(2)] {
                        self.requests.push_front(Request { rows, is_part: true });
                    }
                }
                Err(PostFailure { error, pause, .. }) => {
                    self.requests.push_front(request);
                    self.pause = Some((Instant::now() + pause.min(PAUSE_MAX), error.clone()));
                    return Err(error);
                }
            }
        }
        Ok(())
    }

    async fn post(&self, request: Request) -> Result<(), PostFailure> {
        let objects: Vec<&[u8]> = self.rows.range(..request.rows).map(|row| row.json.as_ref()).collect();
        let (content_type, body) = match self.hook.body {
            Body::Array => ("application/json", [&b"["[..], &objects.join(&b','), b"]"].concat()),
            Body::Lines => ("application/x-ndjson", [&objects.join(&b'\n')[..], b"\n"].concat()),
            Body::Object => ("application/json", objects.concat()),
        };
        let id = self.rows[0].id(&self.hook.id);
        let key = if request.is_part { format!("{id}-{}", request.rows) } else { id };
        let Hook { url, timeout, .. } = &self.hook;
        let append = self.rows[0].append;
        self.dialer.post(Post { url, key: &key, append, content_type, body: body.into(), time_max: *timeout }).await
    }
}

impl RowWriter for HookWriter {
    fn deliver(&mut self, rows: Bytes) -> BoxFuture<'_, Result<()>> {
        self.post_all(rows).boxed()
    }

    fn unconfirmed_rows(&self) -> Option<usize> {
        Some(self.rows.len())
    }
}

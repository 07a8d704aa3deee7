//! An HTTP server whose answers a test writes, so that they can be wrong in any way.

use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::ops::Range;
use std::sync::Arc;

use parking_lot::Mutex;

#[derive(Debug, Clone)]
pub(super) struct Request {
    /// How many came before it.
    pub(super) number: usize,
    /// `GET /path?query`.
    pub(super) line: String,
    headers: Vec<(String, String)>,
    pub(super) body: Vec<u8>,
}

impl Request {
    pub(super) fn header(&self, name: &str) -> &str {
        self.headers.iter().find(|(key, _)| key.eq_ignore_ascii_case(name)).map_or("", |(_, value)| value)
    }

    fn range(&self) -> Option<Range<usize>> {
        let (first, last) = self.header("range").strip_prefix("bytes=")?.split_once('-')?;
        Some(first.parse().ok()?..last.parse::<usize>().ok()? + 1)
    }

    /// The right answer of a server that sends ranges.
    pub(super) fn serve(&self, content: &[u8], etag: &str) -> Vec<u8> {
        let headers = format!("etag: \"{etag}\"\r\nlast-modified: Wed, 21 Oct 2015 07:28:00 GMT\r\n");
        match self.range() {
            None => answer(200, &headers, content),
            Some(range) if range.start >= content.len() => answer(416, "", b""),
            Some(Range { start, end }) => {
                let (end, length) = (end.min(content.len()), content.len());
                answer(
                    206,
                    &format!("{headers}content-range: bytes {start}-{}/{length}\r\n", end - 1),
                    &content[start..end],
                )
            }
        }
    }
}

/// Each of `headers` ends in CRLF.
pub(super) fn answer(status: u16, headers: &str, body: &[u8]) -> Vec<u8> {
    let head = format!("HTTP/1.1 {status} X\r\nconnection: close\r\ncontent-length: {}\r\n{headers}\r\n", body.len());
    [head.as_bytes(), body].concat()
}

/// An answer that lacks its last bytes.
pub(super) fn cut(mut answer: Vec<u8>, bytes: usize) -> Vec<u8> {
    answer.truncate(answer.len() - bytes);
    answer
}

pub(super) struct Server {
    pub(super) url: String,
    requests: Arc<Mutex<Vec<Request>>>,
}

impl Server {
    pub(super) fn start(script: impl Fn(&Request) -> Vec<u8> + Send + 'static) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let server = Self { url: format!("http://{}", listener.local_addr().unwrap()), requests: Arc::default() };
        let requests = server.requests.clone();
        std::thread::spawn(move || {
            for mut connection in listener.incoming().flatten() {
                let number = requests.lock().len();
                if let Some(request) = read_request(&connection, number) {
                    requests.lock().push(request.clone());
                    let _ = connection.write_all(&script(&request));
                }
            }
        });
        server
    }

    pub(super) fn requests(&self) -> Vec<Request> {
        self.requests.lock().clone()
    }
}

fn read_request(connection: &TcpStream, number: usize) -> Option<Request> {
    let mut reader = BufReader::new(connection);
    let mut lines = reader.by_ref().lines().map_while(Result::ok).take_while(|line| !line.is_empty());
    let line = lines.next()?.strip_suffix(" HTTP/1.1")?.to_owned();
    let headers =
        lines.filter_map(|line| line.split_once(": ").map(|(key, value)| (key.into(), value.into()))).collect();
    let mut request = Request { number, line, headers, body: Vec::new() };
    request.body = vec![0; request.header("content-length").parse().unwrap_or(0)];
    reader.read_exact(&mut request.body).ok()?;
    Some(request)
}

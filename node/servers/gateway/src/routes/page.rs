//! The live page: a few plain files, which ask the routes under `/v1`.

use std::hash::{DefaultHasher, Hash, Hasher};

use axum::extract::Path;
use axum::http::header::{CACHE_CONTROL, CONTENT_SECURITY_POLICY, CONTENT_TYPE, ETAG, IF_NONE_MATCH, REFERRER_POLICY};
use axum::http::header::{X_CONTENT_TYPE_OPTIONS, X_FRAME_OPTIONS};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use shoal_types::Error;

use crate::query::{NoParameters, QueryString};
use crate::reply::ErrorReply;

/// Everything comes from this peer. Beside that the page may only look whether
/// another peer of this machine answers, to go on there when this one is gone.
const POLICY: &str = "default-src 'self'; connect-src 'self' http://127.0.0.1:* http://localhost:*; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

const HTML: &str = "text/html; charset=utf-8";
const CSS: &str = "text/css; charset=utf-8";
const SCRIPT: &str = "text/javascript; charset=utf-8";
const SVG: &str = "image/svg+xml";

struct PageFile {
    name: &'static str,
    kind: &'static str,
    content: &'static str,
}

macro_rules! files {
    ($($name:literal $kind:ident),* $(,)?) => {
        &[$(PageFile { name: $name, kind: $kind, content: include_str!(concat!("../../page/", $name)) }),*]
    };
}

const FILES: &[PageFile] = files![
    "index.html" HTML,
    "style.css" CSS,
    "icon.svg" SVG,
    "main.js" SCRIPT,
    "peer.js" SCRIPT,
    "key.js" SCRIPT,
    "words.js" SCRIPT,
    "mesh.js" SCRIPT,
    "usage.js" SCRIPT,
    "jobs.js" SCRIPT,
    "plan.js" SCRIPT,
    "tasks.js" SCRIPT,
    "objects.js" SCRIPT,
    "tables.js" SCRIPT,
    "streams.js" SCRIPT,
    "actors.js" SCRIPT,
    "query.js" SCRIPT,
    "chart.js" SCRIPT,
];

/// `GET /`.
pub(crate) async fn index(_: QueryString<NoParameters>, headers: HeaderMap) -> Result<Response, ErrorReply> {
    file("index.html", &headers)
}

/// `GET /page/NAME`.
pub(crate) async fn asset(
    _: QueryString<NoParameters>,
    Path(name): Path<String>,
    headers: HeaderMap,
) -> Result<Response, ErrorReply> {
    file(&name, &headers)
}

fn file(name: &str, headers: &HeaderMap) -> Result<Response, ErrorReply> {
    let Some(file) = FILES.iter().find(|file| file.name == name) else {
        return Err(Error::not_found("the page has no such file", "it begins at /").into());
    };
    let mut hasher = DefaultHasher::new();
    file.content.hash(&mut hasher);
    let etag = format!("\"{:016x}\"", hasher.finish());
    // Kept, and asked for again each time: a new release has a new page at once.
    let about = [
        (ETAG, etag.as_str()),
        (CACHE_CONTROL, "no-cache"),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (X_FRAME_OPTIONS, "DENY"),
        (REFERRER_POLICY, "no-referrer"),
    ];
    let is_known = headers.get(IF_NONE_MATCH).is_some_and(|known| known.as_bytes() == etag.as_bytes());
    Ok(match is_known {
        true => (StatusCode::NOT_MODIFIED, about).into_response(),
        false => (about, [(CONTENT_TYPE, file.kind)], file.content).into_response(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_page_refers_to_its_own_files_alone_and_to_each_that_is_there() {
        let all: String = FILES.iter().map(|file| file.content).collect();
        // The name of SVG's elements is no address that anybody fetches.
        let outside = all.replace("http://www.w3.org/2000/svg", "");
        assert!(!outside.contains("https://") && !outside.contains("src=\"//") && !outside.contains("@import"));
        assert!(!all.contains("innerHTML") && !all.contains("insertAdjacentHTML") && !all.contains("document.write"));
        for file in FILES.iter().filter(|file| file.name != "index.html") {
            let (from_html, from_script) = (format!("\"/page/{}\"", file.name), format!("\"./{}\"", file.name));
            assert!(all.contains(&from_html) || all.contains(&from_script), "nothing refers to {}", file.name);
        }
        for script in FILES.iter().filter(|file| file.kind == SCRIPT) {
            for import in script.content.split("from \"./").skip(1).filter_map(|rest| rest.split_once('"')) {
                assert!(FILES.iter().any(|file| file.name == import.0), "{} imports {}", script.name, import.0);
            }
        }
    }

    #[test]
    fn a_file_that_a_browser_knows_is_not_sent_again() {
        let first = file("index.html", &HeaderMap::new()).unwrap();
        assert_eq!(first.status(), StatusCode::OK);
        assert!(first.headers()[CONTENT_SECURITY_POLICY].to_str().unwrap().starts_with("default-src 'self'"));
        let known = HeaderMap::from_iter([(IF_NONE_MATCH, first.headers()[ETAG].clone())]);
        assert_eq!(file("index.html", &known).unwrap().status(), StatusCode::NOT_MODIFIED);
        assert!(file("../page.rs", &known).is_err());
    }
}

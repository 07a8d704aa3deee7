//! What a signature must cover.

use http::{HeaderMap, HeaderValue, Method};
use shoal_s3::internals::find_unsigned;

const V4: &str = "/b/k?X-Amz-Signature=s&X-Amz-SignedHeaders=expires%3Bhost%3Bx-amz-meta-a";
const V2: &str = "/b/k?AWSAccessKeyId=i&Expires=1&Signature=s";

fn is_covered(method: &Method, uri: &str, headers: &[(&'static str, &'static str)]) -> bool {
    let mut map = HeaderMap::new();
    for (name, value) in headers {
        map.insert(*name, HeaderValue::from_static(value));
    }
    find_unsigned(method, &uri.parse().unwrap(), &mut map).is_none()
}

#[test]
fn a_link_allows_only_the_headers_that_it_signs() {
    assert!(is_covered(&Method::PUT, V4, &[("x-amz-meta-a", "1"), ("expires", "0"), ("content-type", "text/csv")]));
    assert!(!is_covered(&Method::PUT, V4, &[("x-amz-copy-source", "b/other")]));
    for link in [V2, V4] {
        assert!(!is_covered(&Method::PUT, link, &[("content-disposition", "inline")]));
        assert!(!is_covered(&Method::PUT, link, &[("cache-control", "max-age=9")]));
        assert!(is_covered(&Method::PUT, link, &[("cache-control", "no-cache")]));
        assert!(is_covered(&Method::GET, link, &[("cache-control", "max-age=9")]));
    }
}

#[test]
fn a_v2_link_allows_only_the_parameters_that_it_signs() {
    let put = |more: &str, headers| is_covered(&Method::PUT, &format!("{V2}&{more}"), headers);
    assert!(put("uploadId=1&partNumber=2", &[]) && put("x-amz-meta-a=1", &[("x-amz-meta-a", "1")]));
    for more in ["x-amz-meta-a=2", "X-Amz-Tagging=a", "tagging&tagging", "retention"] {
        assert!(!put(more, &[("x-amz-meta-a", "1")]), "{more}");
    }
}

#[test]
fn a_form_has_nothing_beside_its_fields() {
    let form = ("content-type", "Multipart/Form-Data; boundary=cut");
    assert!(is_covered(&Method::POST, "/b", &[form]));
    assert!(!is_covered(&Method::POST, "/b?x-amz-meta-a=1", &[form]));
    assert!(!is_covered(&Method::POST, "/b", &[form, ("x-amz-checksum-crc32", "AAAAAA==")]));
}

//! These tests call the guard's functions alone. They resolve no name and open no connection.

use std::net::SocketAddr;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::complaint;
use crate::Allowed;
use crate::guard::{Guard, check_addresses, permitted_addresses};
use crate::location::Location;

fn guard(prefixes: &[&str]) -> Guard {
    Guard::new(&Allowed::parse(&prefixes.iter().map(|text| text.to_string()).collect::<Vec<_>>()).unwrap()).unwrap()
}

#[test]
fn no_spelling_of_a_link_local_or_metadata_address_is_allowed() {
    let hosts = "169.254.169.254 169.254.170.2 169.254.169.254. 2852039166 0xa9fea9fe 0251.0376.0251.0376 169.254.43518 \
        %31%36%39.254.169.254 １６９.２５４.１６９.２５４ [::ffff:169.254.169.254] [::ffff:a9fe:a9fe] [::169.254.169.254] \
        [64:ff9b::a9fe:a9fe] [2002:a9fe:a9fe::1] [fe80::1] [febf::1] [fd00:ec2::254] [fd20:ce::254] 100.100.100.200 \
        168.63.129.16 192.0.0.192 metadata.google.internal METADATA.google.internal. metadata";
    for host in hosts.split_whitespace() {
        for url in [format!("http://{host}/a"), format!("HTTPS://{host}:8443/a")] {
            assert!(complaint(guard(&["*"]).locate(&url)).contains("link-local or metadata"), "{url}");
        }
        assert!(guard(&["*"]).locate(&format!("hdfs://{host}:8020/a")).is_err(), "{host}");
        assert!(guard(&["*"]).locate(&format!("kafka://{host}:9092")).is_err(), "{host}");
    }
    assert!(guard(&["http://169.254.169.254"]).locate("http://169.254.169.254/a").is_err());
    for host in
        ["127.0.0.1:9000", "[::1]", "[::1]:80", "10.0.0.5", "169.253.1.1", "[2001:db8::1]", "metadata.example.org"]
    {
        assert!(guard(&["*"]).locate(&format!("http://{host}/a")).is_ok(), "{host}");
    }
}

#[test]
fn a_forbidden_address_in_a_dns_answer_is_never_dialled() {
    let answer =
        |texts: &[&str]| texts.iter().map(|text| text.parse().unwrap()).collect::<Vec<SocketAddr>>().into_iter();
    let mixed = ["169.254.169.254:0", "10.0.0.5:0", "[fe80::1]:0", "[::ffff:169.254.0.1]:0"];
    assert_eq!(permitted_addresses("a.test", answer(&mixed)).unwrap(), answer(&["10.0.0.5:0"]).collect::<Vec<_>>());
    assert!(complaint(permitted_addresses("a.test", answer(&mixed[..1]))).contains("'a.test' is a link-local"));
    assert!(check_addresses("a.test", answer(&mixed)).is_err());
    assert!(check_addresses("a.test", answer(&mixed[1..2])).is_ok());
}

#[test]
fn a_broker_is_allowed_by_its_kind_host_and_port() {
    let guard = guard(&["kafka://K1.test", "mqtt://"]);
    for url in ["kafka://k1.test:9092", "mqtt://m.test:8883", "mqtt://[::1]"] {
        assert!(guard.locate(url).is_ok(), "{url}");
    }
    for url in ["kafka://k1.test:9093", "kafka://k1.test.evil.test", "nats://k1.test:9092", "http://k1.test:9092"] {
        assert!(complaint(guard.locate(url)).contains("not allowed"), "{url}");
    }
    for url in ["mqtt://me:hush@m.test", "mqtt://m.test/topic", "mqtt://m.test:port", "mqtt://"] {
        assert!(guard.locate(url).is_err(), "{url}");
    }
}

#[test]
fn a_prefix_ends_at_a_host_or_a_segment() {
    for (prefix, inside, outside) in [
        ("s3://lake", "s3://lake s3a://lake/a S3://lake/a/b", "s3://lake2/a gs://lake/a s3://lake/../other/a"),
        ("s3://lake/sales/*", "s3://lake/sales s3://lake/sales/a", "s3://lake/sales2/a s3://lake/a s3://lake"),
        ("s3://", "s3://a/b s3n://c", "gs://a/b https://a.test/b"),
        ("https://", "https://a.test/b", "http://a.test/b s3://a/b"),
        (
            "https://a.test",
            "https://A.test:443/b?c",
            "https://a.test.b.test/ https://a.test:8443/ https://a.test@b.test/",
        ),
        (
            "https://a.test/d/",
            "https://a.test/d/e",
            "https://a.test/de https://a.test/d/%2e%2e/e https://a.test/d/..%2Fe",
        ),
        ("hdfs://n:8020/d", "hdfs://N:8020/d/e", "hdfs://n:80200/d/e hdfs://n:8020/de hdfs:///d/e"),
        ("az://box", "az://box/a", "az://box2/a abfss://box@other.dfs.core.windows.net/a"),
        (
            "az://me.blob.core.windows.net",
            "abfss://box@me.dfs.core.windows.net/a az://me.blob.core.windows.net/box/a",
            "az://box/a abfss://box@me.dfs.core.windows.net.b.test/a",
        ),
    ] {
        for url in inside.split(' ') {
            assert!(guard(&[prefix]).locate(url).is_ok(), "{prefix} {url}");
        }
        for url in outside.split(' ') {
            assert!(guard(&[prefix]).locate(url).is_err(), "{prefix} {url}");
        }
    }
    assert!(complaint(guard(&[""]).locate("s3://lake/a")).contains("shoal up --allow-remote s3://lake/"));
    for bad in ["lake", "ftp://a", "s3://lake/a*", "https://a.test/?b"] {
        assert!(Allowed::parse(&[bad.into()]).is_err(), "{bad}");
    }
}

#[test]
fn a_url_with_a_secret_is_refused_and_not_quoted() {
    for url in [
        "https://me:hush@a.test/b",
        "https://hush@a.test/b",
        "https://me:hush/hush@a.test/b",
        "s3://key:hush@lake/b",
        "s3://key:hush/hush@lake/b",
        "s3://lake/b?s3_secret_access_key=hush",
        "az://box/b?sv=1&sig=hush",
        "abfss://box:hush@me.dfs.core.windows.net/b",
        "hdfs://me:hush@n:8020/b",
    ] {
        let said = complaint(Location::parse(url));
        assert!(!said.contains("hush"), "{said}");
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn any_text_is_refused_or_spelled_again_by_its_parts(
        url in "(s3|az|abfss|hdfs|https)://(b|b@a|a\\.blob\\.core\\.windows\\.net|[a.@:\\[\\]]{0,4})/[ab/.%+=# é?@:]{0,8}"
    ) {
        if let Ok(location) = Location::parse(&url) && !url.starts_with("https") {
            let again = format!("{}{}", location.base, location.key);
            prop_assert_eq!(again.trim_end_matches('/'), url.trim_end_matches('/'));
        }
    }
}

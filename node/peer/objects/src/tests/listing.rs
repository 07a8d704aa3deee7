//! Listings with a delimiter.

use std::collections::BTreeSet;
use std::sync::Arc;

use shoal_mocks::Store;
use shoal_ports::Ports;
use shoal_types::{Attributes, ListQuery};

use super::stored_objects::{name, put};
use super::{Services, alone, alone_with};
use crate::metadata::conditional_write::PutCondition;

/// All entries, page by page.
async fn list(services: &Services, mut query: ListQuery) -> Vec<String> {
    let mut all = Vec::new();
    loop {
        let page = services.metadata.list_keys("b/", &query).await.unwrap();
        assert!(!page.entries.is_empty() || all.is_empty(), "a page follows only if it has an entry");
        all.extend(page.entries.iter().map(|entry| entry.key().to_owned()));
        if !page.is_truncated {
            return all;
        }
        assert_eq!(page.entries.len(), query.limit as usize);
        query.after = all.last().cloned();
    }
}

#[tokio::test]
async fn a_listing_is_that_of_the_sorted_keys_whatever_the_delimiter_and_the_pages() {
    let services = alone().await;
    let mut seed = blake3::Hasher::new().finalize_xof();
    let mut draw = |below: usize| {
        let mut byte = [0];
        seed.fill(&mut byte);
        usize::from(byte[0]) % below
    };
    let pieces = ["a", "b", "/", "a/", " ", "-", "é", "\u{10ffff}"];
    let mut text = |most: usize| (0..draw(most + 1)).map(|_| pieces[draw(pieces.len())]).collect::<String>();
    let mut keys = BTreeSet::new();
    for round in 0..400 {
        let key = text(5);
        if shoal_types::ObjectName::of_key(&"b".parse().unwrap(), &key).is_err() {
            continue;
        }
        put(&services, &key, b"", Attributes::default()).await;
        // All of one folder is removed again, and some of the others.
        if round % 5 == 0 || key.starts_with("b/") {
            services.metadata.remove(&name(&key), &PutCondition::Always.into(), false).await.unwrap();
            keys.remove(&key);
        } else {
            keys.insert(key);
        }
    }
    for round in 0..150 {
        let delimiter = [None, Some("/"), Some("/"), Some("a/"), Some(" ")][round % 5];
        let (prefix, after) = (text(1), (round % 3 == 0).then(|| text(3)));
        let shorten = |key: &String| {
            let rest = key.strip_prefix(&prefix)?;
            let end = delimiter.and_then(|delimiter| Some(rest.find(delimiter)? + delimiter.len()));
            Some(format!("{prefix}{}", &rest[..end.unwrap_or(rest.len())]))
        };
        let expected: BTreeSet<String> =
            keys.iter().filter_map(shorten).filter(|it| Some(it) > after.as_ref()).collect();
        let query =
            ListQuery { prefix, delimiter: delimiter.map(Into::into), after, limit: [1, 3, 20, 1_000][round % 4] };
        assert_eq!(list(&services, query.clone()).await, Vec::from_iter(expected), "{query:?}");
    }
    let (markers, objects): (Vec<_>, Vec<_>) = keys.iter().map(|key| name(key)).partition(|it| it.is_folder_marker());
    let names =
        |(entries, _): (Vec<shoal_types::ObjectEntry>, bool)| Vec::from_iter(entries.into_iter().map(|it| it.name));
    assert!(!markers.is_empty());
    assert_eq!(names(services.metadata.list("b/", None, 1_000).await.unwrap()), objects);
    assert_eq!(names(services.metadata.list_markers("b/", None, 1_000).await.unwrap()), markers);
}

#[tokio::test]
async fn a_folder_costs_one_scan_however_many_names_it_has() {
    let store = Arc::new(Store::default());
    let services = alone_with(|ports| Ports { store: store.clone(), ..ports }).await;
    for number in 0..300 {
        put(&services, &format!("{}/{number}", number % 3), b"", Attributes::default()).await;
    }
    let before = store.scans();
    let query = ListQuery { delimiter: Some("/".into()), limit: 5, ..ListQuery::default() };
    assert_eq!(list(&services, query).await, ["0/", "1/", "2/"]);
    assert_eq!(store.scans() - before, 4);
}

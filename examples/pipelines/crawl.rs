//! A crawler: each task awaits many requests at once, and the program follows the links level by level.

use std::collections::BTreeMap;

use axum::extract::Path;
use shoal_mesh::{Dataset, Mesh, Pipeline, Sources};

use crate::{Result, sample};

pub(crate) const LINKS: Pipeline<Vec<String>, String> = Pipeline::new("crawl");

/// The distinct links of some pages, each of which has one relative link on a line.
pub(crate) fn links(from: &Sources, urls: Vec<String>) -> reqwest::Result<Dataset<String>> {
    let client = reqwest::Client::builder().no_proxy().build()?;
    let pages = from
        .values(urls)
        .try_map_async(16, async move |url| client.get(url).send().await?.error_for_status()?.text().await);
    Ok(pages.flat_map(|page| Vec::from_iter(page.lines().map(str::to_owned))).distinct())
}

/// Returns each page within `depth_max` links of the first, with its depth.
pub(crate) async fn run(mesh: &Mesh, depth_max: u32) -> Result<BTreeMap<String, u32>> {
    let site = serve_sample().await?;
    let mut depths = BTreeMap::from([("0".to_owned(), 0)]);
    for depth in 0..depth_max {
        let urls = depths.iter().filter(|(_, at)| **at == depth).map(|(page, _)| format!("{site}/{page}"));
        // Two tasks at a time, with 16 requests each, spare the server.
        for page in mesh.submit(LINKS, Vec::from_iter(urls)).concurrency(2).await?.await? {
            depths.entry(page).or_insert(depth + 1);
        }
    }
    Ok(depths)
}

/// Starts a local server for the sample's links, and returns its URL.
async fn serve_sample() -> Result<String> {
    let page = async |Path(page): Path<u64>| {
        String::from_iter(sample::links().filter(|link| link.0 == page).map(|link| format!("{}\n", link.1)))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await?;
    let url = format!("http://{}", listener.local_addr()?);
    tokio::spawn(axum::serve(listener, axum::Router::new().route("/{page}", axum::routing::get(page))).into_future());
    Ok(url)
}

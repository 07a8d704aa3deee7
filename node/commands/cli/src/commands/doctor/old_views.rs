//! Finds the materialized views that compute by the rules of an earlier release.

use shoal_gateway::Client;

use super::findings::{Finding, Grade};

pub(super) async fn check(client: &Client) -> Vec<Finding> {
    let streams = client.streams().await.unwrap_or_default();
    let views = streams.iter().map(|owned| &owned.stream).filter(|stream| stream.has_earlier_rules);
    views.map(|view| finding(&view.name, &view.statement)).collect()
}

fn finding(name: &str, statement: &str) -> Finding {
    let what = format!("'{name}' keeps the types and the arithmetic of the release that created it");
    let quoted: Vec<String> = name.split('/').map(|part| format!("\"{}\"", part.replace('"', "\"\""))).collect();
    let hint = format!(
        "if its sources still have all rows, drop what reads it, and rebuild it with: DROP MATERIALIZED VIEW {}; \
         {statement}",
        quoted.join(".")
    );
    Finding::new("view", Grade::Odd, what, hint)
}

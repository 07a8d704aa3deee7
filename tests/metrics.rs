//! What Prometheus reads of a peer, and what is built on it.

use std::collections::BTreeSet;
use std::process::Command;

use crate::http::ask;
use crate::mesh::{Mesh, feed, said};

const MONITORING: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../monitoring");

/// The names of metrics in a text, without what a histogram puts behind them.
fn metrics_in(text: &str) -> BTreeSet<String> {
    let words = text.split(|c: char| !(c.is_ascii_alphanumeric() || c == '_'));
    let names = words.filter(|word| ["shoal_", "process_"].iter().any(|prefix| word.starts_with(prefix)));
    let family = |name: &str| {
        let cut = ["_bucket", "_count", "_sum"].iter().find_map(|end| name.strip_suffix(end));
        cut.unwrap_or(name).to_owned()
    };
    names.map(family).collect()
}

/// The metrics of a peer that has done some work.
fn served_metrics() -> String {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    peer.ok(&["sql", "SELECT count(*) FROM range(10)"]);
    // What is small has no chunk, and nothing to scrub.
    peer.ok(&["put", &mesh.file("x", &[7; 100_000]), "b/x"]);
    peer.ok(&["scrub"]);
    let answer = ask(&peer.gateway, "GET", "/metrics", &[], b"");
    String::from_utf8(answer.body).unwrap()
}

#[test]
fn the_manual_the_dashboard_and_the_alerts_name_metrics_that_a_peer_has() {
    let served = served_metrics();
    let families = served.lines().filter_map(|line| line.strip_prefix("# TYPE ")?.split(' ').next());
    let families: BTreeSet<String> = families.map(str::to_owned).collect();
    assert!(served.contains("shoal_members{state=\"alive\"} 1\n"), "{served}");
    assert!(served.contains("shoal_job_seconds_count{state=\"done\"} 1\n"), "{served}");

    let read = |path: String| std::fs::read_to_string(path).unwrap();
    let manual = metrics_in(&read(format!("{MONITORING}/../docs/operate/metrics.md")));
    // Where the system tells nothing of processes, there are none of those.
    let expected = manual.iter().filter(|name| cfg!(target_os = "linux") || name.starts_with("shoal_"));
    assert_eq!(families, expected.cloned().collect());
    for file in ["grafana.json", "alerts.yml"] {
        let used = metrics_in(&read(format!("{MONITORING}/{file}")));
        assert!(!used.is_empty() && used.is_subset(&manual), "{file}: {:?}", used.difference(&manual));
    }
}

#[test]
#[ignore = "needs promtool"]
fn prometheus_accepts_the_metrics_and_the_alerts_fire() {
    let promtool = |args: &[&str], input: &str| {
        let mut command = Command::new("promtool");
        command.args(args).current_dir(MONITORING);
        said(args, feed(command, Some(input.as_bytes())));
    };
    promtool(&["check", "metrics"], &served_metrics());
    promtool(&["check", "rules", "alerts.yml"], "");
    promtool(&["test", "rules", "alerts.test.yml"], "");
}

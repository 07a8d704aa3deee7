//! Each example, on three processes of which one is killed, gives the answer of plain loops in one thread.

mod sample;

use std::collections::BTreeMap;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

const PIPELINES: &str = env!("CARGO_BIN_EXE_pipelines");
const ROUNDS: u32 = 3;

/// Runs an example, checks that a peer died with a task, and returns the printed lines.
fn run(example: &str, argument: impl ToString) -> Vec<String> {
    lines_of(Command::new(PIPELINES).args([example, &argument.to_string()]).env_remove("SHOAL_INVITE"))
}

fn lines_of(example: &mut Command) -> Vec<String> {
    let output = example.output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "{said}");
    assert_eq!(said.matches("killing a peer").count(), 1, "{said}");
    String::from_utf8(output.stdout).unwrap().lines().map(str::to_owned).collect()
}

/// A single loop adds floats in another order than partitions do, so the last bits may differ.
fn assert_close(lines: &[String], expected: &[(f64, f64)]) {
    assert_eq!(lines.len(), expected.len());
    let is_close = |text: &str, number: f64| (text.parse::<f64>().unwrap() - number).abs() < 1e-11;
    for (line, pair) in lines.iter().zip(expected) {
        let (a, b) = line.split_once(',').unwrap();
        assert!(is_close(a, pair.0) && is_close(b, pair.1), "{lines:?} is not {expected:?}");
    }
}

#[test]
fn grep_finds_the_lines_of_a_filter_in_their_order() {
    let expected: Vec<String> = sample::logs().filter(|line| line.contains("ERROR")).collect();
    assert!(!expected.is_empty());
    assert_eq!(run("grep", "ERROR"), expected);
}

#[test]
fn the_join_has_the_sums_of_lookups_in_a_map() {
    let cities: BTreeMap<u64, &str> = sample::users().collect();
    let mut totals = BTreeMap::<&str, u64>::new();
    for (user, cents) in sample::orders().filter(|(_, cents)| *cents >= 5_000) {
        if let Some(city) = cities.get(&user) {
            *totals.entry(city).or_default() += cents;
        }
    }
    let expected: Vec<String> = totals.iter().map(|(city, cents)| format!("{city},{cents}")).collect();
    assert_eq!(run("join", 5_000), expected);
}

#[test]
fn k_means_finds_the_centroids_of_a_plain_loop() {
    let mut centroids = [(0.0, 0.0), (1.0, 0.0), (0.0, 1.0)];
    for _ in 0..ROUNDS {
        let mut sums = [(0.0, 0.0, 0.0); 3];
        for (x, y) in sample::points() {
            let distances = centroids.map(|centroid| f64::hypot(x - centroid.0, y - centroid.1));
            let sum = &mut sums[(0..3).min_by(|a, b| distances[*a].total_cmp(&distances[*b])).unwrap()];
            *sum = (sum.0 + x, sum.1 + y, sum.2 + 1.0);
        }
        centroids = sums.map(|(x, y, count)| (x / count, y / count));
    }
    assert_close(&run("k-means", ROUNDS), &centroids);
}

#[test]
fn page_rank_finds_the_top_pages_of_a_plain_loop() {
    const PAGES: usize = sample::PAGES as usize;
    let mut degrees = [0.0; PAGES];
    sample::links().for_each(|(source, _)| degrees[source as usize] += 1.0);
    let mut ranks = [1.0; PAGES];
    for _ in 0..ROUNDS {
        let mut next = [0.15; PAGES];
        for (source, target) in sample::links() {
            next[target as usize] += 0.85 * ranks[source as usize] / degrees[source as usize];
        }
        ranks = next;
    }
    let mut pages: Vec<(f64, f64)> = (0..).map(f64::from).zip(ranks).collect();
    pages.sort_by(|a, b| b.1.total_cmp(&a.1));
    assert_close(&run("page-rank", ROUNDS), &pages[..10]);
}

#[test]
fn the_components_are_those_of_merging_sets() {
    let mut labels: BTreeMap<u64, u64> = sample::edges().flat_map(|(a, b)| [(a, a), (b, b)]).collect();
    for (a, b) in sample::edges() {
        let (least, other) = (labels[&a].min(labels[&b]), labels[&a].max(labels[&b]));
        labels.values_mut().filter(|label| **label == other).for_each(|label| *label = least);
    }
    let mut sizes = BTreeMap::<u64, u64>::new();
    labels.into_values().for_each(|label| *sizes.entry(label).or_default() += 1);
    assert_eq!(run("components", 1), Vec::from_iter(sizes.iter().map(|(label, size)| format!("{label},{size}"))));
}

#[test]
fn the_crawler_finds_the_pages_of_a_breadth_first_search() {
    let mut depths = BTreeMap::from([("0".to_owned(), 0)]);
    for (depth, (source, target)) in (0..ROUNDS).flat_map(|depth| sample::links().map(move |link| (depth, link))) {
        if depths.get(&source.to_string()) == Some(&depth) {
            depths.entry(target.to_string()).or_insert(depth + 1);
        }
    }
    assert!(depths.len() > 10);
    assert_eq!(run("crawl", ROUNDS), Vec::from_iter(depths.iter().map(|(page, depth)| format!("{page},{depth}"))));
}

/// A peer of `shoal up`, which is killed when this is dropped.
struct Engine(Child);

impl Drop for Engine {
    fn drop(&mut self) {
        drop(self.0.kill().and_then(|()| self.0.wait()));
    }
}

/// It runs the binary that `cargo test --workspace` has built.
#[test]
fn the_table_of_sessions_has_those_of_a_sorted_log() {
    let dir = tempfile::tempdir().unwrap();
    let shoal = |command: &str| {
        let mut shoal = Command::new(Path::new(PIPELINES).with_file_name("shoal"));
        shoal.args(command.split(' ')).arg("--dir").arg(dir.path()).env_remove("SHOAL_INVITE").stderr(Stdio::null());
        shoal
    };
    let mut up = shoal("up --new --no-mdns --listen=127.0.0.1:0 --gateway=127.0.0.1:0");
    let _engine = Engine(up.stdout(Stdio::null()).spawn().unwrap());
    let invite = (0..600).find_map(|_| {
        std::thread::sleep(Duration::from_millis(200));
        let invite = dir.path().join("peer.json").exists().then(|| shoal("invite").output().unwrap())?;
        invite.status.success().then(|| String::from_utf8(invite.stdout).unwrap())
    });

    let timed = || sample::clicks().filter_map(|(visitor, second, is_bot)| Some((visitor, second?, is_bot)));
    let mut clicks = Vec::from_iter(timed().filter(|click| !click.2));
    clicks.sort_unstable();
    let mut sessions = BTreeMap::<usize, usize>::new();
    for session in clicks.chunk_by(|a, b| a.0 == b.0 && b.1 - a.1 <= 1_800) {
        *sessions.entry(session.len()).or_default() += 1;
    }
    let mut expected = vec![
        format!("clicks of bots,{}", timed().count() - clicks.len()),
        format!("diverted to rejects/clicks/,{}", sample::clicks().count() - timed().count()),
    ];
    expected.extend(sessions.iter().map(|(clicks, count)| format!("{clicks},{count}")));
    let mut example = Command::new(PIPELINES);
    assert_eq!(lines_of(example.args(["sessions", "1800"]).env("SHOAL_INVITE", invite.unwrap().trim())), expected);
}

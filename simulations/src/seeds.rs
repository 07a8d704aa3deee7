//! How many of its seeds or rounds a test runs. The tests of the engine and of real processes include this file too.

/// Returns the first of a test's seeds, or all of them if `SHOAL_SEEDS` is `all`.
pub(crate) fn sample<T>(seeds: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    sample_of(1, seeds)
}

/// The same for a test that needs its first `count` seeds, as when each stands for another case.
pub(crate) fn sample_of<T>(count: usize, seeds: impl IntoIterator<Item = T>) -> impl Iterator<Item = T> {
    let count = match std::env::var("SHOAL_SEEDS").unwrap_or_default().as_str() {
        "" => count,
        "all" => usize::MAX,
        other => panic!("SHOAL_SEEDS is '{other}': set it to 'all', or leave it out"),
    };
    seeds.into_iter().take(count)
}

/// The same for seeds that are interchangeable: `SHOAL_SEED_CHOICE` chooses the first. CI derives that from the commit.
#[allow(
    dead_code,
    clippy::print_stderr,
    reason = "only the simulator has such seeds, and a failed test must show them"
)]
pub(crate) fn any(seeds: std::ops::Range<u64>) -> impl Iterator<Item = u64> {
    let choice = std::env::var("SHOAL_SEED_CHOICE").map_or(Ok(0), |text| text.parse::<u64>());
    let choice = choice.expect("SHOAL_SEED_CHOICE is not an integer");
    let first = seeds.start + choice % (seeds.end - seeds.start);
    eprintln!("SHOAL_SEED_CHOICE={choice} chooses seed {first}");
    sample((first..seeds.end).chain(seeds.start..first))
}

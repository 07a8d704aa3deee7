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

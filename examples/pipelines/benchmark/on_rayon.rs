//! The workloads on rayon. Threads borrow shared data, and nothing is serialized.

use std::fs::File;
use std::hash::Hash;
use std::io::{BufRead, BufReader};
use std::ops::AddAssign;
use std::path::Path;

use foldhash::HashMap;
use rayon::prelude::*;
use serde::de::DeserializeOwned;

use crate::measurement::Answer;
use crate::workloads::*;

pub(crate) fn run(workload: Workload, data: &Path) -> Answer {
    match workload {
        Workload::WordCount => word_count(data),
        Workload::Join => join(data),
        Workload::KMeans => k_means(),
        Workload::PageRank => page_rank(),
        Workload::Components => components(),
        Workload::DensePageRank => dense_page_rank(),
    }
}

fn word_count(data: &Path) -> Answer {
    let counts = sum_by_key(lines(data, "texts").flat_map_iter(|line| words(&line)).map(|word| (word, 1)));
    Answer::Totals(counts.into_iter().collect())
}

fn join(data: &Path) -> Answer {
    let cities: HashMap<u64, String> = json::<User>(data, "users").map(|user| (user.id, user.city)).collect();
    let orders = json::<Order>(data, "orders").filter(is_large);
    let totals = sum_by_key(orders.filter_map(|order| Some((cities.get(&order.user)?, order.cents))));
    Answer::Totals(totals.into_iter().map(|(city, cents)| (city.clone(), cents)).collect())
}

fn k_means() -> Answer {
    let points: Vec<Point> = (0..POINTS).into_par_iter().map(point).collect();
    let mut centroids = first_centroids();
    for _ in 0..K_MEANS_ROUNDS {
        let sums = points.par_iter().fold(ClusterSums::default, |mut sums, point| {
            sums.add(nearest(&centroids, point), point, 1);
            sums
        });
        centroids = sums.reduce(ClusterSums::default, ClusterSums::merge).centroids();
    }
    Answer::Numbers(centroids.concat())
}

fn page_rank() -> Answer {
    let links: Vec<_> = (0..PAGES).into_par_iter().map(page_links).collect();
    let mut ranks: HashMap<u64, f64> = (0..PAGES).map(|page| (page, FIRST_RANK)).collect();
    for _ in 0..PAGE_RANK_ROUNDS {
        let sent = per_thread(&links).flat_map_iter(|(page, targets)| shares(targets.iter().copied(), ranks[page]));
        ranks = sum_by_key(sent);
        ranks.values_mut().for_each(|rank| *rank = damp(*rank));
    }
    Answer::Ranks(ranks.into_iter().collect())
}

fn components() -> Answer {
    let mut graph = HashMap::<u64, Vec<u64>>::default();
    (0..NODES).flat_map(node_edges).for_each(|(node, other)| graph.entry(node).or_default().push(other));
    let graph = Vec::from_iter(graph);
    let mut labels: HashMap<u64, (u64, u64)> = (0..NODES).map(|node| (node, (u64::MAX, node))).collect();
    while labels.values().any(|(own, least)| least < own) {
        let sent =
            per_thread(&graph).flat_map_iter(|(node, others)| offers(*node, labels[node].1, others.iter().copied()));
        let add = |mut labels: HashMap<_, _>, (node, offer)| {
            labels.entry(node).and_modify(|known| *known = least_offer(*known, offer)).or_insert(offer);
            labels
        };
        labels = sent.fold(HashMap::default, add).reduce_with(|a, b| b.into_iter().fold(a, add)).unwrap_or_default();
    }
    Answer::Labels(labels.into_iter().map(|(node, (_, label))| (node, label)).collect())
}

fn dense_page_rank() -> Answer {
    let links: Vec<_> = (0..PAGES).into_par_iter().map(page_links).collect();
    let mut ranks = vec![FIRST_RANK; PAGES as usize];
    for _ in 0..PAGE_RANK_ROUNDS {
        let sums = per_thread(&links).fold(RankSums::default, |mut sums, (page, targets)| {
            sums.add(targets, ranks[*page as usize]);
            sums
        });
        ranks = sums.reduce_with(RankSums::merge).unwrap_or_default().ranks();
    }
    Answer::Numbers(ranks)
}

/// Splits rows only once for each thread, because every further split has a large accumulator to merge.
fn per_thread<T: Sync>(rows: &[T]) -> impl ParallelIterator<Item = &T> {
    rows.par_iter().with_min_len(rows.len() / rayon::current_num_threads())
}

fn lines(data: &Path, input: &str) -> impl ParallelIterator<Item = String> {
    (0..PARTS).into_par_iter().flat_map_iter(move |part| {
        let file = File::open(part_path(data, input, part)).expect("the benchmark has written the file");
        BufReader::new(file).lines().map(|line| line.expect("the benchmark has written text"))
    })
}

fn json<T: DeserializeOwned + Send>(data: &Path, input: &str) -> impl ParallelIterator<Item = T> {
    lines(data, input).map(|line| serde_json::from_str(&line).expect("the benchmark has written JSON"))
}

fn sum_by_key<K, V>(pairs: impl ParallelIterator<Item = (K, V)>) -> HashMap<K, V>
where
    K: Hash + Eq + Send,
    V: AddAssign + Default + Send,
{
    let add = |mut sums: HashMap<K, V>, (key, value)| {
        *sums.entry(key).or_default() += value;
        sums
    };
    pairs.fold(HashMap::default, add).reduce_with(|a, b| b.into_iter().fold(a, add)).unwrap_or_default()
}

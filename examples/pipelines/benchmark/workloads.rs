//! The sizes and the functions of the workloads. Shoal, rayon and Renoir all compile this file.

use std::array;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// The number of files of each input, and of partitions of the points.
pub(crate) const PARTS: u64 = 8;

pub(crate) const POINTS: u64 = 400_000;
pub(crate) const K_MEANS_ROUNDS: usize = 20;
const CLUSTERS: usize = 32;
const DIMENSIONS: usize = 8;

pub(crate) const PAGES: u64 = 100_000;
pub(crate) const PAGE_RANK_ROUNDS: usize = 10;
pub(crate) const FIRST_RANK: f64 = 1.0 / PAGES as f64;
const DAMPING: f64 = 0.85;

pub(crate) const NODES: u64 = 200_000;
const COMPONENT_NODES: u64 = 1_000;

#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) enum Workload {
    WordCount,
    Join,
    KMeans,
    /// Ranks are keyed by page and joined with the links, so no machine needs all of them.
    PageRank,
    /// Each node takes the least label of its neighbours, until none changes.
    Components,
    /// Ranks are one vector that every worker reads.
    DensePageRank,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct User {
    pub id: u64,
    pub city: String,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Order {
    pub id: u64,
    pub user: u64,
    pub cents: u64,
}

pub(crate) type Point = [f64; DIMENSIONS];

/// The sum and the number of the points of each cluster.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct ClusterSums(Vec<(Point, u64)>);

/// The rank that each page has received in a round.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct RankSums(Vec<f64>);

pub(crate) fn part_path(data: &Path, input: &str, part: u64) -> PathBuf {
    let extension = if input == "texts" { "txt" } else { "jsonl" };
    data.join(input).join(format!("{part}.{extension}"))
}

/// The `index`th number of the generator SplitMix64.
pub(crate) fn random(index: u64) -> u64 {
    let bits = index.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let bits = (bits ^ (bits >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    let bits = (bits ^ (bits >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    bits ^ (bits >> 31)
}

/// A random number from 0 up to 1.
pub(crate) fn fraction(index: u64) -> f64 {
    (random(index) >> 11) as f64 / (1u64 << 53) as f64
}

pub(crate) fn words(line: &str) -> Vec<String> {
    line.split_ascii_whitespace().map(str::to_ascii_lowercase).collect()
}

pub(crate) fn is_large(order: &Order) -> bool {
    order.cents >= 1_000
}

pub(crate) fn point(index: u64) -> Point {
    array::from_fn(|axis| fraction(index * DIMENSIONS as u64 + axis as u64))
}

pub(crate) fn first_centroids() -> Vec<Point> {
    (0..CLUSTERS as u64).map(point).collect()
}

/// It is not inlined, so that every side runs the same machine code.
#[inline(never)]
pub(crate) fn nearest(centroids: &[Point], point: &Point) -> usize {
    let distance = |centroid: &Point| centroid.iter().zip(point).map(|(a, b)| (a - b) * (a - b)).sum::<f64>();
    centroids.iter().map(distance).enumerate().min_by(|a, b| a.1.total_cmp(&b.1)).map_or(0, |(cluster, _)| cluster)
}

/// A page and the 1 to 19 pages that it links to. One is the next page, so every page has a link to it.
pub(crate) fn page_links(page: u64) -> (u64, Vec<u64>) {
    let popular = (0..random(page) % 19).map(|link| (fraction(page * 19 + link).powi(3) * PAGES as f64) as u64);
    (page, popular.chain([(page + 1) % PAGES]).collect())
}

/// Divides a page's rank among the pages that it links to.
pub(crate) fn shares(targets: impl ExactSizeIterator<Item = u64>, rank: f64) -> impl Iterator<Item = (u64, f64)> {
    let share = rank / targets.len() as f64;
    targets.map(move |target| (target, share))
}

pub(crate) fn damp(received: f64) -> f64 {
    (1.0 - DAMPING) * FIRST_RANK + DAMPING * received
}

/// Two edges from a node to others nearby, each in both directions.
pub(crate) fn node_edges(node: u64) -> Vec<(u64, u64)> {
    let other = |edge| node - node % COMPONENT_NODES + random(2 * node + edge) % COMPONENT_NODES;
    [other(0), other(1)].into_iter().flat_map(|other| [(node, other), (other, node)]).collect()
}

/// Sends a node's label to itself and to its neighbours, as the receiver's own label and a candidate.
pub(crate) fn offers(
    node: u64,
    label: u64,
    neighbours: impl Iterator<Item = u64>,
) -> impl Iterator<Item = (u64, (u64, u64))> {
    neighbours.map(move |other| (other, (u64::MAX, label))).chain([(node, (label, label))])
}

pub(crate) fn least_offer(a: (u64, u64), b: (u64, u64)) -> (u64, u64) {
    (a.0.min(b.0), a.1.min(b.1))
}

impl Default for ClusterSums {
    fn default() -> Self {
        Self(vec![Default::default(); CLUSTERS])
    }
}

impl ClusterSums {
    pub(crate) fn add(&mut self, cluster: usize, point: &Point, count: u64) {
        let (sum, total) = &mut self.0[cluster];
        *sum = array::from_fn(|axis| sum[axis] + point[axis]);
        *total += count;
    }

    pub(crate) fn merge(mut self, other: Self) -> Self {
        other.0.iter().enumerate().for_each(|(cluster, (sum, count))| self.add(cluster, sum, *count));
        self
    }

    pub(crate) fn centroids(&self) -> Vec<Point> {
        self.0.iter().map(|(sum, count)| sum.map(|sum| sum / *count as f64)).collect()
    }
}

impl Default for RankSums {
    fn default() -> Self {
        Self(vec![0.0; PAGES as usize])
    }
}

impl RankSums {
    pub(crate) fn add(&mut self, targets: &[u64], rank: f64) {
        shares(targets.iter().copied(), rank).for_each(|(target, share)| self.0[target as usize] += share);
    }

    pub(crate) fn merge(mut self, other: Self) -> Self {
        self.0.iter_mut().zip(other.0).for_each(|(sum, other)| *sum += other);
        self
    }

    pub(crate) fn ranks(&self) -> Vec<f64> {
        self.0.iter().copied().map(damp).collect()
    }
}

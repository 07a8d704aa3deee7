//! The workloads as pipelines, and the peer that runs them.

use std::path::Path;

use serde::{Deserialize, Serialize};
use shoal_mesh::{Broadcast, Cached, Dataset, Mesh, MeshBuilder, Pipeline, Sources, Tasks};

use crate::inputs::INPUTS;
use crate::measurement::{self, Answer, Result};
use crate::workloads::*;
use crate::{large_join, model, rounds};

type Links = (u64, Vec<u64>);
type Rank = (u64, f64);
type DenseRound = (Cached<Links>, Broadcast<Vec<f64>>);

/// One for each core, as on rayon and Renoir, because every further partition has a large accumulator to merge.
const PAGE_PARTITIONS: u32 = 2;

const WORD_COUNT: Pipeline<(), (String, u64)> = Pipeline::new("word-count");
const JOIN: Pipeline<(), (String, u64)> = Pipeline::new("join");
const ALL_POINTS: Pipeline<(), Point> = Pipeline::new("points");
const CLUSTER_SUMS: Pipeline<(Cached<Point>, Vec<Point>), ClusterSums> = Pipeline::new("cluster-sums");
const LINKS: Pipeline<(), Links> = Pipeline::new("links");
const LINKS_BY_PAGE: Pipeline<(), Links> = Pipeline::new("links-by-page");
const NEXT_RANKS: Pipeline<(Cached<Links>, Option<Cached<Rank>>), Rank> = Pipeline::new("next-ranks");
const RANK_SUMS: Pipeline<DenseRound, RankSums> = Pipeline::new("rank-sums");

/// The options of a peer that differ from the defaults.
#[derive(Default, Serialize, Deserialize)]
pub(crate) struct PeerOptions {
    pub invite: Option<String>,
    pub memory_bytes: Option<u64>,
    pub replicas: Option<u32>,
}

#[derive(Serialize, Deserialize)]
pub(crate) enum Request {
    WaitForPeers(usize),
    PutInputs,
    Rounds,
    BroadcastModel,
    CountDecodes,
    PutLargeInputs {
        rows: u64,
    },
    LargeJoin {
        rows: u64,
    },
    #[serde(untagged)]
    Workload(Workload),
}

/// Reads a line of options, starts a peer, prints its invite, and serves requests.
pub(crate) fn serve(data: &Path) -> Result<()> {
    let line = std::io::stdin().lines().next().ok_or("the peer got no options")??;
    let options: PeerOptions = serde_json::from_str(&line)?;
    let peer = Mesh::builder().tasks(tasks()).temporary().listen(([127, 0, 0, 1], 0));
    let peer = options.invite.into_iter().fold(peer, MeshBuilder::invite);
    let peer = options.memory_bytes.into_iter().fold(peer, MeshBuilder::memory);
    let peer = options.replicas.into_iter().fold(peer, MeshBuilder::replicas);
    let runtime = tokio::runtime::Runtime::new()?;
    let mesh = runtime.block_on(peer.start())?;
    println!("{}", mesh.invite()?);
    measurement::serve(|request| runtime.block_on(answer(&mesh, request, data)))
}

fn tasks() -> Tasks {
    large_join::register(rounds::register(model::register(Tasks::new())))
        .pipeline(WORD_COUNT, word_count)
        .pipeline(JOIN, join)
        .pipeline(ALL_POINTS, |from, ()| from.partitions(PARTS as u32).range(0..POINTS).map(point))
        .pipeline(CLUSTER_SUMS, cluster_sums)
        .pipeline(LINKS, links)
        .pipeline(LINKS_BY_PAGE, |from, ()| links(from, ()).partition_by_key())
        .pipeline(NEXT_RANKS, next_ranks)
        .pipeline(RANK_SUMS, rank_sums)
        .add(graph)
        .add(relabel)
}

async fn answer(mesh: &Mesh, request: Request, data: &Path) -> Result<Answer> {
    match request {
        Request::WaitForPeers(count) => Ok(mesh.wait_for_peers(count).await.map(|()| Answer::Nothing)?),
        Request::PutInputs => {
            for input in INPUTS {
                mesh.put(&format!("{input}/"), data.join(input)).await?;
            }
            Ok(Answer::Nothing)
        }
        Request::Rounds => rounds::run(mesh).await,
        Request::BroadcastModel => model::run(mesh).await,
        Request::CountDecodes => Ok(model::count_decodes()),
        Request::PutLargeInputs { rows } => large_join::put_inputs(mesh, data, rows).await.map(|()| Answer::Nothing),
        Request::LargeJoin { rows } => large_join::run(mesh, rows).await,
        Request::Workload(Workload::WordCount) => Ok(Answer::Totals(mesh.run(WORD_COUNT, ()).await?)),
        Request::Workload(Workload::Join) => Ok(Answer::Totals(mesh.run(JOIN, ()).await?)),
        Request::Workload(Workload::KMeans) => k_means(mesh).await,
        Request::Workload(Workload::PageRank) => page_rank(mesh).await,
        Request::Workload(Workload::Components) => components(mesh).await,
        Request::Workload(Workload::DensePageRank) => dense_page_rank(mesh).await,
    }
}

fn word_count(from: &Sources, (): ()) -> Dataset<(String, u64)> {
    from.lines("texts/").flat_map(|line| words(&line)).map(|word| (word, 1)).reduce_by_key(|a, b| a + b)
}

fn join(from: &Sources, (): ()) -> Dataset<(String, u64)> {
    let users = from.json::<User>("users/").map(|user| (user.id, user.city));
    from.json::<Order>("orders/")
        .filter(is_large)
        .map(|order| (order.user, order.cents))
        .join(users)
        .map(|(_, (cents, city))| (city, cents))
        .reduce_by_key(|a, b| a + b)
}

async fn k_means(mesh: &Mesh) -> Result<Answer> {
    let points = mesh.cache(ALL_POINTS, ()).await?;
    let mut centroids = first_centroids();
    for _ in 0..K_MEANS_ROUNDS {
        centroids = mesh.run(CLUSTER_SUMS, (points.clone(), centroids)).await?[0].centroids();
    }
    Ok(Answer::Numbers(centroids.concat()))
}

fn cluster_sums(from: &Sources, (points, centroids): (Cached<Point>, Vec<Point>)) -> Dataset<ClusterSums> {
    from.cached(&points)
        .fold(ClusterSums::default, move |mut sums, point| {
            sums.add(nearest(&centroids, &point), &point, 1);
            sums
        })
        .reduce(ClusterSums::merge)
}

fn links(from: &Sources, (): ()) -> Dataset<Links> {
    from.partitions(PAGE_PARTITIONS).range(0..PAGES).map(page_links)
}

async fn page_rank(mesh: &Mesh) -> Result<Answer> {
    let links = mesh.cache(LINKS_BY_PAGE, ()).await?;
    let mut ranks = None;
    for _ in 1..PAGE_RANK_ROUNDS {
        ranks = Some(mesh.cache(NEXT_RANKS, (links.clone(), ranks)).await?);
    }
    Ok(Answer::Ranks(mesh.run(NEXT_RANKS, (links, ranks)).await?))
}

fn next_ranks(from: &Sources, (links, ranks): (Cached<Links>, Option<Cached<Rank>>)) -> Dataset<Rank> {
    let ranks = match ranks {
        Some(ranks) => from.cached(&ranks),
        None => from.partitions(PAGE_PARTITIONS).range(0..PAGES).map(|page| (page, FIRST_RANK)),
    };
    from.cached(&links)
        .join(ranks)
        .flat_map(|(_, (targets, rank))| shares(targets.into_iter(), rank))
        .reduce_by_key(|a, b| a + b)
        .map_values(damp)
}

async fn components(mesh: &Mesh) -> Result<Answer> {
    let graph = mesh.cache(Pipeline::of(graph), ()).await?;
    let mut labels = None;
    loop {
        let (next, counters) = mesh.cache_counted(Pipeline::of(relabel), (graph.clone(), labels)).await?;
        if counters["changed"] == 0 {
            return Ok(Answer::Labels(mesh.collect(&next).await?));
        }
        labels = Some(next);
    }
}

fn graph(from: &Sources, (): ()) -> Dataset<Links> {
    from.partitions(PAGE_PARTITIONS).range(0..NODES).flat_map(node_edges).group_by_key()
}

fn relabel(from: &Sources, (graph, labels): (Cached<Links>, Option<Cached<(u64, u64)>>)) -> Dataset<(u64, u64)> {
    let changed = from.counter("changed");
    let labels = match labels {
        Some(labels) => from.cached(&labels),
        None => from.partitions(PAGE_PARTITIONS).range(0..NODES).map(|node| (node, node)),
    };
    from.cached(&graph)
        .join(labels)
        .flat_map(|(node, (neighbours, label))| offers(node, label, neighbours.into_iter()))
        .reduce_by_key(least_offer)
        .map_values(move |(own, least)| {
            changed.add((least < own).into());
            least
        })
}

async fn dense_page_rank(mesh: &Mesh) -> Result<Answer> {
    let links = mesh.cache(LINKS, ()).await?;
    let mut ranks = vec![FIRST_RANK; PAGES as usize];
    for _ in 0..PAGE_RANK_ROUNDS {
        let shared = mesh.broadcast(&ranks).await?;
        ranks = mesh.run(RANK_SUMS, (links.clone(), shared)).await?[0].ranks();
    }
    Ok(Answer::Numbers(ranks))
}

fn rank_sums(from: &Sources, (links, ranks): DenseRound) -> Dataset<RankSums> {
    from.cached(&links)
        .fold(RankSums::default, move |mut sums, (page, targets)| {
            sums.add(&targets, ranks.get()[page as usize]);
            sums
        })
        .reduce(RankSums::merge)
}

//! The workloads on Renoir, in one process with a replica for each core. The benchmark starts this program.

#[path = "../measurement.rs"]
mod measurement;
#[path = "../workloads.rs"]
mod workloads;

use std::fs::File;
use std::io::{BufRead, BufReader};
use std::mem::take;
use std::path::{Path, PathBuf};

use renoir::Stream;
use renoir::operator::Operator;
use renoir::prelude::*;
use serde::de::DeserializeOwned;

use crate::measurement::{Answer, Result};
use crate::workloads::*;

/// Renoir's default size of a batch. Batch jobs do without its default timer.
const BATCH_ROWS: usize = 1_024;

fn main() -> Result<()> {
    let data = PathBuf::from(std::env::args().nth(1).ok_or("run examples/pipelines/benchmark/run instead")?);
    measurement::serve(|workload| {
        let context = StreamContext::new_local();
        let answer = match workload {
            Workload::WordCount => word_count(context, &data),
            Workload::Join => join(context, &data),
            Workload::KMeans => k_means(context),
            Workload::PageRank => page_rank(context),
            Workload::Components => components(context),
            Workload::DensePageRank => dense_page_rank(context),
        };
        Ok(answer.ok_or("Renoir gave no result")?)
    })
}

fn word_count(context: StreamContext, data: &Path) -> Option<Answer> {
    let counts = lines(&context, data, "texts")
        .flat_map(|line| words(&line))
        .group_by_fold(String::clone, 0, |count, _| *count += 1, |count, other| *count += other)
        .collect_vec();
    context.execute_blocking();
    counts.get().map(Answer::Totals)
}

fn join(context: StreamContext, data: &Path) -> Option<Answer> {
    let users = lines(&context, data, "users").map(parse::<User>);
    let totals = lines(&context, data, "orders")
        .map(parse::<Order>)
        .filter(is_large)
        .map(|order| (order.user, order.cents))
        .join(users, |(user, _)| *user, |user| user.id)
        .drop_key()
        .group_by_sum(|(_, user)| user.city.clone(), |((_, cents), _)| cents)
        .collect_vec();
    context.execute_blocking();
    totals.get().map(Answer::Totals)
}

fn k_means(context: StreamContext) -> Option<Answer> {
    let state = range(&context, POINTS)
        .map(|index| (0, point(index)))
        .replay(
            K_MEANS_ROUNDS,
            (first_centroids(), ClusterSums::default()),
            |points, state| points.map(move |(_, point)| (nearest(&state.get().0, &point), point)),
            |sums: &mut ClusterSums, (cluster, point)| sums.add(cluster, &point, 1),
            |(_, sums), other| *sums = take(sums).merge(other),
            |(centroids, sums)| {
                *centroids = take(sums).centroids();
                true
            },
        )
        .collect_vec();
    context.execute_blocking();
    Some(Answer::Numbers(state.get()?.pop()?.0.concat()))
}

fn page_rank(context: StreamContext) -> Option<Answer> {
    let links = range(&context, PAGES).map(page_links);
    let (state, ranks) = range(&context, PAGES).map(|page| (page, FIRST_RANK)).iterate(
        PAGE_RANK_ROUNDS,
        (),
        |ranks, _| {
            ranks
                .join(links, |(page, _)| *page, |(page, _)| *page)
                .drop_key()
                .flat_map(|((_, rank), (_, targets))| shares(targets.into_iter(), rank))
                .group_by_sum(|(page, _)| *page, |(_, share)| share)
                .map(|(_, received)| damp(received))
                .unkey()
        },
        |_: &mut (), _| {},
        |_, _| {},
        |_| true,
    );
    state.for_each(drop);
    let ranks = ranks.collect_vec();
    context.execute_blocking();
    ranks.get().map(Answer::Ranks)
}

fn components(context: StreamContext) -> Option<Answer> {
    let graph = range(&context, NODES)
        .flat_map(node_edges)
        .group_by(|(node, _)| *node)
        .fold(Vec::new(), |neighbours, (_, other)| neighbours.push(other))
        .unkey();
    let (state, labels) = range(&context, NODES).map(|node| (node, (node, node))).iterate(
        usize::MAX,
        false,
        |labels, _| {
            labels
                .join(graph, |(node, _)| *node, |(node, _)| *node)
                .drop_key()
                .flat_map(|((node, (_, label)), (_, neighbours))| offers(node, label, neighbours.into_iter()))
                .group_by_reduce(|(node, _)| *node, |known, (_, offer)| known.1 = least_offer(known.1, offer))
                .drop_key()
        },
        |has_changed: &mut bool, (_, (own, least))| *has_changed |= least < own,
        |has_changed, other| *has_changed |= other,
        take,
    );
    state.for_each(drop);
    let labels = labels.map(|(node, (_, label))| (node, label)).collect_vec();
    context.execute_blocking();
    labels.get().map(Answer::Labels)
}

fn dense_page_rank(context: StreamContext) -> Option<Answer> {
    let state = range(&context, PAGES)
        .map(|page| (page_links(page), FIRST_RANK))
        .replay(
            PAGE_RANK_ROUNDS,
            (vec![FIRST_RANK; PAGES as usize], RankSums::default()),
            |links, state| links.map(move |((page, targets), _)| ((page, targets), state.get().0[page as usize])),
            |sums: &mut RankSums, ((_, targets), rank)| sums.add(&targets, rank),
            |(_, sums), other| *sums = take(sums).merge(other),
            |(ranks, sums)| {
                *ranks = take(sums).ranks();
                true
            },
        )
        .collect_vec();
    context.execute_blocking();
    Some(Answer::Numbers(state.get()?.pop()?.0))
}

fn range(context: &StreamContext, end: u64) -> Stream<impl Operator<Out = u64> + use<>> {
    context.stream_par_iter(0..end).batch_mode(BatchMode::fixed(BATCH_ROWS))
}

fn lines(context: &StreamContext, data: &Path, input: &'static str) -> Stream<impl Operator<Out = String> + use<>> {
    let data = data.to_owned();
    range(context, PARTS).flat_map(move |part| {
        let file = File::open(part_path(&data, input, part)).expect("the benchmark has written the file");
        BufReader::new(file).lines().map(|line| line.expect("the benchmark has written text"))
    })
}

fn parse<T: DeserializeOwned>(line: String) -> T {
    serde_json::from_str(&line).expect("the benchmark has written JSON")
}

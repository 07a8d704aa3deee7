//! Chooses the partitions of each source and shuffle, and the inputs that need no shuffle.

use std::collections::btree_map::{BTreeMap, Entry};

use bytes::Bytes;
use shoal_types::{Result, wire};

use super::check_task_count;
use crate::pipeline::graph::{Origin, Outline, Partitioning};
use crate::pipeline::query::QuerySpec;
use crate::pipeline::shuffle::Route;
use crate::pipeline::source::{PlanContext, SourcePart, SourceSpec};

/// A small shuffle gets up to this many partitions of an eighth of the working size, to keep several cores busy.
const SMALL_PARTITIONS_MAX: u64 = 16;
const PARTITIONS_MAX: u64 = 256;

/// A shuffle takes over the partition count of a cached dataset unless its size asks for this many times more.
const COARSENESS_MAX: usize = 2;

/// The partitions of a source or a shuffle.
#[derive(Clone, Default)]
pub(super) struct Partitions {
    pub(super) parts: Vec<SourcePart>,
    /// The input stages that do not run, because the tasks read their sources in place.
    pub(super) skipped_stages: Vec<usize>,
    /// The engine's fragment, if the source is a query that is scanned in place.
    pub(super) scan: Option<Bytes>,
    /// The estimated size of the sources from which the rows are derived.
    bytes: u64,
    /// The highest count that the program has requested here or upstream.
    requested: u32,
    /// The count of a dataset that is read in place here or upstream. Keeping it saves a loop's next round a shuffle.
    preferred: Option<usize>,
    is_by_key: bool,
}

/// Returns the partitions of each origin of the outline.
pub(super) async fn partition(outline: &Outline, working_bytes: u64, context: &PlanContext) -> Result<Vec<Partitions>> {
    let mut all: Vec<Partitions> = Vec::new();
    let mut scans = BTreeMap::new();
    for origin in &outline.origins {
        let partitions = match origin {
            Origin::Source { spec: spec @ SourceSpec::Query(query), partitions: None } => {
                // Two uses of a query share one snapshot.
                let scan = match scans.entry(query.key()?) {
                    Entry::Occupied(known) => known.into_mut(),
                    Entry::Vacant(new) => new.insert(partition_scan(query, context).await?),
                };
                match scan {
                    Some(scan) => scan.clone(),
                    None => partition_source(spec, None, context).await?,
                }
            }
            Origin::Source { spec, partitions } => partition_source(spec, *partitions, context).await?,
            Origin::Shuffle { sides, partitioning } => {
                let inputs: Vec<_> = origin.inputs().map(|stage| &all[outline.stages[*stage].origin]).collect();
                let inputs =
                    if matches!(partitioning, Partitioning::Same) { &inputs[..sides[0].len()] } else { &inputs };
                let mut shuffle = partition_shuffle(inputs, *partitioning, working_bytes);
                if shuffle.is_by_key {
                    shuffle.route_sides(sides, outline, &all)?;
                }
                shuffle
            }
        };
        all.push(partitions);
        check_task_count(all.iter().map(|origin| origin.parts.len()).sum())?;
    }
    Ok(all)
}

/// Whether the union of these stages yields pairs in the partitions of their keys.
pub(super) fn is_partitioned_by_key(stages: &[usize], outline: &Outline, all: &[Partitions]) -> bool {
    let [only] = stages else { return false };
    let stage = &outline.stages[*only];
    stage.keeps_keys && all[stage.origin].is_by_key
}

pub(super) fn empty_parts(count: u64) -> Vec<SourcePart> {
    (0..count).map(|_| SourcePart { description: Bytes::new(), chunks: Vec::new(), bytes: 0 }).collect()
}

/// Returns `None` if the query's rows must be stored first.
async fn partition_scan(query: &QuerySpec, context: &PlanContext) -> Result<Option<Partitions>> {
    let Some((stage, traits)) = context.planning.plan_scan(query.source()?).await? else { return Ok(None) };
    let bytes = traits.scanned_bytes;
    let mut parts = empty_parts(stage.partitions.into());
    for (part, chunks) in parts.iter_mut().zip(stage.chunks) {
        part.chunks = chunks;
    }
    Ok(Some(Partitions { parts, scan: Some(stage.fragment), bytes, requested: 1, ..Default::default() }))
}

async fn partition_source(spec: &SourceSpec, requested: Option<u32>, context: &PlanContext) -> Result<Partitions> {
    let parts = spec.plan(context, requested).await?;
    let bytes = parts.iter().map(|part| part.bytes).fold(0, u64::saturating_add);
    let is_by_key = match (spec, requested) {
        (SourceSpec::Cached(cached), None) => cached.is_partitioned_by_key(context).await?,
        _ => false,
    };
    Ok(Partitions { parts, bytes, requested: requested.unwrap_or(1), is_by_key, ..Partitions::default() })
}

fn partition_shuffle(inputs: &[&Partitions], partitioning: Partitioning, working_bytes: u64) -> Partitions {
    let bytes = inputs.iter().map(|input| input.bytes).fold(0, u64::saturating_add);
    let requested = inputs.iter().map(|input| input.requested).max().unwrap_or(1);
    match partitioning {
        Partitioning::Same => {
            let count = inputs.iter().map(|input| input.parts.len() as u64).sum();
            Partitions { parts: empty_parts(count), bytes, requested, ..Partitions::default() }
        }
        Partitioning::Summary => Partitions { parts: empty_parts(1), requested: 1, ..Partitions::default() },
        Partitioning::Exactly(count) => {
            Partitions { parts: empty_parts(count.into()), bytes, requested: count, ..Partitions::default() }
        }
        Partitioning::BySize | Partitioning::ByKey => {
            let preferred = inputs.iter().filter_map(|input| input.preferred).max();
            let small = (bytes / working_bytes.div_ceil(8)).min(SMALL_PARTITIONS_MAX);
            let count = bytes.div_ceil(working_bytes).max(small).max(requested.into()).min(PARTITIONS_MAX);
            let is_by_key = matches!(partitioning, Partitioning::ByKey);
            Partitions { parts: empty_parts(count), bytes, requested, preferred, is_by_key, ..Partitions::default() }
        }
    }
}

impl Partitions {
    /// Takes over the partition count of the largest side that can be read in place, and gives each task its routes.
    fn route_sides(&mut self, sides: &[Vec<usize>], outline: &Outline, all: &[Partitions]) -> Result<()> {
        let count_min = self.parts.len().div_ceil(COARSENESS_MAX).max(self.parts.len().min(self.requested as usize));
        let source_of = |side: &Vec<usize>| {
            let origin = outline.stages[*side.first()?].origin;
            let is_source = matches!(outline.origins[origin], Origin::Source { .. });
            (is_source && is_partitioned_by_key(side, outline, all)).then_some(&all[origin])
        };
        let usable = sides.iter().filter_map(source_of).filter(|source| source.parts.len() >= count_min);
        let largest = usable.max_by_key(|source| source.bytes).map(|source| source.parts.len());
        self.preferred = largest.or(self.preferred.filter(|count| *count >= count_min));
        let count = self.preferred.unwrap_or(self.parts.len());
        let in_place = |side: &Vec<usize>| source_of(side).filter(|source| source.parts.len() == count);
        self.skipped_stages = sides.iter().filter(|side| in_place(side).is_some()).flatten().copied().collect();
        let sources: Vec<_> = sides.iter().map(in_place).collect();
        self.parts = (0..count).map(|partition| describe_routes(&sources, partition, count)).collect::<Result<_>>()?;
        Ok(())
    }
}

/// Describes one task, given the source of each side that is read in place.
fn describe_routes(sources: &[Option<&Partitions>], partition: usize, partitions: usize) -> Result<SourcePart> {
    let in_place = |source: &Partitions| {
        let SourcePart { description, bytes, .. } = &source.parts[partition];
        Route::InPlace { part: description.clone(), bytes: *bytes, partitions: source.parts.len() }
    };
    let routes: Vec<Route> =
        sources.iter().map(|source| source.map_or(Route::Shuffled { partitions }, in_place)).collect();
    let chunks = sources.iter().flatten().flat_map(|source| &source.parts[partition].chunks).copied().collect();
    Ok(SourcePart { description: wire::encode(&routes)?, chunks, bytes: 0 })
}

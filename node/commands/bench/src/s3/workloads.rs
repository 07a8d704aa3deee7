//! What is measured. All that is read is compared with what was put.

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use bytes::Bytes;
use futures::future::{ready, try_join_all};
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use object_store::{ObjectStore, ObjectStoreExt};
use shoal_cli::failure::Failure;

use super::client::{Bucket, failure};

pub(super) const LARGE_BYTES: usize = 32 << 20;

/// The size of a part, as the AWS command line has it.
const PART_BYTES: usize = 8 << 20;

const SMALL_BYTES: usize = 4 << 10;

/// Large objects, or parts, that are under way at once.
const LARGE_AT_ONCE: usize = 4;

/// Contents begin at so many offsets of the random bytes. So they differ, and no server can deduplicate them.
const OFFSETS: usize = 4 << 20;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Workload {
    PutLarge,
    PutParts,
    GetLarge,
    PutSmall,
    GetSmall,
    List,
}

impl Workload {
    /// Each get follows its put.
    pub(super) const ALL: [Self; 6] =
        [Self::PutLarge, Self::PutParts, Self::GetLarge, Self::PutSmall, Self::GetSmall, Self::List];

    pub(super) fn name(self) -> &'static str {
        match self {
            Self::PutLarge => "put_large",
            Self::PutParts => "put_in_parts",
            Self::GetLarge => "get_large",
            Self::PutSmall => "put_4k",
            Self::GetSmall => "get_4k",
            Self::List => "list",
        }
    }

    pub(super) fn unit(self) -> &'static str {
        match self {
            Self::PutLarge | Self::PutParts | Self::GetLarge => "MB/s",
            Self::PutSmall | Self::GetSmall => "objects/s",
            Self::List => "names/s",
        }
    }
}

/// The sizes of the workloads, and what they have put.
pub(super) struct Load {
    large_objects: usize,
    small_time: Duration,
    clients: usize,
    random: Bytes,
    /// How many small objects each server has.
    small_objects: BTreeMap<&'static str, usize>,
    names: usize,
}

impl Load {
    pub(super) fn new(large_objects: usize, small_time: Duration, clients: usize) -> Self {
        let mut random = vec![0; LARGE_BYTES + OFFSETS];
        blake3::Hasher::new().finalize_xof().fill(&mut random);
        Self { large_objects, small_time, clients, random: random.into(), small_objects: BTreeMap::new(), names: 0 }
    }

    /// How many names there are to list.
    pub(super) fn names(&self) -> usize {
        self.names
    }

    /// Puts further names, of one byte each, on all servers at once.
    pub(super) async fn add_names(&mut self, buckets: &[Bucket], count: usize) -> Result<(), Failure> {
        let mut fills = Vec::new();
        for bucket in buckets {
            let put = move |number| put(bucket, path("names", number), Bytes::from_static(b"x"));
            fills.push(each(self.names..self.names + count, self.clients, put));
        }
        try_join_all(fills).await?;
        self.names += count;
        Ok(())
    }

    /// Runs a workload once, and returns its rate in its unit.
    pub(super) async fn measure(&mut self, workload: Workload, bucket: &Bucket, run: usize) -> Result<f64, Failure> {
        let large = run * self.large_objects..(run + 1) * self.large_objects;
        let megabytes = |objects: usize| (objects * LARGE_BYTES) as f64 / 1e6;
        let (started, small) = (Instant::now(), self.small_objects.get(bucket.server).copied().unwrap_or(0));
        let small_time = self.small_time;
        let in_time = (0..).take_while(move |_: &usize| started.elapsed() < small_time);
        let amount = match workload {
            Workload::PutLarge => {
                let put = |n: usize| put(bucket, path("large", n), self.content(2 * n, LARGE_BYTES));
                megabytes(each(large, LARGE_AT_ONCE, put).await?)
            }
            Workload::PutParts => {
                let put = |n: usize| put_in_parts(bucket, path("parts", n), self.content(2 * n + 1, LARGE_BYTES));
                megabytes(each(large, 1, put).await?)
            }
            Workload::GetLarge => {
                let get = |n: usize| get(bucket, path("large", n), self.content(2 * n, LARGE_BYTES));
                megabytes(each(large, LARGE_AT_ONCE, get).await?)
            }
            Workload::PutSmall => {
                let put = |n: usize| put(bucket, path("small", small + n), self.content(small + n, SMALL_BYTES));
                let count = each(in_time, self.clients, put).await?;
                self.small_objects.insert(bucket.server, small + count);
                count as f64
            }
            Workload::GetSmall => {
                let get = |n: usize| get(bucket, path("small", n % small), self.content(n % small, SMALL_BYTES));
                each(in_time, self.clients, get).await? as f64
            }
            Workload::List => list(bucket, self.names).await? as f64,
        };
        Ok(amount / started.elapsed().as_secs_f64())
    }

    fn content(&self, number: usize, bytes: usize) -> Bytes {
        self.random.slice(number % OFFSETS..number % OFFSETS + bytes)
    }
}

fn path(folder: &str, number: usize) -> Path {
    Path::from(format!("{folder}/{number:09}"))
}

/// Makes a request for each number, so many at once; returns how many there were.
async fn each<F>(
    numbers: impl Iterator<Item = usize>,
    at_once: usize,
    request: impl Fn(usize) -> F,
) -> Result<usize, Failure>
where
    F: Future<Output = Result<(), Failure>>,
{
    stream::iter(numbers).map(request).buffer_unordered(at_once).try_fold(0, |count, ()| ready(Ok(count + 1))).await
}

async fn put(bucket: &Bucket, path: Path, content: Bytes) -> Result<(), Failure> {
    bucket.store.put(&path, content.into()).await.map(drop).map_err(|error| failure(bucket.server, error))
}

async fn put_in_parts(bucket: &Bucket, path: Path, content: Bytes) -> Result<(), Failure> {
    let failed = |error| failure(bucket.server, error);
    let mut upload = bucket.store.put_multipart(&path).await.map_err(failed)?;
    let starts = (0..content.len()).step_by(PART_BYTES);
    let parts: Vec<_> = starts.map(|start| upload.put_part(content.slice(start..start + PART_BYTES).into())).collect();
    try_join_all(parts).await.map_err(failed)?;
    upload.complete().await.map(drop).map_err(failed)
}

async fn get(bucket: &Bucket, path: Path, mut expected: Bytes) -> Result<(), Failure> {
    let failed = |error| failure(bucket.server, error);
    let mut pieces = bucket.store.get(&path).await.map_err(failed)?.into_stream();
    let mut is_equal = true;
    while let Some(piece) = pieces.try_next().await.map_err(failed)? {
        is_equal &= piece == expected.split_to(piece.len().min(expected.len()));
    }
    match is_equal && expected.is_empty() {
        true => Ok(()),
        false => Err(failure(bucket.server, format!("{path} has other bytes than were put"))),
    }
}

/// Lists all names in pages of a thousand.
async fn list(bucket: &Bucket, expected: usize) -> Result<usize, Failure> {
    let names = bucket.store.list(Some(&Path::from("names")));
    let count =
        names.try_fold(0, |count, _| ready(Ok(count + 1))).await.map_err(|error| failure(bucket.server, error))?;
    match count == expected {
        true => Ok(count),
        false => Err(failure(bucket.server, format!("{count} names are listed, and {expected} were put"))),
    }
}

//! Copies files from and to URLs, for `shoal cp`.
//!
//! The command lists the sources, skips the files that have a valid receipt, and has the mesh's
//! peers copy the others. Without a mesh, or with a local path, it copies them itself.

mod place;
mod plan;
mod receipts;
mod stores;
mod tables;

use std::cell::Cell;

use futures::stream::{self, StreamExt};
use indicatif::ProgressBar;

use self::place::Place;
use self::plan::{FileCopy, Plan};
use self::receipts::Receipts;
use self::stores::Stores;
use crate::batch::{BatchTotals, ItemOutcome};
use crate::copy_objects::CopyOptions;
use crate::failure::Failure;
use crate::interrupt::{interruptible, say};
use crate::transfer;

/// The default number of files under way for each peer.
const JOBS: usize = 8;

/// The most files under way in all. Each holds one of the gateway's connections.
const JOBS_MAX: usize = 256;

/// If this many files fail before any succeeds, the cause is taken to be common to all.
const FIRST_FAILURES_MAX: u32 = 32;

const RESUME_HINT: &str = "what was copied stays; run the same again to go on";

/// Whether a source or the destination is a URL.
pub(crate) fn has_url(options: &CopyOptions) -> bool {
    options.sources.iter().chain([&options.target_name]).any(|word| place::has_scheme(word))
}

/// Copies the files. One that fails is reported and counted, and the others go on.
pub(crate) async fn run(options: &CopyOptions, has_version: bool) -> Result<BatchTotals, Failure> {
    if has_version || options.if_absent || options.source_etag.is_some() {
        return Err(Failure::usage(
            "--version, --source-etag and --if-absent are for copies within the mesh",
            "leave it out: a file that was copied before and has not changed is skipped anyway",
        ));
    }
    // URLs and explicit paths mean the same with and without a mesh.
    let client = match options.sources.iter().chain([&options.target_name]).any(|word| place::is_plain_name(word)) {
        true => options.target.mesh("begin a local path with ./")?,
        false => options.target.client_if_any()?,
    };
    let parse = |word: &String| Place::parse(word, client.is_some());
    let sources = options.sources.iter().map(parse).collect::<Result<Vec<_>, _>>()?;
    let target = parse(&options.target_name)?;
    let has_local = sources.iter().chain([&target]).any(|place| matches!(place, Place::Local(_)));
    let stores = Stores::new(client, has_local)?;
    let progress = transfer::progress(None);
    progress.set_message("listing");
    let work = copy_all(&stores, &sources, &target, options, &progress);
    let totals = interruptible(work, async || say(format!("hint: {RESUME_HINT}"))).await;
    progress.finish_and_clear();
    let totals = totals?;
    say(format!("copied: {}{}", totals.summary(), totals.savings_note()));
    Ok(totals)
}

async fn copy_all(
    stores: &Stores,
    sources: &[Place],
    target: &Place,
    options: &CopyOptions,
    progress: &ProgressBar,
) -> Result<BatchTotals, Failure> {
    let mut totals = BatchTotals::new();
    let Plan { copies, refused } = plan::plan(stores, sources, target, options).await?;
    tables::check_copies(stores, target, &copies).await?;
    let _ = totals.expected().set((copies.len() + refused.len()) as u64);
    transfer::set_total(progress, copies.iter().map(|copy| copy.from.bytes).sum());
    refused.iter().for_each(|failure| totals.report_failure(failure, progress));
    let receipts = Receipts::open(target);
    if let ([only], []) = (&copies[..], &refused[..]) {
        totals.add(copy_one(stores, &receipts, only, progress).await?);
        return Ok(totals);
    }
    let jobs = (options.jobs.unwrap_or(JOBS) * stores.copiers().await?).min(JOBS_MAX);
    // `None` once a file has succeeded.
    let first_failures = Cell::new(Some(0));
    let copies = stream::iter(copies).map(|copy| match first_failures.get() {
        Some(FIRST_FAILURES_MAX..) => Err(Failure::request("the first files all failed: the others are not tried", "")),
        _ => Ok(copy),
    });
    let each = async |copy: FileCopy| {
        let outcome = copy_one(stores, &receipts, &copy, progress).await;
        first_failures.set(first_failures.get().filter(|_| outcome.is_err()).map(|failures| failures + 1));
        outcome.map_err(|failure| failure.about(&copy.from.place))
    };
    let ended = totals.run(copies, jobs, progress, each).await;
    ended.map_err(|failure| if failure.is_mesh_error() { failure.hinting(RESUME_HINT) } else { failure })?;
    Ok(totals)
}

async fn copy_one(
    stores: &Stores,
    receipts: &Receipts,
    copy: &FileCopy,
    progress: &ProgressBar,
) -> Result<ItemOutcome, Failure> {
    let FileCopy { from, to } = copy;
    if let Some(receipt) = receipts.find(&from.place, to)
        && let Some(to_version) = stores.version(to, from.bytes).await
        && let Some(from_version) = stores.source_version(from).await
        && receipt.is_for(&from_version, &to_version)
    {
        progress.inc(from.bytes);
        return Ok(ItemOutcome::Skipped { bytes: from.bytes });
    }
    let copied = stores.copy(&from.place, to, progress).await?;
    receipts.add(&from.place, to, &copied);
    Ok(copied.bytes.into())
}

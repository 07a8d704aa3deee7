//! Measures one mesh as an object store.

use std::sync::Arc;

use serde::Serialize;
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::WriteMode;
use shoal_cli::local_mesh::{LocalMesh, MeshOptions};
use shoal_gateway::Client;
use shoal_runtime::PutCondition;
use shoal_types::{Etag, ObjectName};

use super::machine::Machine;
use super::machine::copy_baseline::CopyBaseline;
use super::repair::{self, Repair};
use super::scratch::{Scratch, blocking};
use super::small::{self, Get, Put, Swap};
use super::throughput::{Throughput, repeat};
use super::{large, list_names, scrub};
use crate::bench_mesh::start_mesh;
use crate::processes;
use crate::statistics::mb_per_second;
use crate::store::setup::{Load, MeshConfig};

/// The results of one mesh. `null` means not measured.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[serde(tag = "what", rename = "mesh")]
pub(super) struct MeshRow {
    pub(super) peers: u16,
    pub(super) replicas: u16,
    /// Whether its peers synced what they acknowledged.
    pub(super) synced: bool,
    /// Whether large chunks bypassed the page cache.
    pub(super) direct: bool,
    pub(super) jobs: u16,
    /// The copy baselines of [`Machine`], measured again just before and just after the puts.
    pub(super) copy_mb_per_second: f64,
    pub(super) checked_copy_mb_per_second: f64,
    /// Puts of 16 MiB, through the peers in turn. The ratio is to the synced copy above.
    pub(super) put_mb_per_second: f64,
    pub(super) put_ratio: f64,
    /// The ratio to the hashed copy above.
    pub(super) put_checked_ratio: f64,
    /// Gets. The ratios are to the machine's plain read and to its hashed read.
    pub(super) get_mb_per_second: f64,
    pub(super) get_ratio: f64,
    pub(super) get_checked_ratio: f64,
    /// Whether every peer has a copy of everything.
    pub(super) get_is_local: bool,
    /// Bytes written to all disks per byte of the large objects.
    pub(super) written_bytes_per_byte: Option<f64>,
    /// Objects of 1 KiB, each under a new name.
    pub(super) small_put: Option<Throughput>,
    pub(super) small_get: Option<Throughput>,
    /// Bytes written to all disks per small put.
    pub(super) written_bytes_per_small_put: Option<f64>,
    /// Compare-and-set, first with one name per job, then with all jobs on one name.
    pub(super) swap: Option<Throughput>,
    pub(super) swap_contended: Option<Throughput>,
    pub(super) names: u32,
    pub(super) names_per_second: f64,
    /// Each peer's resident memory at the end.
    pub(super) resident_bytes: Vec<u64>,
    /// A scrub of all copies by all peers at once, from the page cache.
    pub(super) scrub_mb_per_second: Option<f64>,
    /// The repair after a peer is killed.
    pub(super) repair: Option<Repair>,
}

impl MeshRow {
    /// Starts a mesh in `scratch`, measures it and removes it.
    pub(super) async fn measure(
        scratch: &Scratch,
        machine: &Machine,
        load: Load,
        shape: MeshConfig,
    ) -> Result<Self, Failure> {
        let MeshConfig { peers, replicas, writing } = shape;
        let dir = scratch.path().join(format!("mesh-{peers}-{replicas}"));
        let options = MeshOptions {
            peers,
            dir: Some(dir.clone()),
            replicas: Some(replicas.into()),
            writing,
            ..MeshOptions::default()
        };
        let how = match writing {
            WriteMode { synced: false, .. } => ", unsynced",
            WriteMode { direct: true, .. } => ", direct",
            WriteMode { .. } => "",
        };
        let progress = |what: &str| eprintln!("peers {peers}, replicas {replicas}{how}: {what}");
        progress("starting");
        let mut mesh = start_mesh(&options).await?;
        let outcome = Self::of(&mut mesh, scratch, machine, load, shape, progress).await;
        mesh.stop().await;
        let row = outcome?;
        blocking(move || std::fs::remove_dir_all(&dir).map_err(|error| Failure::file("remove", &dir, &error))).await?;
        Ok(row)
    }

    async fn of(
        mesh: &mut LocalMesh,
        scratch: &Scratch,
        machine: &Machine,
        load: Load,
        MeshConfig { peers, replicas, writing }: MeshConfig,
        progress: impl Fn(&str),
    ) -> Result<Self, Failure> {
        let clients = mesh
            .gateways()
            .iter()
            .map(|gateway| Client::new(gateway).map(|client| client.pinned()))
            .collect::<Result<Vec<Client>, _>>()?;
        progress("large objects");
        let mut beside = CopyBaseline::new(mesh.dir().join("beside"), scratch);
        beside.round(scratch).await?;
        let before = processes::written_bytes(mesh);
        let put_time = large::put(&clients, scratch).await?;
        let written = written_between(before, processes::written_bytes(mesh));
        beside.round(scratch).await?;
        let get_time = large::get(&clients, scratch).await?;
        progress("scrub");
        let scrub_mb_per_second = scrub::mb_per_second(&clients).await?;
        progress("small objects");
        let before = processes::written_bytes(mesh);
        let (small_put, put_names) = small_puts(&clients, load).await?;
        let small_written = written_between(before, processes::written_bytes(mesh));
        let small_get = small_gets(&clients, load, put_names).await?;
        progress("compare-and-set");
        let swap = swaps(&clients, load, |job| format!("swap/{job}")).await?;
        let swap_contended = swaps(&clients, load, |_| "swap/all".into()).await?;
        progress("names");
        let list_time = list_names::list(&clients, load.names).await?;
        let resident_bytes = processes::resident_bytes(mesh);
        // Repair can finish only if enough peers remain for all copies.
        let repair = if replicas > 1 && peers > replicas {
            progress("a peer dies");
            repair::measure_repair(mesh, load).await?
        } else {
            None
        };
        let bytes = scratch.bytes();
        let (put, get) = (mb_per_second(bytes, put_time), mb_per_second(bytes, get_time));
        let puts = small_put.as_ref().map(|pace| pace.operations as f64);
        Ok(Self {
            peers,
            replicas,
            synced: writing.synced,
            direct: writing.direct,
            jobs: load.jobs,
            copy_mb_per_second: beside.copy_mb_per_second(),
            checked_copy_mb_per_second: beside.checked_copy_mb_per_second(),
            put_mb_per_second: put,
            put_ratio: put / beside.copy_mb_per_second(),
            put_checked_ratio: put / beside.checked_copy_mb_per_second(),
            get_mb_per_second: get,
            get_ratio: get / machine.read_mb_per_second,
            get_checked_ratio: get / machine.checked_read_mb_per_second,
            get_is_local: replicas >= peers,
            written_bytes_per_byte: written.map(|written| written / bytes as f64),
            written_bytes_per_small_put: small_written.zip(puts).map(|(written, puts)| written / puts),
            small_put,
            small_get,
            swap,
            swap_contended,
            names: load.names,
            names_per_second: f64::from(load.names) / list_time.as_secs_f64(),
            resident_bytes,
            scrub_mb_per_second,
            repair,
        })
    }
}

/// The bytes written between two readings. `None` if unknown or zero: some file systems charge no
/// writes to a process.
fn written_between(before: Option<u64>, after: Option<u64>) -> Option<f64> {
    after?.checked_sub(before?).filter(|bytes| *bytes > 0).map(|bytes| bytes as f64)
}

/// Assigns the jobs to the peers in turn.
fn jobs(clients: &[Client], load: Load) -> impl Iterator<Item = (u16, Client)> {
    (0..load.jobs).zip(clients.iter().cycle().cloned())
}

/// Measures small puts. Also returns the names that were put.
async fn small_puts(clients: &[Client], load: Load) -> Result<(Option<Throughput>, Vec<ObjectName>), Failure> {
    let put = |(job, client)| Put { client, prefix: format!("small/{job}"), names: Vec::new() };
    let (pace, jobs) = repeat(jobs(clients, load).map(put).collect(), load.time).await?;
    Ok((pace, jobs.into_iter().flat_map(|job| job.names).collect()))
}

async fn small_gets(clients: &[Client], load: Load, names: Vec<ObjectName>) -> Result<Option<Throughput>, Failure> {
    if names.is_empty() {
        return Ok(None);
    }
    let names: Arc<[ObjectName]> = names.into();
    // Spread the jobs over the names, so that no two get the same one at once.
    let apart = names.len() / usize::from(load.jobs);
    let get = |(job, client)| Get { client, names: names.clone(), at: usize::from(job) * apart };
    Ok(repeat(jobs(clients, load).map(get).collect(), load.time).await?.0)
}

/// Measures compare-and-set on the name that each job is given. Creates the names first.
async fn swaps(clients: &[Client], load: Load, name_of: impl Fn(u16) -> String) -> Result<Option<Throughput>, Failure> {
    let mut swaps = Vec::new();
    for (job, client) in jobs(clients, load) {
        let name = ObjectName::new(name_of(job))?;
        let seen: Option<Etag> = Some(small::put(&client, &name, &PutCondition::Always, 0).await?);
        swaps.push(Swap { client, name, job: u64::from(job) + 1, seen, swaps: 0 });
    }
    Ok(repeat(swaps, load.time).await?.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_not_counted_is_not_told_as_nothing() {
        assert_eq!(written_between(Some(3), Some(5)), Some(2.0));
        assert_eq!(written_between(Some(3), Some(3)), None);
        assert_eq!(written_between(None, Some(3)), None);
        assert_eq!(written_between(Some(3), None), None);
    }
}

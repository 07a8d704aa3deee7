mod growth;
mod large;
mod list_names;
mod machine;
mod mesh;
mod repair;
mod scratch;
mod scrub;
mod setup;
mod small;
mod table;
mod throughput;

use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use machine::Machine;
use mesh::MeshRow;
use scratch::{OBJECT_BYTES, Scratch};
use setup::{Load, MeshConfig};
use shoal_cli::failure::Failure;
use shoal_cli::local_mesh::WriteMode;
use shoal_cli::{stdout, units};

/// The replication factors to measure, on meshes with enough peers.
const REPLICAS: [u16; 2] = [1, REPLICAS_MOST];

/// The highest replication factor, and the most peers in an unsynced or direct mesh.
const REPLICAS_MOST: u16 = 3;

/// The mesh as a store: MB/s, operations and names per second, beside the disk, hashes and network under it.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  shoal bench store
  shoal bench store --dir /mnt/disk --bytes 8GiB --peers 1,3,4 --json
  shoal bench store --bytes 64MiB --seconds 1 --names 1000
  shoal bench store --sync on    only as it is for users
  shoal bench store --objects 200000,2000000 --memory 1GiB

The machine is measured first: files of 16 MiB copied, each synced, as a put must; the same files read, out of \
the page cache; hashes on one core; a TCP stream over loopback; 4 KiB written and synced again and again. \
Put and get stand beside copy and read as a ratio: 1 is as fast. How fast files are copied may change by the \
minute, so it is measured again just before and just after each mesh's puts. A get is out of the page cache too, \
unless DIRECT. A plain copy or read computes no hash and crosses no socket, as a peer must: so put and get are also \
compared with a copy and a read that do, over loopback.

All peers and the client share this machine. A large put hashes its bytes R or R + 1 times and writes them R times \
to one disk, so its ratio is 1/R at best. A get of another peer's chunks crosses loopback. Small objects live in the \
registers of their names: what counts is how often these are synced. The client's part, HTTP on connections that are \
kept, is in every figure.

The peers of DIRECT meshes are started with 'up --direct-io': puts cost less, and gets come from the disk. UNSYNCED \
meshes show what syncs cost: their peers acknowledge a write before it is on disk, which real peers never do.

With more than 3 peers one is killed at the end, and the time until everything has 3 copies again is measured. The \
first half of the repair runs without load. During the second half small objects are put and got, and their p99 \
latency is shown as a ratio to that after the repair.

With --objects, the command only measures how three peers with three replicas cope with many objects of 1 KiB. It \
fills one mesh up to each number in turn, in random order of names. It then measures puts, gets of random objects, \
memory, and the time until a restarted peer answers a get. The files stay in the page cache if they fit.")]
pub(super) struct StoreArgs {
    /// The disk to measure: a temporary directory is made in DIR [default: the system's temporary directory].
    #[arg(long, value_name = "DIR")]
    dir: Option<PathBuf>,

    /// The total size of the large objects, rounded down to a multiple of 16 MiB. The run needs up
    /// to R + 5 times that on disk.
    #[arg(long, default_value = "1GiB", value_parser = units::parse_bytes)]
    bytes: u64,

    /// For how long each kind of small operation is repeated.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u16).range(1..=600))]
    seconds: u16,

    /// Small operations at a time.
    #[arg(long, default_value_t = 16, value_parser = clap::value_parser!(u16).range(1..=1_024))]
    jobs: u16,

    /// Names that are listed.
    #[arg(long, default_value_t = 10_000, value_parser = clap::value_parser!(u32).range(1..=1_000_000))]
    names: u32,

    /// The sizes of the meshes, on this machine.
    #[arg(long, value_delimiter = ',', default_value = "1,3,4", value_parser = clap::value_parser!(u16).range(1..=16))]
    peers: Vec<u16>,

    /// Whether peers sync to disk before they acknowledge. Real peers always do; 'off' shows what
    /// that costs. With 'direct' they sync and are started with 'up --direct-io'.
    #[arg(long, value_delimiter = ',', value_enum, default_value = "on,direct,off")]
    sync: Vec<SyncMode>,

    /// Measure only how latency, memory and restarts grow with these numbers of objects. Each takes about 10 KB of disk.
    #[arg(
        long,
        value_name = "COUNTS",
        value_delimiter = ',',
        value_parser = clap::value_parser!(u64).range(1..=100_000_000),
        conflicts_with_all = ["bytes", "names", "peers", "sync"]
    )]
    objects: Vec<u64>,

    /// The memory of each peer, with --objects [default: a third of the machine's].
    #[arg(long, value_parser = units::parse_bytes, requires = "objects")]
    memory: Option<u64>,

    /// One line for the machine, then one for each mesh. With --objects, one line for each number.
    #[arg(long)]
    json: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum SyncMode {
    On,
    Direct,
    Off,
}

impl SyncMode {
    fn writing(self) -> WriteMode {
        WriteMode { synced: self != Self::Off, direct: self == Self::Direct }
    }
}

impl StoreArgs {
    pub(super) async fn run(self) -> Result<(), Failure> {
        let objects = usize::try_from(self.bytes / OBJECT_BYTES).unwrap_or(usize::MAX).max(1);
        let load = Load { time: Duration::from_secs(self.seconds.into()), jobs: self.jobs, names: self.names };
        if !self.objects.is_empty() {
            let scratch = Scratch::make(self.dir.as_deref(), 0).await?;
            return growth::run(&scratch, self.objects, self.memory, load, self.json).await;
        }
        eprintln!("making {objects} files of {}", units::bytes(OBJECT_BYTES));
        // The directory outlives every mesh in it. Dropping it removes it, on any return path.
        let scratch = Scratch::make(self.dir.as_deref(), objects).await?;
        eprintln!("the machine");
        let machine = Machine::measure(&scratch, load.time).await?;
        if self.json {
            stdout::json_line(&machine)?;
        }
        let mut rows = Vec::new();
        for shape in meshes(&self.peers, &self.sync) {
            let row = MeshRow::measure(&scratch, &machine, load, shape).await?;
            if self.json {
                stdout::json_line(&row)?;
            }
            rows.push(row);
        }
        if self.json { Ok(()) } else { table::print(&machine, &rows) }
    }
}

/// Lists the meshes to measure, those with default writes first. The others are only for
/// comparison, and are too small for the test that kills a peer.
fn meshes(peers: &[u16], sync: &[SyncMode]) -> Vec<MeshConfig> {
    let of = |mode: SyncMode| {
        let peers = peers.iter().filter(move |peers| mode == SyncMode::On || **peers <= REPLICAS_MOST);
        peers.flat_map(move |peers| {
            REPLICAS.map(|replicas| MeshConfig { peers: *peers, replicas, writing: mode.writing() })
        })
    };
    let modes = [SyncMode::On, SyncMode::Direct, SyncMode::Off].into_iter().filter(|mode| sync.contains(mode));
    let shapes = modes.flat_map(of);
    shapes.filter(|shape| shape.replicas <= shape.peers).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_mesh_keeps_more_copies_than_it_has_peers() {
        let of = |sync: &[SyncMode]| -> Vec<(u16, u16, WriteMode)> {
            let shapes = meshes(&[1, 2, 3, 4], sync);
            shapes.iter().map(|shape| (shape.peers, shape.replicas, shape.writing)).collect()
        };
        let usual = [(1, 1), (2, 1), (3, 1), (3, 3), (4, 1), (4, 3)]
            .map(|(peers, replicas)| (peers, replicas, WriteMode::default()));
        assert_eq!(of(&[SyncMode::On]), usual);
        let compared = |mode: SyncMode| {
            [(1, 1), (2, 1), (3, 1), (3, 3)].map(|(peers, replicas)| (peers, replicas, mode.writing()))
        };
        let all = [&usual[..], &compared(SyncMode::Direct), &compared(SyncMode::Off)].concat();
        assert_eq!(of(&[SyncMode::Off, SyncMode::On, SyncMode::Direct]), all);
    }
}

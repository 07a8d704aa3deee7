//! The traits through which a peer touches the world.
//!
//! The runtime is written against these; production adapters (`shoal-net`,
//! `shoal-store`, `shoal-engine`, the binary's clock) and simulated ones
//! implement them. One [`Ports`] value is handed to every actor.

mod clock;
mod compute;
mod compute_request;
mod connector;
mod disk;
mod output_selection;
mod programs;
mod remote;
mod rng;
mod rust_executor;
mod spawner;
mod spool;
mod store;
mod streams;
mod table_compute;
mod table_store;
mod transport;

use std::sync::Arc;

pub use clock::Clock;
pub use compute::{
    CommitSearch, Compute, Cut, Cutter, DescriptionDetail, FrameStream, LocalFiles, Planning, SourceDescription,
    TableFile, TableSource, TaskIo,
};
pub use compute_request::{ComputeRequest, UntypedMessage};
pub use connector::{
    Connector, Direction, Endpoint, Envelope, Fetch, FetchedRecords, Offsets, PartitionRecords, Record, RecordReader,
    RowWriter, TableDelivery, WriterSchema,
};
pub use disk::{Disk, DiskFile};
pub use futures::future::BoxFuture;
pub use output_selection::{BUCKETS_AT_ONCE_MAX, OutputSelection};
pub use programs::{AnswerEnd, ByteStream, Launch, Program, ProgramEvent, Programs};
pub use remote::{CredentialSource, RemoteFolder, RemoteStores};
pub use rng::Rng;
pub use rust_executor::RustExecutor;
pub use spawner::{Spawner, TaskHandle};
pub use spool::{CutterMemory, Spool};
pub use store::{RegisterPut, Store, StoreUsage, WritePriority};
pub use streams::{
    Cleaning, Intake, KnownRows, LiveCompute, LiveStore, Merge, Records, RejectedRecord, Rows, Step, StepInput, StepIo,
    StepOutput, ViewClocks,
};
pub use table_compute::TableCompute;
pub use table_store::{FilePage, STAGING_FOLDER, StoredFile, TRASH_FOLDER, TableStore};
pub use transport::{Flow, FlowReader, FlowWriter, Inbound, Reply, Transport, TransportStats};

/// Everything that a peer's actors may touch.
#[derive(Clone)]
pub struct Ports {
    pub transport: Arc<dyn Transport>,
    pub store: Arc<dyn Store>,
    pub compute: Arc<dyn Compute>,
    /// `None` where no Rust task is planned or run.
    pub rust: Option<Arc<dyn RustExecutor>>,
    pub clock: Arc<dyn Clock>,
    pub rng: Arc<dyn Rng>,
    pub spawner: Arc<dyn Spawner>,
    /// Local files as tables: only where one peer is the whole mesh.
    pub files: Option<Arc<dyn LocalFiles>>,
    /// Connects sources and sinks to brokers and web hooks. `None` where the peer has no engine.
    pub connector: Option<Arc<dyn Connector>>,
}

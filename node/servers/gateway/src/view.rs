//! The JSON shapes of the gateway and of `--json`: ids as text, states as
//! words, so that people and `jq` can read them.

mod background;
mod error;
mod examination;
mod garbage;
mod health;
mod job;
mod job_details;
mod key;
mod limits;
mod moving;
mod object;
mod plan;
mod recovery;
mod rows;
mod run;
mod run_report;
mod scrub;
mod settings;
mod status;
mod stream;
mod transfer;
mod usage;

pub use background::LoopView;
pub use error::{ErrorView, kind};
pub use examination::ExaminationView;
pub use garbage::{GcView, MemberGcView};
pub use health::{ConditionView, DiskView, HealthProgressView, HealthView, LastScrubView, MemberHealthView};
pub use job::{EventView, JobStateView, JobView, TimedEvent};
pub use job_details::{JobDetailsView, ListedJobView, RemovedJobsView, WaitView};
pub use key::{AdoptionView, KeyView, NewKeyView};
pub use limits::LimitsView;
pub use moving::{MeshMovingView, MovingView};

pub use object::{BucketView, ChunkView, ManifestView, ObjectPage, ObjectView, StoredView, VersionPage, VersionView};
pub use plan::{PlanInputView, PlanStageView, PlanView};
pub use recovery::{RecoveryMemberView, RecoveryProgressView, RecoveryView};
pub use rows::{ColumnView, RowsView};
pub use run::{LogView, RunFeed, RunFile, RunRequest};
pub use run_report::RunReport;
pub use scrub::{MemberScrubView, ScrubView};
pub use settings::SettingsView;
pub use shoal_runtime::PlacementReport;
pub use status::{LayoutMemberView, LayoutView, MemberView, RemoteCacheView, StatusView};
pub use stream::{OwnedStreamView, StreamView};
pub use transfer::{TransferProgressView, TransferView};
pub use usage::{LinkView, UsageView};

//! Makes the guest a program that ships its code, and the members peers of `shoal up`.
//!
//! A simulated worker fetches the executable's chunks, and then runs the program's functions inside its peer.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};
use std::time::Duration;

use futures::future::{BoxFuture, FutureExt};
use shoal_ports::{Clock, TaskIo};
use shoal_runtime::{PackedShipment, Peer, ShipmentHost};
use shoal_tasks::Tasks;
use shoal_types::{ChunkId, Error, Executable, ExecutablePlatform, Result, Shipment, WorkerLimits};

use crate::host::HostId;

const SHIPMENT_ID: &str = "5eed";

/// The part that each host plays from its next start.
#[derive(Debug, Clone, Default)]
pub(crate) struct ShippingRoles {
    pub(super) roles: BTreeMap<HostId, Role>,
    /// Counts how often any peer has prepared the shipment.
    pub(super) preparations: Arc<AtomicU32>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Role {
    Ships,
    DoesNotShip,
    /// A peer of `shoal up` whose worker takes so long to start.
    Fit(Duration),
    OtherProcessor,
    WithoutExec,
}

/// The role of one peer that is starting.
pub(super) struct ShippingPeer {
    role: Role,
    preparations: Arc<AtomicU32>,
    clock: Arc<dyn Clock>,
}

impl ShippingRoles {
    pub(super) fn of(&self, host: HostId, clock: &Arc<dyn Clock>) -> ShippingPeer {
        let role = self.roles.get(&host).copied().unwrap_or(Role::DoesNotShip);
        ShippingPeer { role, preparations: self.preparations.clone(), clock: clock.clone() }
    }
}

impl ShippingPeer {
    pub(super) fn has_engine(&self) -> bool {
        !matches!(self.role, Role::Ships | Role::DoesNotShip)
    }

    /// An unfit peer has no functions, so a task that reaches it fails its job.
    pub(super) fn tasks(&self, program: Tasks) -> Tasks {
        match self.role {
            Role::Ships => program.with_shipment_id(Some(SHIPMENT_ID.into())),
            Role::DoesNotShip | Role::Fit(_) => program,
            Role::OtherProcessor | Role::WithoutExec => Tasks::new(),
        }
    }

    pub(super) fn attach(self, peer: &Peer) {
        match self.role {
            Role::Ships => peer.ship_code(packed_shipment()),
            Role::Fit(_) | Role::OtherProcessor => peer.host_shipments(Arc::new(self)),
            Role::DoesNotShip | Role::WithoutExec => {}
        }
    }
}

impl ShipmentHost for ShippingPeer {
    fn prepare(&self, shipment: Arc<Shipment>, io: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<()>> {
        assert!(shipment.chunks().next().is_some(), "a host is asked about code that is not stored");
        self.preparations.fetch_add(1, Relaxed);
        let role = self.role;
        let clock = self.clock.clone();
        async move {
            let Role::Fit(start) = role else { return Err(Error::invalid("it has another processor", "")) };
            for chunk in &shipment.executables[0].chunks {
                io.read_chunk(chunk.id, None).await?;
            }
            clock.sleep(start).await;
            Ok(())
        }
        .boxed()
    }
}

fn packed_shipment() -> PackedShipment {
    let platform = ExecutablePlatform { system: "linux".into(), processor: "x86_64".into(), loader: None, glibc: None };
    let hash = ChunkId::from_bytes([0; 32]);
    let shipment = Shipment {
        variables: std::collections::BTreeMap::new(),
        id: SHIPMENT_ID.into(),
        program: "program".into(),
        built_ms: 0,
        executables: vec![Executable { platform, hash, bytes: 4, chunks: Vec::new(), functions: None }],
        registry: 0,
        limits: WorkerLimits::default(),
    };
    PackedShipment { shipment, pieces: vec![vec!["code".into()]] }
}

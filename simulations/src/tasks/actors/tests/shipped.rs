//! Shipped actors: which build runs them, and how long its executable is kept. Workers are replaced by function calls.

use std::panic::AssertUnwindSafe;

use shoal_ports::{Spawner, TaskHandle, TaskIo};
use shoal_runtime::{HeldChunks, ShippedActorRunner, TemporaryStore, TurnInput, TurnOutput};
use shoal_tasks::{StoredState, TaskCompute, TaskComputeConfig, TaskThreads};
use shoal_types::{ChunkId, Executable, ExecutablePlatform, PeerId, Shipment, WorkerLimits};

use super::*;
use crate::host::{Death, HostId};

const SECOND: Duration = Duration::from_secs(1);

/// The time in which unused code is deleted.
const COLLECTION: Duration = Duration::from_secs(100);

/// The peers with an engine, and a guest that runs build 0 in its own process.
const MEMBERS: [HostId; 3] = [HostId(0), HostId(1), HostId(2)];
const LIBRARY: HostId = HostId(3);

/// The builds with version 2: one can upgrade a state, and the other cannot.
const UPGRADING: u8 = 3;
const BROKEN: u8 = 4;

/// Marks an upgrade in a log.
const UPGRADE: u8 = 99;

/// Lists the build that has run each change.
#[derive(Default, Serialize, Deserialize)]
struct Log<const BUILD: u8>(Vec<u8>);

#[derive(Serialize, Deserialize)]
enum Entry {
    Add,
    /// Sets an alarm, which sends `Add` to `logs/copy`.
    CopyLater,
    Read,
}

impl<const BUILD: u8> Actor for Log<BUILD> {
    const CLASS: &'static str = "Log";
    const VERSION: u32 = if BUILD < UPGRADING { 1 } else { 2 };
    type Message = Entry;
    type Reply = Vec<u8>;

    fn handle(&mut self, entry: Entry, context: &mut ActorContext) -> Vec<u8> {
        match entry {
            Entry::Add => self.0.push(BUILD),
            Entry::CopyLater => context.set_alarm(COLLECTION),
            Entry::Read => {}
        }
        self.0.clone()
    }

    fn alarm(&mut self, context: &mut ActorContext) {
        context.send::<Self>("logs/copy", Entry::Add);
    }

    fn upgrade(stored: StoredState<'_>) -> Result<Self> {
        match BUILD {
            BROKEN => Err(Error::invalid("no upgrade", "")),
            _ => Ok(Self([stored.read::<Vec<u8>>()?, vec![UPGRADE]].concat())),
        }
    }
}

fn tasks<const BUILD: u8>() -> Tasks {
    Tasks::new().actor::<Log<BUILD>>()
}

/// Runs a turn on the calling thread.
struct Inline;

impl TaskThreads for Inline {
    fn start(&self, work: Box<dyn FnOnce() + Send>) -> BoxFuture<'static, Result<()>> {
        work();
        futures::future::ok(()).boxed()
    }

    fn block_on(&self, _: BoxFuture<'static, ()>) {
        unreachable!("a turn does not wait");
    }
}

impl Spawner for Inline {
    fn spawn(&self, _: &'static str, _: BoxFuture<'static, ()>) -> TaskHandle {
        unreachable!("a turn spawns nothing");
    }

    fn blocking(&self, work: Box<dyn FnOnce() + Send>) {
        work();
    }
}

/// Reads the executable from the mesh for each turn. Its one byte is the number of the build.
struct Workers {
    world: World,
    peer: PeerId,
    chunks: TemporaryStore,
}

impl ShippedActorRunner for Workers {
    fn fitness(&self, _: Arc<Shipment>, _: Arc<dyn TaskIo>) -> BoxFuture<'static, Result<()>> {
        futures::future::ok(()).boxed()
    }

    fn run_turn(
        &self,
        shipment: Arc<Shipment>,
        turn: TurnInput,
        _: Arc<dyn TaskIo>,
    ) -> BoxFuture<'static, Result<TurnOutput>> {
        let chunks = self.chunks.clone();
        let mut config = TaskComputeConfig {
            peer: self.peer,
            tasks: Tasks::new(),
            threads: Arc::new(Inline),
            spawner: Arc::new(Inline),
            clock: Arc::new(outside(&self.world)),
            memory_bytes: u64::MAX,
            spill_dir: None,
            small_chunks: None,
        };
        Box::pin(async move {
            let build = chunks.get(shipment.executables[0].hash).await?[0];
            config.tasks = [tasks::<0>, tasks::<1>, tasks::<2>, tasks::<3>, tasks::<4>][usize::from(build)]();
            TaskCompute::new(config).actor_runner().run(turn).await
        })
    }
}

fn outside(world: &World) -> Outside {
    Outside { world: world.clone(), random: Mutex::new(world.random(&[1])) }
}

fn peer_at(world: &World, host: HostId) -> Peer {
    world.state().hosts[host.index()].running.as_ref().unwrap().peer.clone().unwrap()
}

/// Kills all members, and starts them as peers of `shoal up`. The first has no workers.
async fn restart_members(world: &World) {
    world.state().tasks = None;
    for host in MEMBERS {
        world.crash(host, Death::Kill);
    }
    world.sleep(SECOND).await;
    for host in MEMBERS {
        world.start(host);
    }
    world.sleep(10 * SECOND).await;
    for host in MEMBERS {
        let peer = peer_at(world, host);
        let chunks = peer.temporary_store();
        if host != MEMBERS[0] {
            peer.host_shipped_actors(Arc::new(Workers { world: world.clone(), peer: peer.id(), chunks }));
        }
        peer.host_named_actors(None);
    }
}

/// One run of a shipping program. A higher build was built later.
struct Program<const BUILD: u8> {
    client: Arc<ActorClient>,
    executable: HeldChunks,
}

impl<const BUILD: u8> Program<BUILD> {
    async fn start(world: &World) -> Result<Self> {
        let executable = peer_at(world, MEMBERS[0]).temporary_store().put(vec![BUILD].into()).await?;
        let platform =
            ExecutablePlatform { system: "linux".into(), processor: "any".into(), loader: None, glibc: None };
        let chunks = executable.chunks.clone();
        let shipment = Arc::new(Shipment {
            variables: std::collections::BTreeMap::new(),
            id: BUILD.to_string(),
            program: "log".into(),
            built_ms: BUILD.into(),
            executables: vec![Executable { platform, hash: chunks[0].id, bytes: 1, chunks, functions: None }],
            registry: 0,
            limits: WorkerLimits::default(),
        });
        let client = plain_client(world);
        client.ship(&tasks::<BUILD>(), move || futures::future::ok(Some(shipment.clone())).boxed());
        Ok(Self { client, executable })
    }

    async fn call(&self, name: &str, entry: Entry) -> Result<Vec<u8>> {
        self.client.handle::<Log<BUILD>>(name)?.call(entry).await
    }

    /// Ends its lease, and returns the chunk of its executable.
    fn exit(self) -> ChunkId {
        self.executable.chunks[0].id
    }
}

fn plain_client(world: &World) -> Arc<ActorClient> {
    ActorClient::new(Box::new(outside(world)), Arc::new(outside(world)), world.now().as_nanos() << 32)
}

async fn call_without_shipping<const BUILD: u8>(world: &World, name: &str, entry: Entry) -> Result<Vec<u8>> {
    world.sleep(SECOND).await;
    plain_client(world).handle::<Log<BUILD>>(name)?.call(entry).await
}

async fn is_kept(world: &World, executable: ChunkId) -> bool {
    !peer_at(world, MEMBERS[0]).temporary_store().is_deleted(executable).await.unwrap()
}

fn check(test: impl AsyncFn(&World) -> Result<()> + Sync) {
    for seed in seeds::sample_of(1, 1..=10) {
        let run = SimulatedMesh::new(tasks::<0>(), seed).peers(3).simulate(Some(LIBRARY), async |world, _| {
            world.until_formed().await;
            world.sleep(5 * SECOND).await;
            restart_members(&world).await;
            let outcome = AssertUnwindSafe(test(&world)).catch_unwind().await;
            outcome.unwrap_or_else(|_| Err(Error::bug(crate::panics::take().unwrap_or_default())))
        });
        assert_eq!(run.err(), None, "seed {seed}");
    }
}

#[test]
fn an_actor_moves_to_shipping_and_to_newer_builds_but_never_back() {
    check(async |world| {
        assert_eq!(call_without_shipping::<0>(world, "logs/a", Entry::Add).await?, [0]);
        let first = Program::<1>::start(world).await?;
        assert_eq!(first.call("logs/a", Entry::Add).await?, [0, 1]);
        assert_eq!(call_without_shipping::<0>(world, "logs/a", Entry::Add).await?, [0, 1, 1]);
        assert_eq!(Program::<2>::start(world).await?.call("logs/a", Entry::Add).await?, [0, 1, 1, 2]);
        let refusal = Program::<BROKEN>::start(world).await?.call("logs/a", Entry::Add).await.unwrap_err();
        assert!(refusal.to_string().contains("the actor keeps its code"), "{refusal}");
        assert_eq!(first.call("logs/a", Entry::Add).await?, [0, 1, 1, 2, 2]);
        Program::<UPGRADING>::start(world).await?.call("logs/a", Entry::Read).await?;
        assert_eq!(first.call("logs/a", Entry::Add).await?, [0, 1, 1, 2, 2, UPGRADE, UPGRADING]);
        Ok(())
    });
}

#[test]
fn an_actor_takes_offered_code_without_a_call() {
    check(async |world| {
        Program::<1>::start(world).await?.call("logs/a", Entry::Add).await?;
        Program::<2>::start(world).await?.client.offer_code::<Log<2>>("logs/a").await?;
        assert_eq!(call_without_shipping::<0>(world, "logs/a", Entry::Add).await?, [1, 2]);
        Ok(())
    });
}

#[test]
fn a_program_that_does_not_ship_takes_an_actor_back_with_a_higher_version() {
    check(async |world| {
        let shipping = Program::<1>::start(world).await?;
        shipping.call("logs/a", Entry::Add).await?;
        world.crash(LIBRARY, Death::Kill);
        world.sleep(SECOND).await;
        world.state().tasks = Some(tasks::<UPGRADING>());
        world.start(LIBRARY);
        world.sleep(10 * SECOND).await;
        assert_eq!(call_without_shipping::<UPGRADING>(world, "logs/a", Entry::Read).await?, [1, UPGRADE]);
        assert_eq!(shipping.call("logs/a", Entry::Add).await?, [1, UPGRADE, UPGRADING]);
        Ok(())
    });
}

#[test]
fn an_alarm_and_its_letter_outlive_the_program_and_a_restart_of_all_peers() {
    check(async |world| {
        Program::<1>::start(world).await?.call("logs/copy", Entry::Add).await?;
        Program::<2>::start(world).await?.call("logs/a", Entry::CopyLater).await?;
        world.crash(LIBRARY, Death::Kill);
        restart_members(world).await;
        world.sleep(COLLECTION + 10 * SECOND).await;
        assert_eq!(call_without_shipping::<0>(world, "logs/copy", Entry::Read).await?, [1, 2]);
        Ok(())
    });
}

#[test]
fn an_executable_is_kept_until_its_last_actor_is_replaced_or_removed() {
    check(async |world| {
        let first = Program::<1>::start(world).await?;
        first.call("logs/a", Entry::Add).await?;
        first.call("logs/b", Entry::Add).await?;
        let second = Program::<2>::start(world).await?;
        second.call("logs/a", Entry::Add).await?;
        let broken = Program::<BROKEN>::start(world).await?;
        broken.call("logs/a", Entry::Add).await.unwrap_err();
        let executables = [first.exit(), second.exit(), broken.exit()];
        let kept = async || {
            world.sleep(COLLECTION).await;
            futures::future::join_all(executables.map(|executable| is_kept(world, executable))).await
        };
        assert_eq!(kept().await, [true, true, false]);
        Program::<2>::start(world).await?.call("logs/b", Entry::Add).await?;
        peer_at(world, MEMBERS[0]).remove_named_actor("logs/a").await?;
        assert_eq!(kept().await, [false, true, false]);
        peer_at(world, MEMBERS[0]).remove_named_actor("logs/b").await?;
        assert_eq!(kept().await, [false; 3]);
        Ok(())
    });
}

#[test]
fn code_that_an_actor_takes_during_its_collection_is_kept() {
    check(async |world| {
        let program = Program::<1>::start(world).await?;
        let buckets = Vec::from_iter((0..16).map(|number| format!("logs-{number}")));
        let races = buckets.iter().zip(0..).map(async |(bucket, number)| {
            let old = format!("{bucket}/old");
            world.sleep(number * SECOND / 4).await;
            program.call(&old, Entry::Add).await?;
            world.sleep(15 * SECOND).await;
            // The collection begins five seconds after the removal.
            peer_at(world, MEMBERS[0]).remove_named_actor(&old).await?;
            world.sleep(Duration::from_millis(4_976 + 2 * u64::from(number))).await;
            program.call(&format!("{bucket}/new"), Entry::Add).await
        });
        try_join_all(races).await?;
        world.sleep(15 * SECOND).await;
        for bucket in buckets {
            let span = shoal_types::RegisterSpan::under(
                shoal_types::RegisterKind::Object,
                &format!("{}/actor-code/{bucket}/", shoal_types::BucketName::SYSTEM),
            );
            let page = peer_at(world, MEMBERS[0]).backup_page(&span, None, false).await?;
            assert_eq!(page.records.len(), 1, "{bucket}");
        }
        Ok(())
    });
}

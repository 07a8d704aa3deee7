//! A bank changes its code and is backed up while its peers fail. Each backup is restored into a new mesh.

use futures::{StreamExt, stream};
use shoal_actor::{HoldChange, HoldKind};
use shoal_runtime::{BackupRecord, SystemRecord};
use shoal_types::{RegisterKind, RegisterSpan};

use super::*;
use crate::host::Death;

const SECOND: Duration = Duration::from_secs(1);
const BACKUPS: usize = 2;

/// The old code counts euros, and the new code cents.
#[derive(Default, Serialize, Deserialize)]
struct Savings<const IS_NEW: bool>(i64);

#[derive(Serialize, Deserialize)]
enum Request {
    /// Pays the first account, which passes the money on to the next ones.
    Pay {
        route: Vec<u64>,
        euros: i64,
    },
    Receive {
        route: Vec<u64>,
        euros: i64,
    },
    Read,
}

impl<const IS_NEW: bool> Actor for Savings<IS_NEW> {
    const CLASS: &'static str = "Savings";
    const VERSION: u32 = 1 + IS_NEW as u32;
    type Message = Request;
    /// The balance in cents.
    type Reply = i64;

    fn handle(&mut self, request: Request, context: &mut ActorContext) -> i64 {
        let unit = if IS_NEW { 100 } else { 1 };
        if let Request::Receive { euros, .. } = &request {
            self.0 += euros * unit;
        }
        if let Request::Pay { mut route, euros } | Request::Receive { mut route, euros } = request
            && let Some(next) = route.pop()
        {
            self.0 -= euros * unit;
            context.send::<Savings<false>>(&account(next), Request::Receive { route, euros });
        }
        self.0 * 100 / unit
    }

    fn upgrade(stored: shoal_tasks::StoredState<'_>) -> Result<Self> {
        stored.read::<i64>().map(|euros| Self(euros * 100))
    }
}

fn program<const IS_NEW: bool>() -> Tasks {
    Tasks::new().actor::<Savings<IS_NEW>>()
}

async fn ask<T: Send + 'static, F: Future<Output = Result<T>> + Send + 'static>(
    world: &World,
    random: &mut Random,
    request: impl FnOnce(Peer) -> F,
) -> Option<T> {
    at_any_peer(world, random, request).await?.ok()
}

/// Reads the accounts slowly, as `shoal backup` reads many pages. It returns `None` after any failure.
async fn back_up(world: &World, random: &mut Random) -> Option<Vec<BackupRecord>> {
    let id = random.next_u64().to_string();
    let change = |change: HoldChange| async move |peer: Peer| peer.change_actor_holds(change).await;
    let place = HoldChange::Place { id: id.clone(), kind: HoldKind::Letters, prefix: String::new() };
    ask(world, random, change(place)).await?;
    let mut records = Vec::new();
    for number in 0..ACCOUNTS {
        let span = RegisterSpan::under(RegisterKind::Object, &(SystemRecord::ActorHead.path() + &account(number)));
        records.extend(ask(world, random, async move |it| it.backup_page(&span, None, false).await).await?.records);
        world.sleep(2 * SECOND).await;
    }
    let was_held = ask(world, random, change(HoldChange::Renew { id: id.clone() })).await?.is_changed;
    ask(world, random, change(HoldChange::Release { id })).await;
    was_held.then_some(records)
}

/// Reads all accounts once their messages have arrived.
async fn sum(world: &World) -> Result<i64> {
    world.sleep(150 * SECOND).await;
    let reads = (0..ACCOUNTS).map(|number| (account(number), Request::Read)).collect();
    run_client::<Savings<false>>(world, 0, reads).await?.into_iter().map(|call| call.reply).sum()
}

/// Returns the backups, and the sum of the running bank.
async fn operate(world: World, calm: Duration) -> Result<(Vec<Vec<BackupRecord>>, i64)> {
    let mut random = world.random(&[1]);
    let mut payment = || {
        let route = (0..3).map(|_| random.below(ACCOUNTS)).collect();
        (account(random.below(ACCOUNTS)), Request::Pay { route, euros: 1 + random.below(1_000) as i64 })
    };
    let clients: Vec<_> =
        (1..=3).map(|it| run_client::<Savings<false>>(&world, it, (0..10).map(|_| payment()).collect())).collect();
    let operator = async {
        let (mut random, mut backups) = (world.random(&[2]), Vec::new());
        while backups.len() < BACKUPS {
            world.sleep(4 * SECOND).await;
            backups.extend(back_up(&world, &mut random).await);
            // Each peer that restarts from now on has the new code.
            world.state().tasks = Some(program::<true>());
        }
        world.sleep(calm.saturating_sub(world.now())).await;
        for host in world.hosts() {
            world.crash(host, Death::Kill);
            world.sleep(SECOND).await;
            world.start(host);
            world.sleep(10 * SECOND).await;
        }
        backups
    };
    let (paid, backups) = futures::future::join(try_join_all(clients), operator).await;
    paid?;
    Ok((backups, sum(&world).await?))
}

/// Returns the sums of the running bank and of its restored backups.
fn sums(seed: u64, planted: Option<InjectedMemberBug>) -> Vec<i64> {
    let mesh = SimulatedMesh { planted, ..SimulatedMesh::new(program::<false>(), seed).peers(4).faults(8) };
    let run = mesh.run_client(|world, faults| async move {
        world.until_formed().await;
        let (calm, _) = faults.schedule_chaos(&world);
        Ok(vec![operate(world, calm).await?])
    });
    let (backups, running) = run.unwrap_or_else(|error| panic!("seed {seed}: {error}")).results.remove(0);
    let restore = |records: Vec<BackupRecord>| {
        let run = SimulatedMesh::new(program::<true>(), seed).peers(1).run_client(|world, _| async move {
            world.until_formed().await;
            for record in records {
                let body = stream::iter([record.head()]).boxed();
                let restore = async move |peer: Peer| peer.restore_record(body).await;
                at_any_peer(&world, &mut world.random(&[3]), restore).await.ok_or(Error::Cancelled)??;
            }
            Ok(vec![sum(&world).await?])
        });
        run.unwrap_or_else(|error| panic!("seed {seed}: {error}")).results[0]
    };
    std::iter::once(running).chain(backups.into_iter().map(restore)).collect()
}

#[test]
fn a_bank_that_changes_its_code_keeps_its_sum_in_every_backup() {
    for seed in seeds::sample_of(1, 1..=200) {
        assert_eq!(sums(seed, None), [0; 1 + BACKUPS], "seed {seed}");
    }
}

#[test]
#[ignore = "planted bugs: .ci/planted runs it"]
fn a_backup_that_holds_no_messages_is_found() {
    let found = (1..=20).find(|seed| sums(*seed, Some(InjectedMemberBug::IgnoresActorHolds)) != [0; 1 + BACKUPS]);
    assert_eq!(found.map(|seed| sums(seed, None)), Some(vec![0; 1 + BACKUPS]), "seed {found:?}");
}

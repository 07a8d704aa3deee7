//! Messages and alarms while the peers change from an old program to a new one.

use std::panic::AssertUnwindSafe;

use super::*;
use crate::host::{Death, HostId};

const MINUTE: Duration = Duration::from_secs(60);
const HOSTS: [HostId; 3] = [HostId(0), HostId(1), HostId(2)];

/// A digit that the old program cannot deserialize if it is odd.
#[derive(Serialize, Deserialize)]
#[serde(try_from = "u8")]
struct Digit<const IS_NEW: bool>(u8);

impl<const IS_NEW: bool> TryFrom<u8> for Digit<IS_NEW> {
    type Error = &'static str;

    fn try_from(digit: u8) -> Result<Self, Self::Error> {
        if IS_NEW || digit.is_multiple_of(2) { Ok(Self(digit)) } else { Err("an odd digit") }
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Ledger<const IS_NEW: bool>(Vec<u8>);

impl<const IS_NEW: bool> Actor for Ledger<IS_NEW> {
    const CLASS: &'static str = "Ledger";
    type Message = Option<Digit<IS_NEW>>;
    type Reply = Vec<u8>;

    fn handle(&mut self, digit: Self::Message, _: &mut ActorContext) -> Vec<u8> {
        self.0.extend(digit.map(|digit| digit.0));
        self.0.clone()
    }
}

#[derive(Default, Serialize, Deserialize)]
struct Till;

impl Actor for Till {
    const CLASS: &'static str = "Till";
    type Message = (String, Vec<u8>);
    type Reply = ();

    fn handle(&mut self, (ledger, digits): Self::Message, context: &mut ActorContext) {
        digits.into_iter().for_each(|digit| context.send::<Ledger<true>>(&ledger, Some(Digit(digit))));
    }
}

/// Counts its alarms, which panic in the old program.
#[derive(Default, Serialize, Deserialize)]
struct Timer<const IS_NEW: bool>(u32);

impl<const IS_NEW: bool> Actor for Timer<IS_NEW> {
    const CLASS: &'static str = "Timer";
    /// Whether to set the alarm.
    type Message = bool;
    type Reply = u32;

    fn handle(&mut self, sets_alarm: bool, context: &mut ActorContext) -> u32 {
        if sets_alarm {
            context.set_alarm(Duration::ZERO);
        }
        self.0
    }

    fn alarm(&mut self, _: &mut ActorContext) {
        self.0 += 1;
        if !IS_NEW {
            std::panic::resume_unwind(Box::new("the old alarm"));
        }
    }
}

fn program<const IS_NEW: bool>() -> Tasks {
    Tasks::new().actor::<Ledger<IS_NEW>>().actor::<Till>().actor::<Timer<IS_NEW>>()
}

fn peer(world: &World) -> Peer {
    world.state().hosts[0].running.as_ref().unwrap().peer.clone().unwrap()
}

/// One request works for a limited time, so clients repeat it.
async fn discard(world: &World, from: &str, to: &str) -> Result<u64> {
    let mut total = 0;
    while let discarded @ 1.. = peer(world).discard_unreadable_calls(from, to).await? {
        total += discarded;
    }
    Ok(total)
}

async fn deploy(world: &World, host: HostId) {
    world.crash(host, Death::Kill);
    world.sleep(Duration::from_secs(1)).await;
    world.state().tasks = Some(program::<true>());
    world.start(host);
    world.sleep(Duration::from_secs(15)).await;
}

struct Shop(Arc<ActorClient>);

impl Shop {
    async fn sell(&self, till: &str, ledger: &str, digits: &[u8]) -> Result<()> {
        self.0.handle::<Till>(till)?.call((ledger.into(), digits.into())).await
    }

    async fn read(&self, ledger: &str) -> Result<Vec<u8>> {
        self.0.handle::<Ledger<true>>(ledger)?.call(None).await
    }
}

fn check(test: impl AsyncFn(&World, Shop) -> Result<()> + Sync) {
    for seed in seeds::sample_of(1, 1..=30) {
        let run = SimulatedMesh::new(program::<false>(), seed).peers(3).simulate(None, async |world, _| {
            world.until_formed().await;
            let outside = || Outside { world: world.clone(), random: Mutex::new(world.random(&[1])) };
            let shop = Shop(ActorClient::new(Box::new(outside()), Arc::new(outside()), 1));
            let outcome = AssertUnwindSafe(test(&world, shop)).catch_unwind().await;
            outcome.unwrap_or_else(|_| Err(Error::bug(crate::panics::take().unwrap_or_default())))
        });
        assert_eq!(run.err(), None, "seed {seed}");
    }
}

#[test]
fn unreadable_messages_wait_for_a_rolling_deployment_and_arrive_once_in_order() {
    check(async |world, shop| {
        shop.sell("shop/till/1", "shop/a", &[2, 3, 4]).await?;
        shop.sell("shop/till/1", "shop/b", &[6]).await?;
        world.sleep(MINUTE / 2).await;
        shop.sell("shop/till/2", "shop/a", &[8]).await?;
        world.sleep(Duration::from_secs(5)).await;
        assert_eq!((shop.read("shop/a").await?, shop.read("shop/b").await?), (vec![2, 8], vec![6]));
        let till = peer(world).named_actors("shop/till/1", None).await?.actors.remove(0);
        assert_eq!((till.unsent, till.unsent_to), (2, vec!["shop/a".to_owned()]));
        assert!(till.failure.is_some_and(|failure| failure.contains("held back for newer code")));

        deploy(world, HOSTS[2]).await;
        world.sleep(MINUTE / 2).await;
        assert_eq!(shop.read("shop/a").await?, [2, 8, 3, 4], "one new peer is enough");
        for (host, digit) in HOSTS.into_iter().zip([5, 7, 9]) {
            shop.sell("shop/till/1", "shop/a", &[digit, 0]).await?;
            deploy(world, host).await;
        }
        world.sleep(MINUTE / 2).await;
        assert_eq!(shop.read("shop/a").await?, [2, 8, 3, 4, 5, 0, 7, 0, 9, 0]);
        Ok(())
    });
}

#[test]
fn discarding_drops_only_the_unreadable_messages_of_one_pair() {
    check(async |world, shop| {
        shop.sell("shop/till", "shop/a", &[1, 2, 3, 5, 6, 7]).await?;
        shop.sell("shop/till", "shop/b", &[9]).await?;
        assert_eq!(discard(world, "shop/till", "shop/a").await?, 4);
        shop.sell("shop/till", "shop/a", &[8]).await?;
        assert_eq!(discard(world, "shop/till", "shop/a").await?, 0);
        deploy(world, HOSTS[1]).await;
        world.sleep(MINUTE / 2).await;
        assert_eq!((shop.read("shop/a").await?, shop.read("shop/b").await?), (vec![2, 6, 8], vec![9]));
        Ok(())
    });
}

#[test]
fn an_alarm_that_panics_stays_set_until_newer_code_runs_it_once() {
    check(async |world, shop| {
        let timer = shop.0.handle::<Timer<true>>("shop/timer")?;
        timer.call(true).await?;
        world.sleep(MINUTE / 2).await;
        assert_eq!(timer.call(false).await?, 0);
        let listed = peer(world).named_actors("shop/", None).await?.actors.remove(0);
        assert!(listed.alarm_ms.is_some() && listed.failure.is_some(), "{listed:?}");
        for host in HOSTS {
            deploy(world, host).await;
        }
        world.sleep(MINUTE).await;
        assert_eq!(timer.call(false).await?, 1);
        Ok(())
    });
}

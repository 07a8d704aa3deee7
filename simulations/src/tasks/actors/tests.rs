mod backups;
mod deployment;
mod jobs;
mod replies;
mod shipped;

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};
use shoal_runtime::InjectedMemberBug;
use shoal_tasks::{ActorContext, Tasks};

use super::*;
use crate::seeds;

const ACCOUNTS: u64 = 4;

/// It begins without money, and may owe some.
#[derive(Default, Serialize, Deserialize)]
struct Account {
    balance: i64,
    /// The ids of its payments, in their order.
    paid: Vec<u64>,
    later: Vec<(String, i64)>,
}

#[derive(Serialize, Deserialize)]
enum Order {
    Pay { id: u64, to: String, amount: i64, is_delayed: bool },
    Receive(i64),
    Read,
}

impl Actor for Account {
    const CLASS: &'static str = "Account";
    type Message = Order;
    type Reply = (i64, Vec<u64>);

    fn handle(&mut self, order: Order, context: &mut ActorContext) -> Self::Reply {
        match order {
            Order::Pay { id, to, amount, is_delayed } => {
                self.balance -= amount;
                self.paid.push(id);
                if is_delayed {
                    self.later.push((to, amount));
                    context.set_alarm(Duration::from_secs(15));
                } else {
                    context.send::<Self>(&to, Order::Receive(amount));
                }
            }
            Order::Receive(amount) => self.balance += amount,
            Order::Read => {}
        }
        (self.balance, self.paid.clone())
    }

    fn alarm(&mut self, context: &mut ActorContext) {
        self.later.drain(..).for_each(|(to, amount)| context.send::<Self>(&to, Order::Receive(amount)));
    }
}

fn account(number: u64) -> String {
    format!("bank/{number}")
}

/// Runs a bank, and returns the first promise that is broken.
fn broken_promise(seed: u64, planted: Option<InjectedMemberBug>) -> Option<String> {
    let (mut random, mut payments) = (Random::of(seed, &[]), Vec::new());
    let mut order = || {
        let (from, to, id) = (random.below(ACCOUNTS), random.below(ACCOUNTS), payments.len() as u64);
        let amount = 1 + random.below(1_000) as i64;
        let is_read = random.chance(0.25);
        payments.push((!is_read).then_some((from, to, amount)));
        let pay = Order::Pay { id, to: account(to), amount, is_delayed: random.chance(0.2) };
        (account(from), if is_read { Order::Read } else { pay })
    };
    let clients = (0..4).map(|_| (0..12).map(|_| order()).collect()).collect();
    let last = (0..ACCOUNTS).map(|number| (account(number), Order::Read)).collect();
    let mesh =
        SimulatedMesh { planted, ..SimulatedMesh::new(Tasks::new().actor::<Account>(), seed).peers(4).faults(12) };
    let run = match mesh.call_actors::<Account>(clients, last) {
        Ok(run) => run,
        Err(error) => return Some(error.to_string()),
    };
    check(&payments, &run.results).err().map(|what| format!("{what}\n{}", run.story))
}

fn check(payments: &[Option<(u64, u64, i64)>], calls: &[SimulatedCall<(i64, Vec<u64>)>]) -> Result<(), String> {
    let require = |holds: bool, what: &str| holds.then_some(()).ok_or_else(|| format!("{what}: {calls:#?}"));
    let mut answered = Vec::new();
    for call in calls {
        answered.push((call, call.reply.as_ref().map_err(|error| format!("{call:?} has failed: {error}"))?));
    }
    let (_, last) = answered.split_at(payments.len());
    for (number, (_, (balance, paid))) in (0..).zip(last) {
        let flows = payments
            .iter()
            .flatten()
            .map(|(from, to, it)| it * (i64::from(*to == number) - i64::from(*from == number)));
        require(*balance == flows.sum::<i64>(), "money is lost, or was paid twice")?;
        require(BTreeSet::from_iter(paid).len() == paid.len(), "a payment was made twice")?;
        let own: Vec<_> = answered.iter().enumerate().filter(|(_, (call, _))| call.actor == account(number)).collect();
        for (id, (call, (_, seen))) in &own {
            let is_payment = payments.get(*id).is_some_and(Option::is_some);
            require(paid.starts_with(seen), "an answer is not part of the final history")?;
            require(!is_payment || seen.last() == Some(&(*id as u64)), "a payment does not end its own history")?;
            let mut earlier = own.iter().filter(|(_, (other, _))| other.ended < call.began);
            require(
                earlier.all(|(_, (_, (_, before)))| before.len() <= seen.len()),
                "a call has missed an earlier one",
            )?;
        }
    }
    Ok(())
}

#[test]
fn a_bank_keeps_its_sum_and_each_account_one_history() {
    for seed in seeds::sample_of(2, 1..=200) {
        assert_eq!(broken_promise(seed, None), None, "seed {seed}");
    }
}

#[test]
fn a_bank_bears_clocks_that_are_ahead() {
    // In the first, a host would forget its callers. In the second, one sets an alarm by such a clock.
    for seed in [23, 88] {
        assert_eq!(broken_promise(seed, None), None, "seed {seed}");
    }
}

#[test]
#[ignore = "planted bugs: .ci/planted --all searches for it"]
fn a_host_that_overwrites_another_is_found() {
    let found = (1..=60).find(|seed| broken_promise(*seed, Some(InjectedMemberBug::OverwritesActors)).is_some());
    assert_eq!(found.map(|seed| broken_promise(seed, None)), Some(None), "seed {found:?}");
}

//! Calls count once although their replies have left the actor's head.

use super::*;

/// Large enough that a reply moves to an archive within a few turns.
const PADDING_BYTES: usize = 70_000;

#[derive(Default, Serialize, Deserialize)]
struct Ticket(u32);

impl Actor for Ticket {
    const CLASS: &'static str = "Ticket";
    type Message = ();
    type Reply = (u32, String);

    fn handle(&mut self, (): (), _: &mut ActorContext) -> Self::Reply {
        self.0 += 1;
        (self.0, " ".repeat(PADDING_BYTES))
    }
}

#[test]
fn each_caller_gets_a_ticket_of_its_own_from_archived_replies() {
    for seed in seeds::sample_of(1, 1..=100) {
        let calls = |count| vec![("shop/tickets".to_owned(), ()); count];
        let mesh = SimulatedMesh::new(Tasks::new().actor::<Ticket>(), seed).peers(4).faults(12).chunk_bytes(1 << 20);
        let run =
            mesh.call_actors::<Ticket>(vec![calls(6); 5], calls(1)).unwrap_or_else(|it| panic!("seed {seed}: {it}"));
        let tickets: Result<BTreeSet<u32>> = run.results.into_iter().map(|call| Ok(call.reply?.0)).collect();
        assert_eq!(tickets, Ok((1..=31).collect()), "seed {seed}\n{}", run.story);
    }
}

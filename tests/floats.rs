//! Sums of doubles depend on the order in which they are added: it is the same
//! on any number of peers, whatever they have read before, and whoever dies.

use crate::mesh::{Mesh, wait};
use crate::seeds;

/// Numbers of very different sizes, so that each order of adding them gives another sum.
fn doubles(rows: u64, from: u64) -> Vec<u8> {
    let mut text = String::from("g,v\n");
    let mut state = from.wrapping_mul(0x9E37_79B9_7F4A_7C15) | 1;
    for _ in 0..rows {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        let value = (state % 1_000_003) as f64 * 10f64.powi((state >> 32) as i32 % 12 - 6) / 7.0;
        text += &format!("{},{}{value:.16e}\n", state % 13, if state & 64 == 0 { "-" } else { "" });
    }
    text.into_bytes()
}

const SQL: &str =
    "SELECT g, sum(v) AS s, avg(v) AS a, stddev(v) AS d, count(*) AS n FROM 'data/*.csv' GROUP BY g ORDER BY g";

/// The answer, digit by digit, of a new mesh of so many peers.
fn answer(peers: usize, kill: bool) -> Vec<String> {
    let mut mesh = Mesh::of(peers);
    for part in 0..8 {
        let file = mesh.file(&format!("{part}.csv"), &doubles(60_000, part + 1));
        mesh.peers[0].ok(&["put", &file, &format!("data/{part}.csv")]);
    }
    let ask = |at: usize| mesh.peers[at].ok(&["sql", SQL, "--format", "csv"]);
    // The second time what was read is in memory.
    let mut answers = vec![ask(0), ask(0), ask(peers - 1)];
    if kill {
        mesh.peers[1].kill();
        answers.push(mesh.peers[0].ok(&["sql", SQL, "--format", "csv"]));
        wait("the death to be known", || {
            let status = mesh.peers[0].status()?;
            let alive = status["members"].as_array()?.iter().filter(|member| member["state"] == "alive").count();
            (alive < peers).then_some(())
        });
        answers.push(mesh.peers[0].ok(&["sql", SQL, "--format", "csv"]));
    }
    answers
}

#[test]
fn sums_of_doubles_are_the_same_to_the_last_bit_on_any_number_of_peers() {
    let mut answers = answer(1, false);
    answers.extend(seeds::sample([3, 7]).flat_map(|peers| answer(peers, true)));
    assert_eq!(answers[0].lines().count(), 14);
    for (at, other) in answers.iter().enumerate() {
        assert_eq!(*other, answers[0], "answer {at}");
    }
}

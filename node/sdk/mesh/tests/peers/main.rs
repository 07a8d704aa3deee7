//! Peers of `shoal-mesh` on real sockets and disks, one module per promise.

mod actors;
mod builds;
mod capabilities;
mod deaths;
mod diverted;
mod early_results;
mod failures;
mod files;
mod finished;
mod handles;
mod joining;
mod nesting;
mod objects;
mod pipelines;
mod platforms;
mod resources;
mod results;
mod spreading;
mod stored;
mod threads;

use std::collections::HashMap;
use std::time::Duration;

use shoal_mesh::{Chunk, Function, MapReduce, Mesh, MeshBuilder, Result, Tasks};

const WORDS: MapReduce<String, u64> = MapReduce::new("words");
const SQUARE: Function<u64, u64> = Function::new("square");

/// How long a test waits for what must come.
const PATIENCE: Duration = Duration::from_secs(120);

fn count_words(chunk: &Chunk) -> Result<HashMap<String, u64>> {
    let mut counts = HashMap::new();
    chunk.text()?.split_whitespace().for_each(|word| *counts.entry(word.to_owned()).or_default() += 1);
    Ok(counts)
}

fn tasks() -> Tasks {
    Tasks::new().map_reduce(WORDS, count_words, |a, b| a + b).function(SQUARE, |n| n * n)
}

fn peer(tasks: Tasks) -> MeshBuilder {
    Mesh::builder().tasks(tasks).temporary().listen(([127, 0, 0, 1], 0)).slots(2)
}

/// A mesh of these peers, once all have joined.
async fn mesh_of<const N: usize>(builders: [MeshBuilder; N]) -> [Mesh; N] {
    let mut peers: Vec<Mesh> = Vec::new();
    for builder in builders {
        let invite = peers.first().map(|first| first.invite().unwrap());
        peers.push(invite.into_iter().fold(builder, MeshBuilder::invite).start().await.unwrap());
    }
    for peer in &peers {
        tokio::time::timeout(PATIENCE, peer.wait_for_peers(N)).await.unwrap().unwrap();
    }
    peers.try_into().unwrap()
}

async fn wait_until(what: &str, holds: impl AsyncFn() -> bool) {
    let poll = async {
        while !holds().await {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(PATIENCE, poll).await.unwrap_or_else(|_| panic!("waited in vain for {what}"));
}

fn counts<const N: usize>(counts: [(&str, u64); N]) -> Vec<(String, u64)> {
    counts.map(|(word, count)| (word.to_owned(), count)).into()
}

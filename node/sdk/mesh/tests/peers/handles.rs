//! Broadcast values and cached datasets.

use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU32, Ordering::Relaxed};

use shoal_mesh::{
    Broadcast, BroadcastObject, Cached, Dataset, Error, FromObject, Function, Mesh, Pipeline, Sources, Tasks, Value,
};

use crate::{mesh_of, peer, wait_until};

type ScaleArgs = (Cached<u64>, Broadcast<Vec<u64>>, u32);

const SCALE: Pipeline<ScaleArgs, u64> = Pipeline::new("scale");
const BYTES: Pipeline<Cached<String>, usize> = Pipeline::new("bytes");
const LOOK_UP: Function<(BroadcastObject<Model>, usize), u8> = Function::new("look up");

static DECODED_MODELS: AtomicU32 = AtomicU32::new(0);

struct Model(Vec<u8>);

impl FromObject for Model {
    fn from_object(bytes: Vec<u8>) -> Result<Self, Box<dyn std::error::Error + Send + Sync>> {
        DECODED_MODELS.fetch_add(1, Relaxed);
        Ok(Self(bytes))
    }
}

fn scale(from: &Sources, (rows, factors, partitions): (Cached<u64>, Broadcast<Vec<u64>>, u32)) -> Dataset<u64> {
    let last = factors.get().len() - 1;
    from.partitions(partitions).cached(&rows).map(move |row| row * factors.get()[last])
}

fn bytes(from: &Sources, rows: Cached<String>) -> Dataset<usize> {
    from.cached(&rows).map(|row| row.len()).reduce(|a, b| a + b)
}

fn tasks() -> Tasks {
    // The function reads its handle on a thread of its own, as it would with rayon.
    let look_up = |(model, at): (BroadcastObject<Model>, usize)| std::thread::spawn(move || model.get().0[at]).join();
    Tasks::new().pipeline(SCALE, scale).pipeline(BYTES, bytes).function(LOOK_UP, move |input| look_up(input).unwrap())
}

fn serialized<T: Value>(handle: &impl Value) -> T {
    postcard::from_bytes(&postcard::to_vec(handle).unwrap()).unwrap()
}

async fn start_in(dir: &Path) -> Mesh {
    Mesh::builder().tasks(tasks()).dir(dir).listen(([127, 0, 0, 1], 0)).start().await.unwrap()
}

fn chunk_files(dir: &Path) -> Vec<PathBuf> {
    let files = walkdir::WalkDir::new(dir).into_iter().flatten().filter(|entry| entry.file_type().is_file());
    files.map(walkdir::DirEntry::into_path).filter(|path| path.iter().rev().nth(2) == Some("chunks".as_ref())).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn rows_keep_their_order_through_a_loop_with_any_partitions() {
    let [mesh, other] = mesh_of([peer(tasks()), peer(tasks())]).await;
    let factors = mesh.broadcast(&vec![2u64; 5_000]).await.unwrap();
    assert_eq!(factors.get().len(), 5_000);
    for count in [0, 2, 10_000] {
        let mut rows = mesh.cache_values(0..count).await.unwrap();
        for partitions in [3, 1, 7] {
            rows = mesh.cache(SCALE, (rows, factors.clone(), partitions)).await.unwrap();
        }
        assert_eq!(rows.len(), count);
        assert!(postcard::to_vec(&rows).unwrap().len() < 500);
        let adopted: Cached<u64> = other.adopt(&serialized(&rows)).await.unwrap();
        assert!(other.collect(&adopted).await.unwrap().into_iter().eq((0..count).map(|row| row * 8)));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_is_decoded_once_on_each_peer_whatever_happens_to_its_name() {
    let [mesh, _worker] = mesh_of([peer(Tasks::new()), peer(tasks())]).await;
    mesh.put_bytes("models/a", vec![7; 300_000]).await.unwrap();
    let model = mesh.broadcast_object::<Model>("models/a").await.unwrap();
    mesh.put_bytes("models/a", vec![255]).await.unwrap();
    for _ in 0..3 {
        assert_eq!(mesh.run(LOOK_UP, (0..8).map(|at| (model.clone(), at))).await.unwrap(), [7; 8]);
    }
    assert_eq!(DECODED_MODELS.load(Relaxed), 2);
    assert!(mesh.broadcast_object::<String>("models/a").await.unwrap_err().to_string().contains("utf-8"));
    assert!(matches!(mesh.broadcast_object::<String>("models/b").await, Err(Error::NotFound { .. })));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handle_of_another_type_is_refused_wherever_it_is_read() {
    let [mesh] = mesh_of([peer(tasks())]).await;
    let rows = mesh.cache_values([1u64]).await.unwrap();
    let factors = mesh.broadcast(&vec![1u64]).await.unwrap();
    let signed_rows: Cached<u64> = serialized(&mesh.cache_values([1i64]).await.unwrap());
    let signed_factors: Broadcast<Vec<u64>> = serialized(&mesh.broadcast(&vec![1i64]).await.unwrap());
    for error in [
        mesh.collect(&signed_rows).await.unwrap_err(),
        mesh.adopt(&signed_factors).await.unwrap_err(),
        mesh.run(SCALE, (signed_rows, factors, 1)).await.unwrap_err(),
        mesh.run(SCALE, (rows, signed_factors, 1)).await.unwrap_err(),
    ] {
        assert!(error.to_string().starts_with("the data of a handle was written as"), "{error}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn beyond_the_budget_a_dataset_streams_and_a_broadcast_value_is_refused() {
    let [mesh] = mesh_of([peer(tasks()).memory(256 << 20)]).await;
    let row = |number: usize| format!("{number:04}").repeat(1 << 18);
    let rows = mesh.cache_values((0..70).map(row)).await.unwrap();
    for _ in 0..2 {
        assert_eq!(mesh.run(BYTES, rows.clone()).await.unwrap(), [70 << 20]);
        assert!((32..=64).contains(&(mesh.cached_bytes() >> 20)));
    }
    let shared_row = std::sync::Arc::new(row(0));
    let error = mesh.broadcast(&vec![shared_row; 129]).await.unwrap_err();
    assert!(error.hint().contains("MeshBuilder::memory"), "{error}");
}

#[tokio::test(flavor = "multi_thread")]
async fn chunks_go_with_the_last_handle_or_the_program_unless_an_object_shares_them() {
    let dir = tempfile::tempdir().unwrap();
    let mesh = start_in(dir.path()).await;
    let copied = mesh.broadcast(&"a".repeat(300_000)).await.unwrap();
    // A peer that is alone defers its writes.
    wait_until("the value is written", async || chunk_files(dir.path()).len() == 1).await;
    mesh.put("copies/chunk", &chunk_files(dir.path())[0]).await.unwrap();
    let dropped = mesh.cache_values(["b".repeat(9_000)]).await.unwrap();
    let kept = mesh.cache_values(["c".repeat(9_000)]).await.unwrap();
    wait_until("the datasets are written", async || chunk_files(dir.path()).len() == 3).await;
    drop((copied, dropped));
    wait_until("a chunk is deleted", async || chunk_files(dir.path()).len() == 2).await;
    assert_eq!(mesh.run(BYTES, kept.clone()).await.unwrap(), [9_000]);
    mesh.stop().await;
    assert_eq!(chunk_files(dir.path()).len(), 1);

    let mesh = start_in(dir.path()).await;
    assert!(mesh.get("copies/chunk").await.unwrap().len() > 300_000);
    assert!(matches!(mesh.run(BYTES, kept).await, Err(Error::NotFound { .. })));
}

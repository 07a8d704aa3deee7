//! Tests of the log over a store in memory.

mod commits;
mod files;
mod joint;
mod memory_store;
mod outage;
mod outcomes;
mod reading;
mod rename;
mod trash;
mod upkeep;

use std::collections::BTreeMap;
use std::sync::Arc;

use arrow::datatypes::{DataType, Field, Schema};
use shoal_types::Result;

use self::memory_store::MemoryStore;
use crate::*;

/// A table `b/t` and the cache of one reader.
struct Table {
    store: Arc<MemoryStore>,
    log: DeltaLog,
    cache: SnapshotCache,
}

impl Table {
    fn absent() -> Self {
        let store = Arc::new(MemoryStore { modified_ms: 1_000, ..MemoryStore::default() });
        Self { log: DeltaLog::new(store.clone(), "b/t/"), store, cache: SnapshotCache::default() }
    }

    async fn with_files(paths: &[&str]) -> Self {
        let table = Self::absent();
        table.commit(&creation("create"), paths).await.unwrap();
        table
    }

    async fn latest(&self) -> Arc<Snapshot> {
        self.log.latest(&self.cache).await.unwrap().unwrap()
    }

    async fn begin(&self, id: &str, isolation: Isolation, removed: &[&str]) -> Transaction {
        let snapshot = self.latest().await;
        let mut transaction = Transaction::new(id.into(), "WRITE", Some(&snapshot), isolation);
        transaction.removed = snapshot.files.iter().filter(|file| removed.contains(&&*file.path)).cloned().collect();
        postcard::from_bytes(&postcard::to_vec(&transaction).unwrap()).unwrap()
    }

    async fn commit(&self, transaction: &Transaction, paths: &[&str]) -> Result<u64> {
        let write = |path: &&str| {
            self.store.put(&format!("b/t/{path}"), "rows");
            let statistics = r#"{"numRecords":3}"#.into();
            NewFile { path: path.to_string(), bytes: 4, partition_values: BTreeMap::new(), statistics }
        };
        self.log.commit(transaction, &paths.iter().map(write).collect::<Vec<_>>(), &[("numFiles", 1)]).await
    }

    async fn append(&self, path: &str) -> u64 {
        self.commit(&self.begin(path, Isolation::BlindAppend, &[]).await, &[path]).await.unwrap()
    }

    /// The table's files, on which a warm and a cold reader must agree.
    async fn paths(&self) -> Vec<String> {
        let (warm, cold) = (self.latest().await, self.log.latest(&SnapshotCache::default()).await.unwrap().unwrap());
        assert_eq!((warm.version, &warm.files, &warm.metadata), (cold.version, &cold.files, &cold.metadata));
        warm.files.iter().map(|file| file.path.clone()).collect()
    }
}

fn creation(id: &str) -> Transaction {
    let schema = Schema::new(vec![Field::new("n", DataType::Int64, true)]);
    let metadata = Some(TableMetadata::new(id, &schema, Vec::new()).unwrap());
    Transaction { metadata, ..Transaction::new(id.into(), "CREATE TABLE", None, Isolation::Replaces) }
}

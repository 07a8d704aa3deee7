//! DataFusion's sessions serve one query after another.

use std::sync::Arc;

use arrow::datatypes::Schema;
use chrono::{DateTime, Utc};
use datafusion::datasource::empty::EmptyTable;
use datafusion::execution::cache::default_cache::DefaultCache;
use object_store::ObjectStore;
use object_store::memory::InMemory;
use shoal_engine::EngineConfig;
use shoal_engine::internals::{SessionPool, SessionResources, register};

#[test]
fn a_session_keeps_nothing_of_the_query_before() {
    let (sessions, config) = (SessionPool::default(), EngineConfig::new(1, "spill"));
    let store: Arc<dyn ObjectStore> = Arc::new(InMemory::new());
    let open = |partitions, now| {
        let footers = Arc::new(DefaultCache::new(0));
        let resources = SessionResources { store: Arc::clone(&store), footers, config: &config, memory: None };
        sessions.open(&resources, partitions, now).unwrap()
    };
    let first = open(4, DateTime::UNIX_EPOCH);
    register(&first, "t".into(), Arc::new(EmptyTable::new(Arc::new(Schema::empty())))).unwrap();
    let id = first.session_id().to_owned();
    drop(first);
    assert_eq!(Arc::strong_count(&store), 1);

    let second = open(7, DateTime::<Utc>::MAX_UTC);
    assert_eq!(second.session_id(), id);
    assert!(second.catalog_list().catalog_names().is_empty());
    assert_eq!(second.config().target_partitions(), 7);
    assert_eq!(second.execution_props().query_execution_start_time, Some(DateTime::<Utc>::MAX_UTC));

    let _held = second.task_ctx();
    drop(second);
    assert_ne!(open(1, DateTime::UNIX_EPOCH).session_id(), id, "its environment is still in use");
}

//! Planning stops with its query.

use std::sync::Arc;

use datafusion::execution::runtime_env::RuntimeEnv;
use shoal_arrow::cancellation::{Cancellation, cancellable};
use shoal_arrow::error::planning_error;
use shoal_engine::internals::planning_state;
use shoal_types::Error;

#[tokio::test]
async fn the_planner_and_both_optimizers_stop_once_the_query_is_cancelled() {
    let state = planning_state(Arc::new(RuntimeEnv::default()));
    let plan = state.create_logical_plan("SELECT 1 + 1").await.unwrap();
    let cancellation = Cancellation::default();
    let guard = cancellation.cancel_on_drop();
    let work = async {
        assert!(state.create_physical_plan(&plan).await.is_ok());
        drop(guard);
        let logical = state.optimize(&plan).unwrap_err();
        let physical = state.query_planner().create_physical_plan(&plan, &state).await.unwrap_err();
        let sql = state.create_logical_plan("SELECT abs(1)").await.unwrap_err();
        [sql, logical, physical].map(planning_error)
    };
    assert!(matches!(cancellable(cancellation, work).await, [Error::Cancelled, Error::Cancelled, Error::Cancelled]));
}

//! What a streaming query runs its jobs and its requests to the store with.

use std::sync::Arc;

use arrow::array::AsArray;
use arrow::datatypes::Int64Type;
use bytes::Bytes;
use serde::de::DeserializeOwned;
use shoal_engine::StreamRequest;
use shoal_ports::{Connector, Programs};
use shoal_spark_plan::{Expression, Plan, Query, RelationId, RelationKind, Settings, StructField, Write};
use shoal_types::{Error, Result, wire};

use crate::answer::LocalTable;
use crate::runner::PlanRunner;
use crate::service::ConnectService;
use crate::session::LOCAL_BYTES_MAX;

/// What queries use of their machine outside jobs.
pub(crate) struct StreamPorts {
    pub connector: Arc<dyn Connector>,
    pub programs: Option<Arc<dyn Programs>>,
}

/// The service that runs a query, and the user who owns the query's session.
pub(crate) struct StreamHost {
    pub service: Arc<ConnectService>,
    pub user: String,
}

pub(super) struct StreamContext {
    pub runner: PlanRunner,
    pub host: StreamHost,
    /// As they were at the start.
    pub settings: Settings,
    pub title: String,
}

impl StreamContext {
    pub(super) fn query(&self, plan: &Plan, root: RelationId) -> Query {
        Query { plan: plan.clone(), root, settings: self.settings.clone(), write: None, title: self.title.clone() }
    }

    /// Returns the query of one more step on a plan.
    pub(super) fn query_of(&self, plan: &Plan, step: RelationKind) -> Result<Query> {
        let mut plan = plan.clone();
        let root = plan.add(step)?;
        Ok(self.query(&plan, root))
    }

    pub(super) async fn fields(&self, plan: &Plan, root: RelationId) -> Result<Vec<StructField>> {
        self.runner.fields(&self.query(plan, root)).await
    }

    pub(super) async fn fields_of(&self, plan: &Plan, step: RelationKind) -> Result<Vec<StructField>> {
        self.runner.fields(&self.query_of(plan, step)?).await
    }

    pub(super) async fn write(&self, plan: &Plan, root: RelationId, write: Write) -> Result<()> {
        let query = Query { write: Some(write), ..self.query(plan, root) };
        self.runner.run(&query, None).await?.collect().await.map(drop)
    }

    /// Adds rows to those that are kept in memory, as the streams of a local relation. `keeper` names them in an error.
    pub(super) async fn collect_into(
        &self,
        query: &Query,
        streams: &mut Vec<Bytes>,
        (keeper, remedy): (&str, &str),
    ) -> Result<()> {
        let (mut rows, mut bytes) =
            (self.runner.run(query, None).await?, streams.iter().map(Bytes::len).sum::<usize>());
        while let Some(batch) = rows.next().await? {
            let encoded = LocalTable { fields: rows.fields()?, batches: vec![batch] }.encode()?;
            for stream in encoded.into_iter().filter(|stream| stream.row_count > 0) {
                bytes += stream.data.len();
                streams.push(stream.data);
            }
            if bytes > LOCAL_BYTES_MAX {
                return Err(Error::invalid(format!("{keeper} exceeds {} MiB", LOCAL_BYTES_MAX >> 20), remedy));
            }
        }
        Ok(())
    }

    /// Computes aggregates of the type BIGINT over all rows.
    pub(super) async fn totals<const N: usize>(
        &self,
        plan: &Plan,
        input: RelationId,
        totals: [Expression; N],
    ) -> Result<[Option<i64>; N]> {
        let query = self.query_of(plan, RelationKind::Project { input, expressions: totals.into() })?;
        let batches = self.runner.run(&query, None).await?.collect().await?;
        let row = batches.iter().find(|batch| batch.num_rows() > 0);
        Ok(std::array::from_fn(|at| row?.column(at).as_primitive_opt::<Int64Type>()?.iter().next()?))
    }

    pub(super) async fn ask<T: DeserializeOwned>(&self, request: StreamRequest) -> Result<T> {
        wire::decode(&self.runner.peer.ask(request).await?)
    }

    /// Returns the session's setting `spark.sql.streaming.NAME`.
    pub(super) fn setting(&self, name: &str) -> Option<String> {
        self.runner
            .session
            .state()
            .config
            .given(&format!("spark.sql.streaming.{name}"))
            .map(|value| value.trim().into())
    }

    pub(super) fn is_set_to(&self, name: &str, wanted: &str) -> bool {
        self.setting(name).is_some_and(|value| value.eq_ignore_ascii_case(wanted))
    }
}

pub(super) fn now_ms() -> i64 {
    shoal_arrow::wall_clock::now_ms()
}

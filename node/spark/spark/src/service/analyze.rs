//! `AnalyzePlan`: what a client asks about a plan without running it.

use bytes::Bytes;
use prost::Message;
use shoal_runtime::DescriptionDetail;
use shoal_spark_plan::{Plan, Query, RelationId, RelationKind, SparkType, Statement, StructField, unsupported};
use shoal_spark_protocol::encode_type;
use shoal_spark_sql::{parse_schema, parse_type};
use shoal_types::Result;

use super::{CallerService, address};
use crate::messages::analyze::{AnalyzePlanRequest, AnalyzePlanResponse, SemanticHash, StorageLevel};
use crate::messages::{Empty, Encoded, Flag, Text, Texts};
use crate::runner::PlanRunner;
use crate::{SPARK_VERSION, schema_text};

impl CallerService {
    pub(super) async fn analyze(self, request: AnalyzePlanRequest) -> Result<AnalyzePlanResponse> {
        let runner =
            self.runner(address(request.session_id, request.user_context, request.observed_session_id)).await?;
        let session = &runner.session;
        let (session_id, server_side_session_id) = (session.id.clone(), session.server_id.clone());
        let mut response = AnalyzePlanResponse { session_id, server_side_session_id, ..Default::default() };
        if let Some(plan) = request.schema {
            let fields = runner.fields_of(plan.bytes).await?;
            response.schema = Some(Encoded { bytes: encode_type(&SparkType::Struct(fields)) });
        } else if let Some(explain) = request.explain {
            response.explain = Some(Text { text: runner.explain(&runner.query_of(explain.plan).await?).await? });
        } else if let Some(tree) = request.tree_string {
            let levels = tree.level.and_then(|level| usize::try_from(level).ok()).filter(|levels| *levels > 0);
            let text = schema_text::tree(&runner.fields_of(tree.plan).await?, levels.unwrap_or(usize::MAX));
            response.tree_string = Some(Text { text });
        } else if let Some(plan) = request.is_local {
            let (plan, root) = runner.relation(plan.bytes).await?;
            let is_set = matches!(plan[root].kind, RelationKind::Local { .. } | RelationKind::Uploaded { .. });
            response.is_local = Some(Flag { is_set });
        } else if let Some(plan) = request.is_streaming {
            let (mut plan, _) = runner.relation(plan.bytes).await?;
            session.bind(&mut plan)?;
            response.is_streaming = Some(Flag { is_set: crate::streaming::is_streaming(&plan)? });
        } else if let Some(plan) = request.input_files {
            let description = runner.describe(&runner.query_of(plan.bytes).await?, DescriptionDetail::Files).await?;
            response.input_files = Some(Texts { texts: description.files });
        } else if request.spark_version.is_some() {
            response.spark_version = Some(Text { text: SPARK_VERSION.into() });
        } else if let Some(ddl) = request.ddl_parse {
            response.ddl_parse = Some(Encoded { bytes: encode_type(&parse_type(&ddl.text)?) });
        } else if let Some(json) = request.json_to_ddl {
            response.json_to_ddl = Some(Text { text: schema_text::ddl(&parse_schema(&json.text)?) });
        } else if let Some(plans) = request.same_semantics {
            let is_set = runner.hash_of(plans.target_plan).await? == runner.hash_of(plans.other_plan).await?;
            response.same_semantics = Some(Flag { is_set });
        } else if let Some(plan) = request.semantic_hash {
            let [a, b, c, d, ..] = runner.hash_of(plan.bytes).await?;
            response.semantic_hash = Some(SemanticHash { result: i32::from_le_bytes([a, b, c, d]) });
        } else if let Some(persist) = request.persist {
            let level = persist.storage_level.as_deref().map(Bytes::copy_from_slice);
            runner.persist(&runner.query_of_relation(persist.relation).await?, level).await?;
            response.persist = Some(Empty {});
        } else if let Some(relation) = request.unpersist {
            runner.unpersist(&runner.query_of_relation(relation.bytes).await?).await?;
            response.unpersist = Some(Empty {});
        } else if let Some(relation) = request.get_storage_level {
            let usual = StorageLevel { use_disk: true, use_memory: true, deserialized: true, replication: 1 };
            let level = runner.storage_level(&runner.query_of_relation(relation.bytes).await?).await?;
            let level = level.map(|given| given.unwrap_or_else(|| usual.encode_to_vec().into()));
            let none = || StorageLevel { replication: 1, ..Default::default() }.encode_to_vec().into();
            response.get_storage_level = Some(Encoded { bytes: level.unwrap_or_else(none) });
        } else {
            return Err(unsupported("this kind of analysis", ""));
        }
        Ok(response)
    }
}

impl PlanRunner {
    async fn relation(&self, plan: Bytes) -> Result<(Plan, RelationId)> {
        match self.decode(plan).await? {
            (plan, Statement::Query(root)) => Ok((plan, root)),
            (_, Statement::Command(_)) => Err(unsupported("analyzing a command", "collect its rows first")),
        }
    }

    async fn query_of(&self, plan: Bytes) -> Result<Query> {
        let (plan, root) = self.relation(plan).await?;
        self.query(plan, root, None).await
    }

    async fn query_of_relation(&self, relation: Bytes) -> Result<Query> {
        // A `Plan` has its relation in the field that `Encoded` has.
        self.query_of(Encoded { bytes: relation }.encode_to_vec().into()).await
    }

    async fn fields_of(&self, plan: Bytes) -> Result<Vec<StructField>> {
        self.fields(&self.query_of(plan).await?).await
    }

    /// Plans with the same steps have the same hash. Like Spark's, it may miss that other plans mean the same.
    async fn hash_of(&self, plan: Bytes) -> Result<[u8; 32]> {
        let query = self.query_of(plan).await?;
        Ok(blake3::hash(&query.to_source()?.bytes).into())
    }
}

//! Describes a query without running it: its columns, its files or its stages.

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::ipc::writer::StreamWriter;
use shoal_ports::{DescriptionDetail, Planning, SourceDescription};
use shoal_types::{Error, Query, QuerySource, Result};

use super::Sink;
use super::state::Planner;
use crate::catalog::Catalog;
use crate::statements::stage_texts;

impl Planner {
    pub(crate) async fn describe_source(
        &self,
        source: &QuerySource,
        detail: DescriptionDetail,
        planning: &Arc<dyn Planning>,
    ) -> Result<SourceDescription> {
        let (catalog, source) = &Catalog::of_source(self, planning, source).await?;
        let query = catalog.prepare_source(source).await?;
        let schema = catalog.schema_of(&query).await?;
        let stream = StreamWriter::try_new(Vec::new(), &schema).and_then(StreamWriter::into_inner);
        let mut description = SourceDescription::default();
        description.schema = stream.map_err(|error| Error::bug(format!("encoding a schema: {error}")))?.into();
        match detail {
            DescriptionDetail::Columns => {}
            DescriptionDetail::Files => {
                let skipped = query.tables.iter().flat_map(|table| &table.skipped);
                let names: BTreeSet<&String> = query.snapshots().map(|file| &file.name).chain(skipped).collect();
                description.files = names.into_iter().cloned().collect();
            }
            DescriptionDetail::Stages => {
                let planned = self.plan_job(&query, Query::TASK_MEMORY_BYTES, planning, Sink::Answer).await?;
                description.stages = stage_texts(&planned);
            }
        }
        Ok(description)
    }
}

//! Describes a query without running it: its columns, its files, its stages, or the types of its parameters.

mod parameter_types;

use std::collections::BTreeSet;
use std::sync::Arc;

use arrow::datatypes::Schema;
use arrow::ipc::writer::StreamWriter;
use bytes::Bytes;
use shoal_ports::{DescriptionDetail, Planning, SourceDescription};
use shoal_sql::{Parameters, Session};
use shoal_types::{Error, Query, QuerySource, Result};

use super::Sink;
use super::stages::stage_texts::stage_texts;
use crate::catalog::Catalog;
use crate::state::Planner;

impl Planner {
    pub(crate) async fn describe_source(
        &self,
        source: &QuerySource,
        detail: DescriptionDetail,
        planning: &Arc<dyn Planning>,
    ) -> Result<SourceDescription> {
        let (catalog, source) = &Catalog::of_source(self, planning, source).await?;
        if let Some(answer) = super::requests::describe_request(catalog, source).await? {
            return Ok(answer);
        }
        let mut description = SourceDescription::default();
        if source.front_end == Session::FRONT_END {
            let (text, parameters) = Parameters::decode(source)?;
            // The columns depend on these types, so the caller asks again with them.
            if parameters.count_untyped() > 0 {
                let types = Box::pin(parameter_types::infer(catalog, source, &text, &parameters)).await?;
                description.parameters = empty_stream(&types)?;
                return Ok(description);
            }
        }
        let query = catalog.prepare_source(source).await?;
        description.schema = empty_stream(&*catalog.schema_of(&query).await?)?;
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

fn empty_stream(schema: &Schema) -> Result<Bytes> {
    let stream = StreamWriter::try_new(Vec::new(), schema).and_then(StreamWriter::into_inner);
    stream.map(Bytes::from).map_err(|error| Error::bug(format!("encoding a schema: {error}")))
}

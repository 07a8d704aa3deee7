//! Stores the output of programs: its bytes task by task, its names all at once or one by one.

use std::sync::Arc;

use arrow::array::{AsArray, BinaryArray, Int64Array, RecordBatch, StringArray};
use arrow::datatypes::{DataType, Field, Schema, SchemaRef};
use datafusion::common::{Result as DfResult, internal_datafusion_err};
use datafusion::execution::SendableRecordBatchStream;
use futures::TryStreamExt;
use shoal_arrow::error::external;
use shoal_types::{Manifest, ProgramOutput, wire};

use super::pieces::{Out, PieceReader, channel, column, send};
use super::{ProgramRunner, ProgramStep};

/// Columns `object` and `manifest`.
pub(super) fn stored_schema() -> SchemaRef {
    let columns = [Field::new("object", DataType::Utf8, false), Field::new("manifest", DataType::Binary, false)];
    Arc::new(Schema::new(columns.to_vec()))
}

/// Columns `object` and `bytes`.
pub(super) fn published_schema() -> SchemaRef {
    let columns = [Field::new("object", DataType::Utf8, false), Field::new("bytes", DataType::Int64, false)];
    Arc::new(Schema::new(columns.to_vec()))
}

/// Stores the bytes of each object, without a name yet.
pub(super) async fn store(
    folder: &str,
    runner: &ProgramRunner,
    input: SendableRecordBatchStream,
    out: Out,
) -> DfResult<()> {
    let mut pieces = PieceReader::new(input);
    while let Some(object) = pieces.object().await? {
        let manifest = store_object(folder, &object, runner, &mut pieces).await?;
        let manifest = wire::encode(&manifest).map_err(external)?;
        let columns =
            vec![column(StringArray::from(vec![object.as_str()])), column(BinaryArray::from_vec(vec![&manifest]))];
        send(&out, RecordBatch::try_new(stored_schema(), columns)?).await?;
    }
    Ok(())
}

/// Gives all stored objects their names.
pub(super) async fn publish(
    output: &ProgramOutput,
    runner: &ProgramRunner,
    mut input: SendableRecordBatchStream,
    out: Out,
) -> DfResult<()> {
    let mut objects: Vec<(String, Manifest)> = Vec::new();
    while let Some(batch) = input.try_next().await? {
        let (Some(names), Some(manifests)) =
            (batch.column(0).as_string_opt::<i32>(), batch.column(1).as_binary_opt::<i32>())
        else {
            return Err(internal_datafusion_err!("stored objects of other types than they have"));
        };
        for (name, manifest) in names.iter().zip(manifests) {
            let manifest = wire::decode(manifest.unwrap_or_default()).map_err(external)?;
            objects.push((name.unwrap_or_default().to_owned(), manifest));
        }
    }
    let published = published(&output.folder, &objects)?;
    runner.io.publish(runner.output.task.job, output.clone(), objects).await.map_err(external)?;
    send(&out, published).await
}

/// Stores each object, and gives it its name at once.
pub(super) async fn publish_each(
    folder: &str,
    runner: &ProgramRunner,
    input: SendableRecordBatchStream,
    out: Out,
) -> DfResult<()> {
    let mut pieces = PieceReader::new(input);
    while let Some(object) = pieces.object().await? {
        let manifest = store_object(folder, &object, runner, &mut pieces).await?;
        let published = published(folder, &[(object.clone(), manifest.clone())])?;
        runner.io.publish_one(runner.output.task.job, folder.into(), object, manifest).await.map_err(external)?;
        send(&out, published).await?;
    }
    Ok(())
}

async fn store_object(
    folder: &str,
    object: &str,
    runner: &ProgramRunner,
    pieces: &mut PieceReader,
) -> DfResult<Manifest> {
    let (to_store, body) = channel();
    let feed = async move {
        while let Some(piece) = pieces.next_of(object).await? {
            if to_store.send(Ok(piece)).await.is_err() {
                // Its error says why.
                return std::future::pending().await;
            }
        }
        Ok(())
    };
    let stored = runner.io.store(runner.output.task.job, folder.into(), object.into(), body);
    let ((), manifest) = tokio::try_join!(feed, async { stored.await.map_err(external) })?;
    Ok(manifest)
}

fn published(folder: &str, objects: &[(String, Manifest)]) -> DfResult<RecordBatch> {
    let folder = folder.trim_end_matches('/');
    let objects: Vec<_> = objects.iter().filter(|(name, _)| !name.starts_with(ProgramStep::INPUT_RECORD)).collect();
    let names = StringArray::from_iter_values(objects.iter().map(|(name, _)| format!("{folder}/{name}")));
    let bytes = Int64Array::from_iter_values(objects.iter().map(|(_, manifest)| manifest.bytes.cast_signed()));
    Ok(RecordBatch::try_new(published_schema(), vec![column(names), column(bytes)])?)
}

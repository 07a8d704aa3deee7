//! Turns the rows of `COPY … FROM STDIN` into an Arrow stream of texts and bytes. The INSERT of that stream converts
//! them as it does literals.

use std::sync::Arc;

use arrow::array::{ArrayBuilder, ArrayRef, BinaryBuilder, ListBuilder, RecordBatch};
use arrow::datatypes::{DataType, Field, FieldRef, Schema, SchemaRef};
use arrow::ipc::CompressionType;
use arrow::ipc::writer::{IpcWriteOptions, StreamWriter};
use bytes::Bytes;
use shoal_sql::postgres::PgType;

use super::reader::Fields;
use crate::decode::Value;
use crate::encode::cast;
use crate::error::{PgError, Result};
use crate::rows::Column;

/// The size at which a batch is written.
const BATCH_BYTES: usize = 1 << 20;

pub(crate) struct StagedRows {
    /// A column that is no array uses only the items of its builder.
    columns: Vec<(Column, ListBuilder<BinaryBuilder>)>,
    is_binary: bool,
    schema: SchemaRef,
    writer: StreamWriter<Vec<u8>>,
    batch_bytes: usize,
    pub count: u64,
}

impl StagedRows {
    pub(crate) fn new(columns: Vec<Column>, is_binary: bool) -> Result<Self> {
        let field = |(at, Column { pg_type, .. }): (usize, &Column)| {
            let item = if pg_type.base == PgType::BYTEA { DataType::Binary } else { DataType::Utf8 };
            Field::new(format!("c{at}"), if pg_type.is_array { DataType::new_list(item, true) } else { item }, true)
        };
        let schema = Arc::new(Schema::new(columns.iter().enumerate().map(field).collect::<Vec<_>>()));
        let options = IpcWriteOptions::default().try_with_compression(Some(CompressionType::LZ4_FRAME))?;
        let writer = StreamWriter::try_new_with_options(Vec::new(), &schema, options)?;
        let columns = columns.into_iter().map(|it| (it, ListBuilder::new(BinaryBuilder::with_capacity(0, 0))));
        Ok(Self { columns: columns.collect(), is_binary, schema, writer, batch_bytes: 0, count: 0 })
    }

    pub(crate) fn push(&mut self, fields: &Fields) -> Result<()> {
        for (field, (column, builder)) in fields.iter().zip(&mut self.columns) {
            let appended = Value::decode(field.as_deref(), column.pg_type, self.is_binary).and_then(|value| {
                if !column.pg_type.is_array {
                    return append(&value, builder.values());
                }
                if let Value::List(items) = &value {
                    items.iter().try_for_each(|item| append(item, builder.values()))?;
                }
                builder.append(value != Value::Null);
                Ok(())
            });
            appended.map_err(|error| error.within(format!("column {}", column.name)))?;
            self.batch_bytes += size_of::<i32>() + field.as_deref().map_or(0, <[u8]>::len);
        }
        self.count += 1;
        if self.batch_bytes >= BATCH_BYTES { self.write_batch() } else { Ok(()) }
    }

    pub(crate) fn finish(&mut self) -> Result<()> {
        self.write_batch()?;
        Ok(self.writer.finish()?)
    }

    /// Takes what has been written of the stream.
    pub(crate) fn take_bytes(&mut self) -> Bytes {
        std::mem::take(self.writer.get_mut()).into()
    }

    fn write_batch(&mut self) -> Result<()> {
        let finish = |((column, builder), field): (&mut (Column, ListBuilder<BinaryBuilder>), &FieldRef)| {
            let builder: &mut dyn ArrayBuilder = if column.pg_type.is_array { builder } else { builder.values() };
            cast(&builder.finish(), field.data_type())
        };
        let columns: Vec<ArrayRef> =
            self.columns.iter_mut().zip(self.schema.fields()).map(finish).collect::<Result<_>>()?;
        self.batch_bytes = 0;
        Ok(self.writer.write(&RecordBatch::try_new(self.schema.clone(), columns)?)?)
    }
}

fn append(value: &Value, builder: &mut BinaryBuilder) -> Result<()> {
    builder.append_option(match value {
        Value::Null => None,
        Value::Text(text) => Some(text.as_bytes()),
        Value::Bytes(bytes) => Some(bytes.as_slice()),
        Value::List(_) => return Err(PgError::unsupported("an array of arrays", "the column has one dimension")),
    });
    Ok(())
}

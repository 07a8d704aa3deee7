use arrow::array::RecordBatch;
use arrow::datatypes::SchemaRef;
use arrow::error::ArrowError;
use shoal_arrow::object_pieces::{piece, pieces_schema};

use super::BatchDecoder;

/// Passes bytes on as they are: rows of a file's name and a piece of it. An empty
/// piece ends them.
pub(crate) struct PiecesDecode {
    schema: SchemaRef,
    file: String,
}

impl PiecesDecode {
    pub(crate) fn new(file: String) -> Self {
        Self { schema: pieces_schema(), file }
    }
}

impl BatchDecoder for PiecesDecode {
    fn push(&mut self, bytes: &[u8], out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        if !bytes.is_empty() {
            out.push(piece(&self.schema, &self.file, bytes.to_vec())?);
        }
        Ok(())
    }

    fn unfinished_bytes(&self) -> usize {
        0
    }

    fn finish(&mut self, out: &mut Vec<RecordBatch>) -> Result<(), ArrowError> {
        out.push(piece(&self.schema, &self.file, Vec::new())?);
        Ok(())
    }
}

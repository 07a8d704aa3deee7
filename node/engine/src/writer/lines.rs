//! Writes a column of text as the lines of a file.

use std::io::{self, Write};

use arrow::array::{AsArray, RecordBatch};
use arrow::compute::cast;
use arrow::datatypes::DataType;
use datafusion::common::Result as DfResult;
use flate2::write::GzEncoder;

use crate::front_end::WriteCodec;

pub(super) struct LinesEncoder {
    /// `None` once it is written.
    header: Option<String>,
    separator: String,
    compressor: Compressor,
}

enum Compressor {
    None,
    Gzip(GzEncoder<Vec<u8>>),
    Zstd(zstd::Encoder<'static, Vec<u8>>),
}

impl LinesEncoder {
    pub(super) fn new(header: Option<String>, separator: String, codec: WriteCodec) -> io::Result<Self> {
        let compressor = match codec {
            WriteCodec::Gzip => Compressor::Gzip(GzEncoder::new(Vec::new(), flate2::Compression::default())),
            WriteCodec::Zstd => Compressor::Zstd(zstd::Encoder::new(Vec::new(), 0)?),
            _ => Compressor::None,
        };
        Ok(Self { header, separator, compressor })
    }

    /// Takes rows, and returns the bytes that are complete. NULL is an empty line.
    pub(super) fn write(&mut self, rows: &RecordBatch) -> DfResult<Vec<u8>> {
        let (lines, header) = (cast(rows.column(0), &DataType::Utf8View)?, self.header.take());
        let mut text = Vec::new();
        for line in header.as_deref().into_iter().chain(lines.as_string_view().iter().map(Option::unwrap_or_default)) {
            text.extend_from_slice(line.as_bytes());
            text.extend_from_slice(self.separator.as_bytes());
        }
        Ok(match &mut self.compressor {
            Compressor::None => text,
            Compressor::Gzip(gzip) => gzip.write_all(&text).map(|()| std::mem::take(gzip.get_mut()))?,
            Compressor::Zstd(zstd) => zstd.write_all(&text).map(|()| std::mem::take(zstd.get_mut()))?,
        })
    }

    /// Returns the last bytes.
    pub(super) fn finish(self) -> io::Result<Vec<u8>> {
        match self.compressor {
            Compressor::None => Ok(Vec::new()),
            Compressor::Gzip(gzip) => gzip.finish(),
            Compressor::Zstd(zstd) => zstd.finish(),
        }
    }
}

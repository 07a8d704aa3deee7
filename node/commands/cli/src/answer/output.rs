use std::io::{self, BufWriter, StdoutLock, Write};
use std::path::Path;

use flate2::write::GzEncoder;

use super::output_format::Compression;
use crate::destination::Destination;
use crate::failure::Failure;

/// The size of the write buffer.
const BUFFER_BYTES: usize = 64 << 10;

/// The destination of rows: stdout, or a file that is renamed into place at the end.
pub(crate) enum Output {
    Stdout(BufWriter<StdoutHandle>),
    File(BufWriter<Destination>),
    Gzip(Box<GzEncoder<BufWriter<Destination>>>),
    Zstd(Box<zstd::Encoder<'static, BufWriter<Destination>>>),
}

/// Locks stdout for each write, because a held lock is not `Send`.
pub(crate) struct StdoutHandle;

impl Output {
    pub(crate) fn open(file: Option<&Path>, compression: Compression) -> Result<Self, Failure> {
        let Some(path) = file else {
            return Ok(Self::Stdout(BufWriter::with_capacity(BUFFER_BYTES, StdoutHandle)));
        };
        let file = BufWriter::with_capacity(BUFFER_BYTES, Destination::at(path)?);
        Ok(match compression {
            Compression::None => Self::File(file),
            Compression::Gzip => Self::Gzip(Box::new(GzEncoder::new(file, flate2::Compression::default()))),
            Compression::Zstd => {
                let encoder = zstd::Encoder::new(file, zstd::DEFAULT_COMPRESSION_LEVEL)
                    .map_err(|error| Failure::file("write", path, &error))?;
                Self::Zstd(Box::new(encoder))
            }
        })
    }

    /// Flushes the buffer and renames a file into place.
    pub(crate) fn close(self) -> io::Result<()> {
        let file = match self {
            Self::Stdout(mut out) => return out.flush(),
            Self::File(file) => file,
            Self::Gzip(encoder) => encoder.finish()?,
            Self::Zstd(encoder) => encoder.finish()?,
        };
        file.into_inner().map_err(io::IntoInnerError::into_error)?.close()
    }
}

impl Write for Output {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        match self {
            Self::Stdout(out) => out.write(bytes),
            Self::File(out) => out.write(bytes),
            Self::Gzip(out) => out.write(bytes),
            Self::Zstd(out) => out.write(bytes),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        match self {
            Self::Stdout(out) => out.flush(),
            Self::File(out) => out.flush(),
            Self::Gzip(out) => out.flush(),
            Self::Zstd(out) => out.flush(),
        }
    }
}

impl StdoutHandle {
    fn lock() -> StdoutLock<'static> {
        io::stdout().lock()
    }
}

impl Write for StdoutHandle {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        // Flush at once: stdout buffers by line, and these writes are already large.
        let mut out = Self::lock();
        out.write_all(bytes)?;
        out.flush()?;
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Self::lock().flush()
    }
}

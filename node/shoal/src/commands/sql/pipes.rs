//! Reads stdin and named pipes as tables. Each is spooled to a file, which can be read repeatedly
//! and in parts.

use std::collections::HashMap;
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::FileTypeExt;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use clap::ValueEnum;
use parking_lot::Mutex;
use shoal_cli::compression::{HEAD_BYTES, decompress_head, detect_format};
use shoal_formats::csv::{CsvOptions, RecordFit, SniffedHeader, first_records};
use shoal_host::SystemFiles;
use shoal_ports::{LocalFiles, TableFile, TableSource, TableStore};
use shoal_types::{Error, Format, JobId, Result};
use tempfile::TempDir;

/// Names of standard input in a query.
const STDIN: [&str; 5] = ["stdin", "-", "/dev/stdin", "/dev/fd/0", "/proc/self/fd/0"];

/// The format of the data in a pipe.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(super) enum PipeFormat {
    Csv,
    Tsv,
    #[value(aliases = ["jsonl", "ndjson"])]
    Json,
    /// A row for each line, in the column line.
    Text,
    Parquet,
    Avro,
    Arrow,
    Orc,
}

impl PipeFormat {
    const fn ending(self) -> &'static str {
        match self {
            Self::Csv => "csv",
            Self::Tsv => "tsv",
            Self::Json => "json",
            Self::Text => "txt",
            Self::Parquet => "parquet",
            Self::Avro => "avro",
            Self::Arrow => "arrow",
            Self::Orc => "orc",
        }
    }
}

/// Resolves table names to local files and to spooled pipes.
pub(super) struct Pipes {
    format: Option<PipeFormat>,
    /// Whether stdin was already read for the query's text.
    is_stdin_taken: bool,
    dir: OnceLock<TempDir>,
    /// The spool files, by table name.
    taken: Mutex<HashMap<String, PathBuf>>,
}

impl Pipes {
    /// `format` applies to stdin. By default it is detected from the first bytes.
    pub(super) fn new(format: Option<PipeFormat>, is_stdin_taken: bool) -> Self {
        Self { format, is_stdin_taken, dir: OnceLock::new(), taken: Mutex::default() }
    }

    /// Whether a table name means stdin or a named pipe.
    pub(super) fn is_pipe(table: &str) -> bool {
        is_stdin(table) || std::fs::metadata(table).is_ok_and(|meta| meta.file_type().is_fifo())
    }

    /// Spools a pipe to a file on first use, and returns the file's path.
    fn take(&self, table: &str) -> Result<PathBuf> {
        let name = if is_stdin(table) { STDIN[0] } else { table };
        let mut taken = self.taken.lock();
        if let Some(path) = taken.get(name) {
            return Ok(path.clone());
        }
        if is_stdin(table) && self.is_stdin_taken {
            return Err(Error::invalid(
                "the query itself came on standard input, where the table stdin should be",
                "give the query on the command line, or in a file: shoal sql -f FILE",
            ));
        }
        let broken = |error: io::Error| Error::invalid(format!("cannot read {name}: {error}"), "");
        let mut pipe = match is_stdin(table) {
            true => io::stdin().as_fd().try_clone_to_owned().map(File::from),
            false => File::open(table),
        }
        .map_err(broken)?;
        if io::IsTerminal::is_terminal(&pipe) {
            return Err(Error::invalid(
                "nothing comes on standard input: it is the terminal",
                "for example: cat trips.csv | shoal sql \"SELECT count(*) FROM stdin\"",
            ));
        }
        let mut head = Vec::new();
        (&mut pipe).take(HEAD_BYTES as u64).read_to_end(&mut head).map_err(broken)?;
        if head.is_empty() {
            return Err(Error::invalid(format!("nothing came through {name}"), "is the command before it right?"));
        }
        let ending = guess_extension(&head, self.format.filter(|_| is_stdin(table)));
        let path = self.dir()?.join(format!("{}.{ending}", taken.len()));
        let mut spool = || -> io::Result<()> {
            let mut file = File::create(&path)?;
            file.write_all(&head)?;
            io::copy(&mut pipe, &mut file).map(drop)
        };
        spool().map_err(|error| {
            let hint = "all of it is kept in a file first; for a directory with room: TMPDIR=DIR shoal sql …";
            Error::invalid(format!("cannot keep what comes through {name}: {error}"), hint)
        })?;
        taken.insert(name.to_owned(), path.clone());
        Ok(path)
    }

    fn dir(&self) -> Result<&std::path::Path> {
        if self.dir.get().is_none() {
            let dir = tempfile::Builder::new().prefix("shoal-").tempdir();
            let dir = dir.map_err(|error| Error::invalid(format!("cannot make a temporary directory: {error}"), ""))?;
            // There is no race: the caller holds the lock of `taken`.
            let _ = self.dir.set(dir);
        }
        self.dir.get().map(TempDir::path).ok_or_else(|| Error::bug("a directory that is gone"))
    }
}

impl LocalFiles for Pipes {
    fn resolve(&self, pattern: &str) -> Result<Vec<TableFile>> {
        if !Self::is_pipe(pattern) {
            return SystemFiles.resolve(pattern);
        }
        let path = self.take(pattern)?;
        let bytes = std::fs::metadata(&path).map_err(|error| Error::invalid(error.to_string(), ""))?.len();
        let path = path.to_string_lossy().into_owned();
        // The extension selects the reader.
        let ending = path.rsplit('/').next().and_then(|name| name.split_once('.')).map_or("", |(_, ending)| ending);
        Ok(vec![TableFile { name: format!("stdin.{ending}"), source: TableSource::Local { path, bytes } }])
    }

    fn create(&self, job: JobId, folder: &str, name: &str) -> Result<Box<dyn Write + Send>> {
        SystemFiles.create(job, folder, name)
    }

    fn publish(&self, job: JobId, folder: &str, overwrites: bool) -> Result<()> {
        SystemFiles.publish(job, folder, overwrites)
    }

    fn discard(&self, job: JobId, folder: &str) {
        SystemFiles.discard(job, folder);
    }

    fn table_store(&self) -> Option<Arc<dyn TableStore>> {
        SystemFiles.table_store()
    }
}

fn is_stdin(table: &str) -> bool {
    STDIN.contains(&table)
}

/// Chooses a file extension from the first bytes. `declared` overrides the detected format.
fn guess_extension(head: &[u8], declared: Option<PipeFormat>) -> String {
    let magic = detect_format(head);
    let packed = match magic {
        Some(Format::Gzip) => ".gz",
        Some(Format::Zstd) => ".zst",
        Some(Format::Bzip2) => ".bz2",
        _ => "",
    };
    let format = declared.unwrap_or_else(|| match magic {
        Some(Format::Parquet) => PipeFormat::Parquet,
        Some(Format::Avro) => PipeFormat::Avro,
        Some(Format::Arrow) => PipeFormat::Arrow,
        // A stream has no signature, but no text begins as its messages do.
        _ if head.starts_with(&[0xff; 4]) => PipeFormat::Arrow,
        // Text may begin with these letters too.
        _ if head.starts_with(b"ORC") && head.contains(&0) => PipeFormat::Orc,
        // The command line cannot decompress bzip2, so assume CSV, the most common format.
        Some(Format::Bzip2) => PipeFormat::Csv,
        magic => text_format(&decompress_head(magic, head)),
    });
    format!("{}{packed}", format.ending())
}

/// Guesses a text format. JSON starts with an object or an array of objects. CSV has several
/// columns, which its first row fits. Anything else is plain lines.
fn text_format(head: &[u8]) -> PipeFormat {
    if head.starts_with(&[0xff, 0xfe]) || head.starts_with(&[0xfe, 0xff]) {
        // UTF-16, as spreadsheets save it.
        return PipeFormat::Csv;
    }
    let text = String::from_utf8_lossy(head);
    let text = text.trim_start_matches('\u{feff}').trim_start();
    let inside = |open: char| text.strip_prefix(open).map(|rest| rest.trim_start().chars().next());
    if matches!(inside('{'), Some(Some('"' | '}'))) || matches!(inside('['), Some(Some('{' | ']'))) {
        return PipeFormat::Json;
    }
    let separates = |head: &SniffedHeader| {
        let rows = first_records(&head.dialect, &text.as_bytes()[head.dialect.skipped_bytes as usize..], true);
        head.width > 1 && (rows.is_empty() || rows.fit(0, head.names.len(), false) != RecordFit::Ragged)
    };
    match SniffedHeader::with_header("", text.as_bytes(), &CsvOptions::default()).filter(separates) {
        Some(head) if head.dialect.delimiter == b'\t' => PipeFormat::Tsv,
        Some(_) => PipeFormat::Csv,
        None if is_column(text) => PipeFormat::Csv,
        None => PipeFormat::Text,
    }
}

/// Whether the text is a CSV of one column: a name with numbers below it. The last line may be cut off.
fn is_column(text: &str) -> bool {
    let mut lines = text.lines().filter(|line| !line.trim().is_empty());
    let is_number = |line: &str| line.trim().parse::<f64>().is_ok();
    let is_named = lines.next().is_some_and(|name| !is_number(name));
    let mut numbers = lines.peekable();
    is_named && numbers.peek().is_some() && numbers.all(is_number)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_bytes_tell_the_format() {
        for (head, ending) in [
            ("a,b\n1,2\n", "csv"),
            ("a;b\n1,5;2,5\n", "csv"),
            ("a\tb, c\n1\t2\n", "tsv"),
            ("name,note\nx,\"two, of\nthem\"\n", "csv"),
            ("{\"a\": 1}\n", "json"),
            ("\u{feff}[\n  {\"a\": 1}]", "json"),
            ("[2026-01-01] started, and well\n[2026-01-02] ended\n", "txt"),
            ("sep=;\na;b;c\n1;2;3\n", "csv"),
            ("one\ntwo\n", "txt"),
            ("id\n1\n2.5\n", "csv"),
            ("PAR1\u{15}\u{4}and so on", "parquet"),
        ] {
            assert_eq!(guess_extension(head.as_bytes(), None), ending, "{head}");
        }
        let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::default());
        gzip.write_all(b"a,b\n1,2\n").unwrap();
        assert_eq!(guess_extension(&gzip.finish().unwrap(), None), "csv.gz");
        assert_eq!(guess_extension(b"a\n1\n", Some(PipeFormat::Csv)), "csv");
        assert_eq!(guess_extension(&zstd::encode_all(&b"{\"a\":1}"[..], 0).unwrap(), None), "json.zst");
    }

    #[test]
    fn a_pipe_is_a_table_that_can_be_read_twice() {
        let dir = tempfile::tempdir().unwrap();
        let pipe = dir.path().join("p");
        let made = std::process::Command::new("mkfifo").arg(&pipe).status();
        assert!(made.is_ok_and(|status| status.success()));
        let table = pipe.to_str().unwrap().to_owned();
        let writer = std::thread::spawn(move || std::fs::write(pipe, "a,b\n1,2\n").unwrap());
        let pipes = Pipes::new(None, false);
        let first = pipes.resolve(&table).unwrap();
        writer.join().unwrap();
        assert_eq!(first[0].name, "stdin.csv");
        assert_eq!(pipes.resolve(&table).unwrap(), first);
        let TableSource::Local { path, bytes: 8 } = &first[0].source else { panic!("{first:?}") };
        assert_eq!(std::fs::read(path).unwrap(), b"a,b\n1,2\n");
    }
}

//! Chooses the row format and the compression, from `--format` or the file's extension.

use std::fmt;
use std::path::Path;

use clap::ValueEnum;
pub(crate) use shoal_formats::write::Compression;
use shoal_formats::write::{FormatKind, WriteOptions};

use crate::failure::Failure;

/// How rows are written.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum RowFormat {
    /// Drawn for people: the first 10,000 rows on stdout, all in a file.
    Table,
    /// A table for a Markdown page.
    #[value(alias = "md")]
    Markdown,
    /// With a header; NULL is empty, and an empty text is "".
    Csv,
    /// The same, with tabs.
    Tsv,
    /// One JSON object per line.
    #[value(aliases = ["jsonl", "ndjson"])]
    Json,
    /// Arrow IPC: a stream on stdout, a file with -o.
    Arrow,
    Parquet,
    /// An Excel workbook of one sheet.
    Xlsx,
}

/// The file extensions of each format.
const EXTENSIONS: &[(RowFormat, &[&str])] = &[
    (RowFormat::Csv, &["csv"]),
    (RowFormat::Tsv, &["tsv", "tab"]),
    (RowFormat::Json, &["json", "jsonl", "ndjson"]),
    (RowFormat::Parquet, &["parquet", "pq"]),
    (RowFormat::Arrow, &["arrow", "arrows", "feather", "ipc"]),
    (RowFormat::Xlsx, &["xlsx"]),
    (RowFormat::Markdown, &["md", "markdown"]),
    (RowFormat::Table, &["txt", "text"]),
];

/// Extensions of compression formats that cannot be written.
const OTHER_COMPRESSIONS: &[&str] = &["bz2", "xz", "lz4", "lzma", "br", "sz", "z", "zip", "7z", "rar", "tar", "tgz"];

const EXTENSIONS_HINT: &str = "known endings: .csv, .tsv, .json, .jsonl, .ndjson, .parquet, .arrow, .xlsx, .md, .txt; those \
                     of text also with .gz or .zst behind them. Or say it: --format csv";

impl RowFormat {
    /// Whether the format is binary, and so would garble a terminal.
    pub const fn is_binary(self) -> bool {
        matches!(self, Self::Arrow | Self::Parquet | Self::Xlsx)
    }

    /// Whether the format is text, so that several answers can follow each other.
    pub const fn is_text(self) -> bool {
        !self.is_binary()
    }

    /// Whether the format is CSV or TSV.
    pub const fn is_separated(self) -> bool {
        matches!(self, Self::Csv | Self::Tsv)
    }

    /// The separator that CSV or TSV has by default.
    pub(super) fn separator(self) -> char {
        if self == Self::Tsv { '\t' } else { ',' }
    }

    fn from_extension(ending: &str) -> Option<Self> {
        EXTENSIONS.iter().find(|(_, endings)| endings.contains(&ending)).map(|(format, _)| *format)
    }
}

impl fmt::Display for RowFormat {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.to_possible_value().map_or(Ok(()), |value| f.write_str(value.get_name()))
    }
}

/// The format and compression of an answer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct OutputFormat {
    pub format: RowFormat,
    pub compression: Compression,
}

impl OutputFormat {
    /// Chooses `asked`, or else the format of `file`'s extension. The default for stdout is a table.
    ///
    /// # Errors
    /// Refuses an unknown extension and lists the known ones, because a user would notice a guessed
    /// format only later.
    pub fn choose(asked: Option<RowFormat>, file: Option<&Path>) -> Result<Self, Failure> {
        let plain = |format| Self { format, compression: Compression::None };
        let Some(file) = file else { return Ok(plain(asked.unwrap_or(RowFormat::Table))) };
        let name = file.file_name().map(|name| name.to_string_lossy().to_ascii_lowercase()).unwrap_or_default();
        let (rest, last) = split_extension(&name);
        let (inner, compression) = match Compression::from_extension(last) {
            Some(compression) => (split_extension(rest).1, compression),
            None => (last, Compression::None),
        };
        let refused =
            |why: String| Failure::usage(format!("cannot write '{}': {why}", file.display()), EXTENSIONS_HINT);
        if OTHER_COMPRESSIONS.contains(&last) {
            return Err(refused(format!(".{last} files are not written, .gz and .zst are")));
        }
        let format = match asked.or_else(|| RowFormat::from_extension(inner)) {
            Some(format) => format,
            // A device or pipe, such as /dev/stdout, has no extension to go by.
            None if std::fs::metadata(file).is_ok_and(|meta| !meta.is_file()) => RowFormat::Table,
            None if inner.is_empty() => return Err(refused("its name does not say in which format".into())),
            None => return Err(refused(format!(".{inner} is no format that is known"))),
        };
        if format.is_binary() && compression != Compression::None {
            return Err(refused(
                "Parquet files, Arrow files and workbooks are compressed within, not as a whole".into(),
            ));
        }
        Ok(Self { format, compression })
    }

    /// Chooses the format of a `COPY` to `file`.
    ///
    /// # Errors
    /// Names an option that does not apply to the format, or contradicts the file's name.
    pub fn of_copy(file: &Path, options: &WriteOptions) -> Result<Self, Failure> {
        let named = |name: &str| {
            let hint = "it writes csv, tsv, json, parquet, arrow, xlsx and markdown";
            RowFormat::from_str(name, true).map_err(|_| Failure::usage(format!("COPY does not write {name}"), hint))
        };
        let is_csv_implied = (options.has_csv_option() || !options.partition_by.is_empty()) && !Self::is_named_by(file);
        let asked = options.format.as_deref().map(named).transpose()?.or(is_csv_implied.then_some(RowFormat::Csv));
        let shape = Self::choose(asked, Some(file));
        let shape = shape.map_err(|failure| failure.hinting("name the format, for example: (FORMAT parquet)"))?;
        let kind = match shape.format {
            format if format.is_separated() => FormatKind::Separated(format.separator()),
            RowFormat::Xlsx => FormatKind::Workbook,
            _ => FormatKind::Other,
        };
        options.check(&shape.format.to_string(), kind)?;
        if options.overwrites == Some(false) && file.is_file() {
            return Err(WriteOptions::file_exists(&file.to_string_lossy()).into());
        }
        Ok(Self { compression: shape.compression_of(options)?, ..shape })
    }

    fn compression_of(self, options: &WriteOptions) -> Result<Compression, Failure> {
        let format = self.format.to_string();
        match options.compression.as_deref() {
            _ if self.format.is_text() => Ok(options.text_compression(&format, self.compression)?),
            _ if self.format == RowFormat::Parquet => Ok(options.parquet_codec().map(|_| Compression::None)?),
            None | Some("none" | "uncompressed") => Ok(Compression::None),
            Some(_) => Err(options.wrong_compression(&format, "none").into()),
        }
    }

    /// Whether the extension of `file` names a format. `.txt` may hold any text.
    fn is_named_by(file: &Path) -> bool {
        Self::choose(None, Some(file)).is_ok_and(|shape| shape.format != RowFormat::Table)
    }

    /// The extension of a file of this format, such as `.csv.gz`.
    pub(super) fn extension(self) -> String {
        let format = EXTENSIONS.iter().find(|(format, _)| *format == self.format).map_or("", |(_, endings)| endings[0]);
        let compression = match self.compression {
            Compression::None => "",
            Compression::Gzip => ".gz",
            Compression::Zstd => ".zst",
        };
        format!(".{format}{compression}")
    }
}

/// Splits a name into its stem and its last extension, which may be empty.
fn split_extension(name: &str) -> (&str, &str) {
    match name.rsplit_once('.') {
        // `.csv` alone is a hidden file without an extension.
        Some((rest, ending)) if !rest.is_empty() => (rest, ending),
        _ => (name, ""),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(name: &str) -> Option<(RowFormat, Compression)> {
        OutputFormat::choose(None, Some(Path::new(name))).ok().map(|shape| (shape.format, shape.compression))
    }

    #[test]
    fn the_ending_says_format_and_compression() {
        assert_eq!(of("a.b/x.CSV"), Some((RowFormat::Csv, Compression::None)));
        assert_eq!(of("x.tsv"), Some((RowFormat::Tsv, Compression::None)));
        assert_eq!(of("x.csv.gz"), Some((RowFormat::Csv, Compression::Gzip)));
        assert_eq!(of("2024.06.ndjson.zst"), Some((RowFormat::Json, Compression::Zstd)));
        assert_eq!(of("x.PARQUET"), Some((RowFormat::Parquet, Compression::None)));
        assert_eq!(of("x.txt"), Some((RowFormat::Table, Compression::None)));
        assert_eq!(of("x.md"), Some((RowFormat::Markdown, Compression::None)));
        assert_eq!(of("/dev/null"), Some((RowFormat::Table, Compression::None)));
    }

    // Regression: each of these got the first 10,000 rows as a drawn table.
    #[test]
    fn an_ending_that_says_nothing_is_refused_with_those_that_do() {
        for name in ["x", "x.xls", "x.gz", "x.csv.bz2", "x.zip", ".csv", "x.parquet.gz"] {
            let Err(Failure::Message { code: 2, message, hint }) = OutputFormat::choose(None, Some(Path::new(name)))
            else {
                panic!("{name} is taken")
            };
            assert!(message.contains(name) && hint.contains(".parquet"), "{message}");
        }
    }

    #[test]
    fn the_format_that_is_asked_for_wins_over_the_ending() {
        let shape = |name: &str| OutputFormat::choose(Some(RowFormat::Json), Some(Path::new(name)));
        assert_eq!(shape("x").unwrap(), OutputFormat { format: RowFormat::Json, compression: Compression::None });
        assert_eq!(
            shape("x.csv.gz").unwrap(),
            OutputFormat { format: RowFormat::Json, compression: Compression::Gzip }
        );
        assert!(shape("x.bz2").is_err(), "it would not be one");
        assert!(OutputFormat::choose(Some(RowFormat::Parquet), Some(Path::new("x.gz"))).is_err());
    }
}

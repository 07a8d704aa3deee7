//! The formats of objects.

use std::str::FromStr;

use serde::{Deserialize, Serialize};

use crate::Error;

/// The format of an object: how its bytes are read as rows, and where it may be cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    Parquet,
    Csv,
    Json,
    Text,
    /// Anything else: no cut means anything.
    Bytes,
    Avro,
    /// Arrow IPC, file or stream.
    Arrow,
    /// Cut after members where they say how long they are (BGZF).
    Gzip,
    Zstd,
    Bzip2,
}

impl Format {
    /// All of them.
    pub const ALL: &[Self] = &[
        Self::Parquet,
        Self::Csv,
        Self::Json,
        Self::Text,
        Self::Bytes,
        Self::Avro,
        Self::Arrow,
        Self::Gzip,
        Self::Zstd,
        Self::Bzip2,
    ];

    /// By the name's ending: `.parquet`, `.csv`/`.tsv`, `.json`/`.jsonl`/`.ndjson`,
    /// `.txt`/`.log`/`.text`/`.md`, `.avro`, `.arrow`/`.arrows`/`.ipc`/`.feather`;
    /// of what is compressed the compression: `.gz`/`.bgz`/`.tgz`, `.zst`/`.zstd`,
    /// `.bz2`. All else is [`Format::Bytes`]. [`Format::of`] looks at the bytes too.
    pub fn of_name(name: &str) -> Self {
        let lower = name.to_ascii_lowercase();
        match lower.rsplit_once('.').map(|(_, ending)| ending) {
            Some("parquet" | "pq") => Self::Parquet,
            Some("csv" | "tsv") => Self::Csv,
            Some("json" | "jsonl" | "ndjson") => Self::Json,
            Some("txt" | "log" | "text" | "md") => Self::Text,
            Some("avro") => Self::Avro,
            Some("arrow" | "arrows" | "ipc" | "feather") => Self::Arrow,
            Some("gz" | "bgz" | "tgz") => Self::Gzip,
            Some("zst" | "zstd") => Self::Zstd,
            Some("bz2") => Self::Bzip2,
            _ => Self::Bytes,
        }
    }

    /// What separates the fields of a CSV of that name: tabs where it ends in
    /// `.tsv`, else commas.
    pub fn delimiter_of_name(name: &str) -> u8 {
        if name.to_ascii_lowercase().ends_with(".tsv") { b'\t' } else { b',' }
    }

    /// Whether scans take each chunk for whole records, so that chunks must be cut at them.
    pub const fn is_text(self) -> bool {
        matches!(self, Self::Csv | Self::Json | Self::Text)
    }

    /// Whether more bytes at the end extend an object of the format, rather than break it.
    pub const fn grows(self) -> bool {
        match self {
            Self::Csv | Self::Json | Self::Text | Self::Bytes => true,
            // Another member, frame or stream.
            Self::Gzip | Self::Zstd | Self::Bzip2 => true,
            // They end in a footer, or in an end mark, or have a marker of their own between blocks.
            Self::Parquet | Self::Avro | Self::Arrow => false,
        }
    }

    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Parquet => "parquet",
            Self::Csv => "csv",
            Self::Json => "json",
            Self::Text => "text",
            Self::Bytes => "bytes",
            Self::Avro => "avro",
            Self::Arrow => "arrow",
            Self::Gzip => "gzip",
            Self::Zstd => "zstd",
            Self::Bzip2 => "bzip2",
        }
    }
}

impl FromStr for Format {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        Self::ALL.iter().copied().find(|format| format.as_str() == text).ok_or_else(|| {
            let all: Vec<&str> = Self::ALL.iter().map(|format| format.as_str()).collect();
            Error::invalid(
                format!("'{}' is not a format", text.chars().take(40).collect::<String>()),
                format!("the formats are {}", all.join(", ")),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_format_follows_the_name() {
        for format in Format::ALL {
            assert_eq!(format.as_str().parse(), Ok(*format));
        }
        assert!("xls".parse::<Format>().unwrap_err().hint().contains("parquet"));
        assert_eq!(Format::of_name("a/B.PARQUET"), Format::Parquet);
        assert_eq!(Format::of_name("a/b.csv"), Format::Csv);
        assert_eq!(Format::of_name("a/b.csv.gz"), Format::Gzip);
        assert_eq!(Format::of_name("README"), Format::Bytes);
    }
}

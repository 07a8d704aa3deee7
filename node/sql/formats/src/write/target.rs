//! What a peer's `COPY` writes, by its options and by the name of its target.

use shoal_types::{Error, Format, Result};

use super::WriteOptions;

/// The compression of a whole file of text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Compression {
    None,
    Gzip,
    Zstd,
}

impl Compression {
    pub fn from_extension(ending: &str) -> Option<Self> {
        match ending {
            "gz" | "gzip" => Some(Self::Gzip),
            "zst" | "zstd" => Some(Self::Zstd),
            _ => None,
        }
    }
}

/// The files of a peer's `COPY`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CopyTarget {
    /// Otherwise it is a folder of parts.
    pub is_one_file: bool,
    /// The format as the statement or the ending spells it. A folder has Parquet by default.
    pub format_name: String,
    /// The separator that CSV has by default.
    pub separator: char,
    /// The compression that the ending names.
    pub compression: Compression,
}

impl CopyTarget {
    /// # Errors
    /// The name ends in a compression that is not written.
    pub fn of(target: &str, options: &WriteOptions) -> Result<Self> {
        let (parent, last) = target.rsplit_once('/').unwrap_or((".", target));
        let is_one_file = !parent.ends_with(":/") && last.contains('.') && options.partition_by.is_empty();
        let file = if is_one_file { last.to_ascii_lowercase() } else { String::new() };
        let mut endings = file.split('.').skip(1).collect::<Vec<_>>();
        if let Some(ending @ ("bz2" | "xz" | "zip" | "lz4")) = endings.last().copied() {
            return Err(Error::invalid(format!("a peer writes no .{ending} files"), "it writes .gz and .zst"));
        }
        let compression = endings.last().and_then(|ending| Compression::from_extension(ending));
        endings.truncate(endings.len() - usize::from(compression.is_some()));
        let ending = endings.last().copied();
        let format_name = options.format.as_deref().or(ending).unwrap_or("parquet").to_owned();
        let separator = if format_name == "tsv" || ending == Some("tsv") { '\t' } else { ',' };
        Ok(Self { is_one_file, format_name, separator, compression: compression.unwrap_or(Compression::None) })
    }

    pub fn format(&self) -> Format {
        Format::of_name(&format!("file.{}", self.format_name))
    }
}

impl WriteOptions {
    /// Chooses the compression of a text `format` whose file's name says `by_name`.
    ///
    /// # Errors
    /// The option names another codec than gzip or zstd, or contradicts the name.
    pub fn text_compression(&self, format: &str, by_name: Compression) -> Result<Compression> {
        let Some(name) = self.compression.as_deref() else { return Ok(by_name) };
        let asked = match name {
            "none" | "uncompressed" => Compression::None,
            _ => {
                Compression::from_extension(name).ok_or_else(|| self.wrong_compression(format, "gzip, zstd or none"))?
            }
        };
        if ![Compression::None, asked].contains(&by_name) {
            let what = format!("COMPRESSION {name} contradicts the ending of the file's name");
            return Err(Error::invalid(what, "leave out one of them"));
        }
        Ok(asked)
    }
}

//! The options of `COPY … TO`: how a format is written, beyond what a file's name says.

use std::path::Path;

use clap::ValueEnum;
use parquet::basic::Compression as Codec;

use super::output_format::{Compression, OutputFormat, RowFormat};
use crate::failure::Failure;

const OPTIONS: &str = "it knows FORMAT, COMPRESSION, PARTITION_BY and OVERWRITE; for CSV DELIMITER, HEADER, QUOTE, \
                       NULL and ESCAPE_FORMULAS; for workbooks HEADER and SHEET";

/// How rows are written. The default writes what reads back as the same rows.
#[derive(Debug, Clone, PartialEq)]
pub struct WriteOptions {
    pub(super) has_header: bool,
    /// The separator of CSV, if it is not that of the format.
    pub(super) delimiter: Option<char>,
    pub(super) quote: char,
    pub(super) null: String,
    /// Whether CSV gets an apostrophe before each text that a spreadsheet would run.
    pub(super) escapes_formulas: bool,
    pub(super) parquet_codec: Codec,
    pub(super) sheet: Option<String>,
    /// The columns whose values name the folders of the output.
    pub(super) partition_by: Vec<String>,
    /// Whether a folder of partitions may replace an older one.
    pub(super) overwrites: bool,
}

impl Default for WriteOptions {
    fn default() -> Self {
        Self {
            has_header: true,
            delimiter: None,
            quote: '"',
            null: String::new(),
            escapes_formulas: false,
            parquet_codec: Codec::ZSTD(Default::default()),
            sheet: None,
            partition_by: Vec::new(),
            overwrites: false,
        }
    }
}

impl WriteOptions {
    /// The options of an answer that no `COPY` describes.
    pub fn new(escapes_formulas: bool) -> Self {
        Self { escapes_formulas, ..Self::default() }
    }

    /// Applies the options of a `COPY` to `file`, each a name in uppercase with its values.
    ///
    /// # Errors
    /// Names an option that is unknown, has a wrong value, or does not apply to the format.
    pub fn of_copy(mut self, file: &Path, given: &[(String, Vec<String>)]) -> Result<(OutputFormat, Self), Failure> {
        let (mut format, mut compression, mut for_csv) = (None, None, None);
        for (name, values) in given {
            let option = CopyOption { name, values };
            match name.as_str() {
                "FORMAT" => format = Some(option.format()?),
                "COMPRESSION" | "CODEC" => compression = Some(option.text()?.to_ascii_lowercase()),
                "PARTITION_BY" if values.is_empty() => return Err(option.wants("the names of columns")),
                "PARTITION_BY" => self.partition_by.clone_from(values),
                "OVERWRITE" => self.overwrites = option.flag()?,
                "HEADER" => self.has_header = option.flag()?,
                "SHEET" => self.sheet = Some(option.text()?.to_owned()),
                _ => {
                    self.set_csv_option(&option)?;
                    for_csv = Some(name.as_str());
                }
            }
        }
        let is_csv_implied = (for_csv.is_some() || !self.partition_by.is_empty()) && !OutputFormat::is_named_by(file);
        let shape = OutputFormat::choose(format.or(is_csv_implied.then_some(RowFormat::Csv)), Some(file));
        let mut shape = shape.map_err(|failure| failure.hinting("name the format, for example: (FORMAT parquet)"))?;
        if let Some(compression) = compression {
            self.set_compression(&compression, &mut shape)?;
        }
        self.check(shape.format, for_csv)?;
        Ok((shape, self))
    }

    /// The separator of CSV or TSV.
    pub(super) fn separator(&self, format: RowFormat) -> char {
        self.delimiter.unwrap_or(if format == RowFormat::Tsv { '\t' } else { ',' })
    }

    fn set_csv_option(&mut self, option: &CopyOption) -> Result<(), Failure> {
        match option.name {
            "DELIMITER" | "DELIM" | "SEP" | "SEPARATOR" => self.delimiter = Some(option.character()?),
            "QUOTE" => self.quote = option.character()?,
            "NULL" | "NULLSTR" => option.text()?.clone_into(&mut self.null),
            "ESCAPE_FORMULAS" => self.escapes_formulas = option.flag()?,
            unknown => return Err(Failure::request(format!("COPY does not know the option {unknown}"), OPTIONS)),
        }
        Ok(())
    }

    fn set_compression(&mut self, name: &str, shape: &mut OutputFormat) -> Result<(), Failure> {
        let format = shape.format;
        let refused = |known: &str| {
            Failure::request(
                format!("COPY does not write {format} with COMPRESSION {name}"),
                format!("it takes {known}"),
            )
        };
        match (format, name) {
            (_, "auto") => {}
            (RowFormat::Parquet, _) => {
                self.parquet_codec = match name {
                    "none" | "uncompressed" => Codec::UNCOMPRESSED,
                    "snappy" => Codec::SNAPPY,
                    "gzip" => Codec::GZIP(Default::default()),
                    "zstd" => Codec::ZSTD(Default::default()),
                    "brotli" => Codec::BROTLI(Default::default()),
                    "lz4" | "lz4_raw" => Codec::LZ4_RAW,
                    _ => return Err(refused("zstd, snappy, gzip, brotli, lz4 or none")),
                }
            }
            _ => {
                let asked = match name {
                    "none" | "uncompressed" => Compression::None,
                    _ if format.is_binary() => return Err(refused("none")),
                    _ => Compression::from_extension(name).ok_or_else(|| refused("gzip, zstd or none"))?,
                };
                if ![Compression::None, asked].contains(&shape.compression) {
                    let what = format!("COMPRESSION {name} contradicts the ending of the file's name");
                    return Err(Failure::request(what, "leave out one of them"));
                }
                shape.compression = asked;
            }
        }
        Ok(())
    }

    /// Refuses options that `format` would ignore, and CSV that could not be read back.
    fn check(&self, format: RowFormat, for_csv: Option<&str>) -> Result<(), Failure> {
        let (is_csv, is_workbook) = (format.is_separated(), format == RowFormat::Xlsx);
        let ignored = for_csv
            .filter(|_| !is_csv)
            .or((!self.has_header && !is_csv && !is_workbook).then_some("HEADER"))
            .or((self.sheet.is_some() && !is_workbook).then_some("SHEET"));
        if let Some(name) = ignored {
            return Err(Failure::request(format!("the option {name} of COPY does not apply to {format}"), OPTIONS));
        }
        let separator = self.separator(format);
        if separator == self.quote || self.null.contains([separator, self.quote, '\n', '\r']) {
            let hint = "DELIMITER and QUOTE must differ, and NULL must hold neither of them and no line break";
            return Err(Failure::request("the options of COPY make a file that cannot be read back", hint));
        }
        Ok(())
    }
}

struct CopyOption<'a> {
    name: &'a str,
    values: &'a [String],
}

impl CopyOption<'_> {
    fn text(&self) -> Result<&str, Failure> {
        match self.values {
            [one] => Ok(one),
            _ => Err(self.wants("one value")),
        }
    }

    fn flag(&self) -> Result<bool, Failure> {
        match self.values.join(",").to_ascii_lowercase().as_str() {
            "" | "true" | "on" | "1" => Ok(true),
            "false" | "off" | "0" => Ok(false),
            _ => Err(self.wants("true or false")),
        }
    }

    fn character(&self) -> Result<char, Failure> {
        let character = self.text()?.replace("\\t", "\t").parse().ok().filter(|c| !matches!(c, '\n' | '\r'));
        character.ok_or_else(|| self.wants("one character, and no line break"))
    }

    fn format(&self) -> Result<RowFormat, Failure> {
        let format = self.text()?;
        RowFormat::from_str(format, true).map_err(|_| {
            let hint = "it writes csv, tsv, json, parquet, arrow, xlsx and markdown";
            Failure::usage(format!("COPY does not write {}", format.to_ascii_lowercase()), hint)
        })
    }

    fn wants(&self, what: &str) -> Failure {
        let hint = "for example: COPY t TO 'out' (FORMAT csv, DELIMITER ';', HEADER false, PARTITION_BY (year, month))";
        Failure::request(format!("the option {} of COPY wants {what}", self.name), hint)
    }
}

//! The options of `COPY … TO`: how a format is written, beyond what a file's name says.

use shoal_types::{Error, Result};

use super::CsvStyle;

const OPTIONS: &str = "it knows FORMAT, COMPRESSION, PARTITION_BY and OVERWRITE; for CSV DELIMITER, HEADER, QUOTE, \
                       NULL and ESCAPE_FORMULAS; for workbooks HEADER and SHEET";

/// How rows are written. The default writes what reads back as the same rows.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct WriteOptions {
    /// The name of the format, in lowercase.
    pub format: Option<String>,
    /// The name of the codec, in lowercase.
    pub compression: Option<String>,
    pub omits_header: bool,
    pub sheet: Option<String>,
    /// The columns whose values name the folders of the output.
    pub partition_by: Vec<String>,
    /// Whether older output is replaced. By default a file is, and a folder is not.
    pub overwrites: Option<bool>,
    /// The separator of CSV, if it is not that of the format.
    delimiter: Option<char>,
    csv: CsvStyle,
    /// The name of an option that only CSV has, if one is given.
    csv_option: Option<String>,
}

/// What decides which options apply to a format.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FormatKind {
    /// CSV, with the separator that it has by default.
    Separated(char),
    Workbook,
    Other,
}

impl WriteOptions {
    /// The options of an answer that no `COPY` describes.
    pub fn new(escapes_formulas: bool) -> Self {
        Self { csv: CsvStyle { escapes_formulas, ..CsvStyle::default() }, ..Self::default() }
    }

    /// Applies the options of a `COPY`, each a name in uppercase with its values. [`Self::check`] must follow.
    ///
    /// # Errors
    /// Names an option that is unknown, is given twice, or has a wrong value.
    pub fn with(mut self, given: &[(String, Vec<String>)]) -> Result<Self> {
        let mut seen = Vec::new();
        for (name, values) in given {
            let option = CopyOption { name, values };
            let known = match name.as_str() {
                "DELIM" | "SEP" | "SEPARATOR" => "DELIMITER",
                "NULLSTR" => "NULL",
                "CODEC" => "COMPRESSION",
                name => name,
            };
            if seen.contains(&known) {
                return Err(Error::invalid(format!("COPY has the option {known} twice"), "leave one out"));
            }
            seen.push(known);
            match known {
                "FORMAT" => self.format = Some(option.text()?.to_ascii_lowercase()),
                "COMPRESSION" => self.compression = Some(option.text()?.to_ascii_lowercase()).filter(|it| it != "auto"),
                "PARTITION_BY" if values.is_empty() => return Err(option.wants("the names of columns")),
                "PARTITION_BY" => self.partition_by.clone_from(values),
                "OVERWRITE" => self.overwrites = Some(option.flag()?),
                "HEADER" => self.omits_header = !option.flag()?,
                "SHEET" => self.sheet = Some(option.text()?.to_owned()),
                "DELIMITER" => self.delimiter = Some(option.character()?),
                "QUOTE" => self.csv.quote = option.character()?,
                "NULL" => option.text()?.clone_into(&mut self.csv.null),
                "ESCAPE_FORMULAS" => self.csv.escapes_formulas = option.flag()?,
                _ => return Err(Error::invalid(format!("this COPY has no option {name}"), OPTIONS)),
            }
            if matches!(known, "DELIMITER" | "QUOTE" | "NULL" | "ESCAPE_FORMULAS") {
                self.csv_option = Some(name.clone());
            }
        }
        Ok(self)
    }

    pub fn has_csv_option(&self) -> bool {
        self.csv_option.is_some()
    }

    /// How CSV is written, whose separator is `separator` by default.
    pub fn csv_style(&self, separator: char) -> CsvStyle {
        CsvStyle { separator: self.delimiter.unwrap_or(separator), ..self.csv.clone() }
    }

    /// The codec of Parquet as the `parquet` crate spells it, if one is given.
    pub fn parquet_codec(&self) -> Result<Option<&'static str>> {
        let codec = |name: &str| match name {
            "none" | "uncompressed" => Ok("uncompressed"),
            "snappy" => Ok("snappy"),
            "gzip" => Ok("gzip(6)"),
            "zstd" => Ok("zstd(3)"),
            "brotli" => Ok("brotli(1)"),
            "lz4" | "lz4_raw" => Ok("lz4_raw"),
            _ => Err(self.wrong_compression("parquet", "zstd, snappy, gzip, brotli, lz4 or none")),
        };
        self.compression.as_deref().map(codec).transpose()
    }

    /// The error for a `format` that takes only the `known` codecs.
    pub fn wrong_compression(&self, format: &str, known: &str) -> Error {
        let name = self.compression.as_deref().unwrap_or_default();
        Error::invalid(format!("COPY does not write {format} with COMPRESSION {name}"), format!("it takes {known}"))
    }

    /// Refuses options that `format` would ignore, and CSV that could not be read back.
    pub fn check(&self, format: &str, kind: FormatKind) -> Result<()> {
        let ignored = (self.csv_option.as_deref().filter(|_| !matches!(kind, FormatKind::Separated(_))))
            .or((self.omits_header && kind == FormatKind::Other).then_some("HEADER"))
            .or((self.sheet.is_some() && kind != FormatKind::Workbook).then_some("SHEET"));
        if let Some(name) = ignored {
            return Err(Error::invalid(format!("the option {name} of COPY does not apply to {format}"), OPTIONS));
        }
        let FormatKind::Separated(separator) = kind else { return Ok(()) };
        let CsvStyle { separator, quote, null, .. } = self.csv_style(separator);
        if separator == quote || null.contains([separator, quote, '\n', '\r']) {
            let hint = "DELIMITER and QUOTE must differ, and NULL must hold neither of them and no line break";
            return Err(Error::invalid("the options of COPY make a file that cannot be read back", hint));
        }
        Ok(())
    }

    /// The error for one file that exists, if the options say `OVERWRITE false`.
    pub fn file_exists(file: &str) -> Error {
        Error::invalid(format!("'{file}' exists already"), "name another file, or leave out OVERWRITE false")
    }
}

struct CopyOption<'a> {
    name: &'a str,
    values: &'a [String],
}

impl CopyOption<'_> {
    fn text(&self) -> Result<&str> {
        match self.values {
            [one] => Ok(one),
            _ => Err(self.wants("one value")),
        }
    }

    fn flag(&self) -> Result<bool> {
        match self.values.join(",").to_ascii_lowercase().as_str() {
            "" | "true" | "on" | "1" => Ok(true),
            "false" | "off" | "0" => Ok(false),
            _ => Err(self.wants("true or false")),
        }
    }

    fn character(&self) -> Result<char> {
        let character = self.text()?.replace("\\t", "\t").parse().ok().filter(|c| !matches!(c, '\n' | '\r'));
        character.ok_or_else(|| self.wants("one character, and no line break"))
    }

    fn wants(&self, what: &str) -> Error {
        let hint = "for example: COPY t TO 'out' (FORMAT csv, DELIMITER ';', HEADER false, PARTITION_BY (year, month))";
        Error::invalid(format!("the option {} of COPY wants {what}", self.name), hint)
    }
}

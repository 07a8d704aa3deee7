//! Builds the errors for queries that use a column against its meaning.

use shoal_arrow::type_names::sql_type_name;
use shoal_formats::spelling::{Spelling, date};
use shoal_types::{Error, ErrorCode, Format};

use super::evidence::Candidate;
use crate::scan::Compression;

pub(super) struct Refusals<'a> {
    pub path: &'a [String],
    /// `None` for a table or a Parquet file of an earlier release, which no option of a reader changes.
    pub file: Option<&'a str>,
    pub kind: &'a Candidate,
}

impl Refusals<'_> {
    /// Returns the error for a text function on a column that the reader has typed.
    pub(super) fn of_text_use(&self) -> Error {
        let (name, to) = (self.path.join("."), sql_type_name(&self.kind.data_type));
        let standard = format!("for the text of its values, write CAST({} AS VARCHAR)", self.quoted());
        let hint = match self.file {
            Some(_) => format!("{standard}; to keep the text as it is in the file: {}", self.as_written()),
            None => standard,
        };
        Error::invalid(format!("column '{name}' is read as {to}, and the query uses it as text"), hint)
            .with_code(ErrorCode::TypeMismatch)
    }

    pub(super) fn of_division(&self) -> Error {
        let what =
            format!("column '{}' is read as BIGINT, so this division would drop the fraction", self.path.join("."));
        let hint =
            format!("write CAST({0} AS DOUBLE) to keep the fraction, or CAST({0} AS BIGINT) to drop it", self.quoted());
        Error::invalid(what, hint).with_code(ErrorCode::TypeMismatch)
    }

    /// Returns the error for ordering, casting or storing a column that has no single reading.
    pub(super) fn of_value_use(&self) -> Error {
        let (name, is_numbers) = (self.path.join("."), self.kind.data_type.is_numeric());
        let (example, noun) =
            (self.kind.example.as_deref().unwrap_or_default(), if is_numbers { "number" } else { "date" });
        let (what, remedy) = match (&self.kind.with_unit, &self.kind.word) {
            (Some(value), _) if is_numbers => {
                (format!("'{value}' in column '{name}' is no plain number"), self.unit_remedy())
            }
            (Some(value), _) => (
                format!("'{value}' in column '{name}' has more than a date and a time"),
                format!("read it with its format, as in strptime({}, '%d/%m/%Y %H:%M:%S %Z')", self.quoted()),
            ),
            (_, Some(word)) => {
                (format!("'{word}' in column '{name}' is no {noun} like the others"), self.word_remedy(word))
            }
            _ if self.kind.spellings.is_empty() => {
                let forms = match is_numbers {
                    true => "decimal points and decimal commas",
                    false => "day and month in both orders, or not as dateformat says",
                };
                (format!("column '{name}' has {noun}s with {forms}"), "read the rows of each form apart".to_owned())
            }
            _ if self.kind.spellings.len() == 1 || !self.kind.depends_on_spelling => {
                (format!("column '{name}' has values that no one type holds"), self.cast_remedy())
            }
            _ => {
                let doubt =
                    if is_numbers { "whether the mark stands between thousands" } else { "which number is the day" };
                let choices: Vec<_> =
                    self.kind.spellings.iter().map(|spelling| self.choice(*spelling, example)).collect();
                (
                    format!("values like '{example}' in column '{name}' do not tell {doubt}"),
                    format!("write {}", choices.join(" or ")),
                )
            }
        };
        let what = format!("{what}, so the column is text");
        let as_text = format!("CAST({} AS VARCHAR)", self.quoted());
        match self.file {
            Some(file) => {
                let hint = format!("{remedy}; to order or store it as text: {as_text}, or {}", self.as_written());
                Error::BadData { object: file.to_owned(), what, hint }
            }
            None => Error::invalid(
                what,
                format!(
                    "{remedy}; to order it as text: {as_text}; ALTER TABLE … ALTER COLUMN … TYPE … USING converts it"
                ),
            ),
        }
    }

    fn choice(&self, spelling: Spelling, example: &str) -> String {
        let (name, format) = (self.quoted(), date::format_of(example, spelling));
        match (self.file.map(reader_of), spelling) {
            (Some(read), Spelling::DecimalPoint) => format!("{read}('…', thousands => ',', decimal_separator => '.')"),
            (Some(read), Spelling::DecimalComma) => format!("{read}('…', thousands => '.', decimal_separator => ',')"),
            (Some(read), _) => format!("{read}('…', dateformat => '{format}')"),
            (None, Spelling::DecimalPoint) => format!("CAST(replace({name}, ',', '') AS DOUBLE)"),
            (None, Spelling::DecimalComma) => format!("CAST(translate({name}, ',.', '.') AS DOUBLE)"),
            (None, _) => format!("strptime({name}, '{format}')"),
        }
    }

    fn word_remedy(&self, word: &str) -> String {
        match self.file.map(reader_of) {
            Some(read) if read != "read_json" && !word.contains(char::is_numeric) => {
                format!("if it means a missing value: {read}('…', nullstr => '{word}')")
            }
            _ => self.cast_remedy(),
        }
    }

    fn cast_remedy(&self) -> String {
        format!(
            "for NULL where a value does not fit: try_cast({} AS {})",
            self.quoted(),
            sql_type_name(&self.kind.data_type)
        )
    }

    /// Says how to take the unit off. Parentheses stand for a minus.
    fn unit_remedy(&self) -> String {
        let digits = |mark| format!("regexp_replace(replace({}, '(', '-'), '[^0-9{mark}-]', '', 'g')", self.quoted());
        let with_point = format!("CAST({} AS DOUBLE)", digits('.'));
        let with_comma = format!("CAST(replace({}, ',', '.') AS DOUBLE)", digits(','));
        match &self.kind.spellings[..] {
            [Spelling::DecimalComma] => format!("if all have one unit, take it off: {with_comma}"),
            [_] => format!("if all have one unit, take it off: {with_point}"),
            _ => format!("take the unit off; with decimal points: {with_point}; with decimal commas: {with_comma}"),
        }
    }

    fn as_written(&self) -> String {
        match self.file.map(reader_of).unwrap_or_default() {
            "read_xlsx" => "read_xlsx('…', all_varchar => true)".to_owned(),
            read => format!("{read}('…', types => {{'{}': 'VARCHAR'}})", self.path[0].replace('\'', "''")),
        }
    }

    fn quoted(&self) -> String {
        self.path.iter().map(|name| format!("\"{}\"", name.replace('"', "\"\""))).collect::<Vec<_>>().join(".")
    }
}

/// Returns the function that takes the options for a file.
pub(crate) fn reader_of(file: &str) -> &'static str {
    match Format::of_name(Compression::of_name(file).1) {
        Format::Json => "read_json",
        _ if crate::workbook::is_named(file) => "read_xlsx",
        _ => "read_csv",
    }
}

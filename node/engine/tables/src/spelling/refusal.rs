//! Says why a column cannot be read as dates or numbers, and what helps.

use shoal_formats::spelling::{Spelling, date};
use shoal_types::{Error, Format};

use super::SpelledColumn;
use crate::scan::Compression;

impl SpelledColumn {
    /// Fails, with the option that helps, unless all sampled values can be read in exactly one way.
    pub fn check(&self) -> Result<(), Error> {
        let Self { name, file, .. } = self;
        let (example, read) = (self.example.as_deref().unwrap_or_default(), reader_of(file));
        let kind = if self.is_dates() { "date" } else { "number" };
        let (what, hint) = if let Some(value) = self.with_unit.as_ref().filter(|_| self.is_dates()) {
            let hint = format!("read it with its format, as in strptime(\"{name}\", '%d/%m/%Y %H:%M:%S %z')");
            (format!("'{value}' in column '{name}' has more than a date and a time, so the column is text"), hint)
        } else if let Some(value) = &self.with_unit {
            (format!("'{value}' in column '{name}' is no plain number, so the column is text"), self.unit_hint())
        } else if let Some(value) = &self.misfit {
            let hint = match value.contains(|sign: char| sign.is_ascii_digit()) {
                true => format!("mend that value; for the order of texts: {}", self.as_text()),
                false if read == "read_json" || self.is_stored => format!(
                    "to have NULL for it: try_cast(\"{name}\" AS {})",
                    if self.is_dates() { "TIMESTAMP" } else { "DOUBLE" }
                ),
                false => format!("where that means nothing is known: {read}('…', nullstr => '{value}')"),
            };
            (format!("'{value}' in column '{name}' is no {kind} like '{example}', so the column is text"), hint)
        } else if self.spellings.is_empty() {
            let how = if self.is_dates() {
                "day and month in both orders, or not as dateformat says"
            } else {
                "decimal points and decimal commas"
            };
            let remedy = match self.is_stored {
                true => "convert all its values to plain numbers or ISO dates, with an UPDATE",
                false => "query files that differ apart",
            };
            let hint = format!("{remedy}; for the order of texts: {}", self.as_text());
            (format!("column '{name}' has {kind}s with {how}"), hint)
        } else if self.spelling().is_none() {
            let option = |spelling: &Spelling| match spelling {
                Spelling::DecimalPoint => "thousands => ',', decimal_separator => '.'".to_owned(),
                Spelling::DecimalComma => "thousands => '.', decimal_separator => ','".to_owned(),
                order => format!("dateformat => '{}'", date::format_of(example, *order)),
            };
            let call = |spelling: &Spelling| match spelling {
                _ if !self.is_stored => format!("{read}('…', {})", option(spelling)),
                Spelling::DecimalPoint => format!("CAST(replace(\"{name}\", ',', '') AS DOUBLE)"),
                Spelling::DecimalComma => format!("CAST(translate(\"{name}\", ',.', '.') AS DOUBLE)"),
                order => format!("strptime(\"{name}\", '{}')", date::format_of(example, *order)),
            };
            let options: Vec<_> = self.spellings.iter().map(call).collect();
            let doubt = if self.is_dates() {
                "which number is the day; dateformat says it"
            } else {
                "whether the mark stands between thousands"
            };
            (
                format!("column '{name}' is text, since values like '{example}' do not tell {doubt}"),
                format!("write {}", options.join(" or ")),
            )
        } else {
            return Ok(());
        };
        Err(Error::BadData { object: file.clone(), what, hint })
    }

    /// Like [`Self::check`], where placeholders are NULL.
    pub fn check_but_placeholders(&self) -> Result<(), Error> {
        Self { misfit: self.misfit.clone().filter(|_| self.has_words), ..self.clone() }.check()
    }

    /// Says that its texts cannot go into a column that it [is refused by](Self::is_refused_by).
    pub fn other_spelling(&self) -> Error {
        let what = format!(
            "the texts of '{}' are spelled otherwise than those of the column that would store them",
            self.name
        );
        Error::invalid(what, "give that column its real type: make the table from read_csv('…', real_types => true)")
    }

    /// Returns the warning for a query that orders its values as strings.
    pub fn text_order_warning(&self) -> String {
        let (name, value) = (&self.name, self.example.as_ref().or(self.plain_example.as_ref()));
        let such_as = value.filter(|it| !it.is_empty()).map(|it| format!(" such as '{it}'")).unwrap_or_default();
        format!(
            "values{such_as} from the column {name} are ordered as text here, not as numbers or times; convert them \
             with try_cast or strptime, or cast them to VARCHAR to keep the order of text"
        )
    }

    /// Says how to take the unit off. Parentheses stand for a minus.
    fn unit_hint(&self) -> String {
        let digits = |mark| format!("regexp_replace(replace(\"{}\", '(', '-'), '[^0-9{mark}-]', '', 'g')", self.name);
        let with_point = format!("CAST({} AS DOUBLE)", digits('.'));
        let with_comma = format!("CAST(replace({}, ',', '.') AS DOUBLE)", digits(','));
        match self.spelling() {
            Some(Spelling::DecimalComma) => format!("if all have one unit, take it off: {with_comma}"),
            Some(_) => format!("if all have one unit, take it off: {with_point}"),
            None => format!("take the unit off; with decimal points: {with_point}; with decimal commas: {with_comma}"),
        }
    }

    fn as_text(&self) -> String {
        format!("CAST(\"{}\" AS VARCHAR)", self.name)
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

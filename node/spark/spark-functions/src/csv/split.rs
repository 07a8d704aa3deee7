//! Splits one record into its fields.

use std::borrow::Cow;

use super::CsvOptions;

/// Returns the fields of a record. One that is empty and has no quotes is `None`.
pub fn split<'a>(record: &'a str, options: &'a CsvOptions) -> impl Iterator<Item = Option<Cow<'a, str>>> {
    let mut rest = Some(record);
    std::iter::from_fn(move || {
        let mut text = rest?;
        if options.trims_start == Some(true) {
            text = skip_blanks(text, options);
        }
        let field;
        (field, rest) = match text.as_bytes().first() {
            Some(first) if *first == options.quote => {
                let (field, rest) = quoted(&text[1..], options);
                (Some(options.empty_value.as_deref().filter(|_| field.is_empty()).map_or(field, Cow::from)), rest)
            }
            _ => {
                let (field, rest) = up_to_delimiter(text, options);
                ((!field.is_empty()).then_some(Cow::from(field)), rest)
            }
        };
        Some(field)
    })
}

/// Returns a field without quotes, and what follows its delimiter if it has one.
fn up_to_delimiter<'a>(text: &'a str, options: &CsvOptions) -> (&'a str, Option<&'a str>) {
    let end = match options.delimiter.as_bytes() {
        [delimiter] => text.bytes().position(|byte| byte == *delimiter),
        _ => text.find(&options.delimiter),
    };
    let field = &text[..end.unwrap_or(text.len())];
    let field = if options.trims_end == Some(true) { field.trim_end_matches(|letter| letter <= ' ') } else { field };
    (field, end.map(|end| &text[end + options.delimiter.len()..]))
}

fn skip_blanks<'a>(mut text: &'a str, options: &CsvOptions) -> &'a str {
    while text.as_bytes().first().is_some_and(|byte| *byte <= b' ') && !text.starts_with(&options.delimiter) {
        text = &text[1..];
    }
    text
}

/// Like [`up_to_delimiter`], behind an opening quote.
fn quoted<'a>(mut text: &'a str, options: &CsvOptions) -> (Cow<'a, str>, Option<&'a str>) {
    let (quote, escape, mut field) = (options.quote, options.escape, Cow::from(""));
    while let Some(at) = text.bytes().position(|byte| byte == quote || byte == escape) {
        field += &text[..at];
        let (byte, next) = (text.as_bytes()[at], text.as_bytes().get(at + 1).copied());
        if byte == escape && (next == Some(quote) || next == Some(escape)) {
            field += &text[at + 1..at + 2];
            text = &text[at + 2..];
        } else if byte != quote || next == Some(quote) && closes(&text[at..], options) {
            // Of several quotes at the end of a field, the last one closes it.
            let run = if byte == quote { text[at..].bytes().take_while(|byte| *byte == quote).count() - 1 } else { 1 };
            field += &text[at..at + run];
            text = &text[at + run..];
        } else {
            let behind = skip_blanks(&text[at + 1..], options);
            if behind.is_empty() || behind.starts_with(&options.delimiter) {
                return (field, behind.get(options.delimiter.len()..));
            }
            // A quote that is out of place makes the field one without quotes.
            let (raw, rest) = up_to_delimiter(&text[at..], options);
            return (format!("{}{field}{raw}", char::from(quote)).into(), rest);
        }
    }
    (field + text, None)
}

/// Whether the quotes that a text begins with are the end of a field.
fn closes(text: &str, options: &CsvOptions) -> bool {
    let behind = skip_blanks(text.trim_start_matches(char::from(options.quote)), options);
    behind.is_empty() || behind.starts_with(&options.delimiter)
}

//! Finds the columns of a record's fields.

use std::cell::OnceCell;
use std::collections::HashMap;

use arrow::datatypes::{Field, Fields};
use shoal_types::{LiveDefinition, Result};

use super::UnknownFields;
use super::values::ValueText;
use crate::csv::shorten_value;
use crate::json::JsonParser;

const UNKNOWN_REMEDY: &str =
    "; ALTER SOURCE adds a column, and a source WITH (unknown_fields = 'ignore') leaves it out";

/// Returns the content of a string, the JSON of any other value, and `None` for `null`.
pub(super) fn text_of(json: &str) -> Result<ValueText<'_>, String> {
    match json.strip_prefix('"').and_then(|rest| rest.strip_suffix('"')) {
        Some(content) if !content.contains('\\') => Ok(Some(content.into())),
        Some(_) => match serde_json::from_str::<String>(json) {
            Ok(content) => Ok(Some(content.into())),
            Err(_) => Err(format!("the text {} is not Unicode", shorten_value(json))),
        },
        None => Ok((json != "null").then_some(json.into())),
    }
}

pub(super) fn owned_text(json: &str) -> Result<ValueText<'static>, String> {
    Ok(text_of(json)?.map(|text| text.into_owned().into()))
}

/// Returns the members as written, if the text is one JSON object.
pub(super) fn members_of(json: &str) -> Option<Vec<(&str, &str)>> {
    let mut parser = JsonParser::with_valid(json.as_bytes(), json);
    parser.raw_members().ok().filter(|_| json[parser.at()..].trim_ascii().is_empty())
}

/// Returns the items as written, if the text is one JSON array.
pub(super) fn items_of(json: &str) -> Option<Vec<&str>> {
    let mut parser = JsonParser::with_valid(json.as_bytes(), json);
    parser.raw_items().ok().filter(|_| json[parser.at()..].trim_ascii().is_empty())
}

pub(super) fn member<'a>(members: &[(&str, &'a str)], name: &str) -> Option<&'a str> {
    members.iter().find(|(its, _)| its.trim_matches('"') == name).map(|(_, json)| *json)
}

/// Finds the column of a field by its name, whatever its capitals. Of several fields, the one spelt as it is wins.
pub(super) struct ColumnFinder<'f> {
    columns: &'f Fields,
    by_lowercase: OnceCell<HashMap<String, usize>>,
    unknown_fields: UnknownFields<'f>,
    /// The name of the struct whose parts the columns are, if they are not those of the source.
    parent: Option<&'f str>,
    /// The columns that need a field if a record has one of nearly their name.
    spell_checked: Vec<usize>,
}

impl<'f> ColumnFinder<'f> {
    pub(super) fn new(columns: &'f Fields, unknown_fields: UnknownFields<'f>) -> Self {
        Self { columns, by_lowercase: OnceCell::new(), unknown_fields, parent: None, spell_checked: Vec::new() }
    }

    /// Finds the parts of a nested value. No record is kept of which have had a value, so only their names can show
    /// a misspelling.
    pub(super) fn nested(parent: &'f Field, parts: &'f Fields, unknown_fields: UnknownFields<'f>) -> Self {
        let is_counted = matches!(unknown_fields, UnknownFields::Count(_));
        let spell_checked = (0..parts.len()).filter(|_| is_counted).collect();
        Self { parent: Some(parent.name()), spell_checked, ..Self::new(parts, unknown_fields) }
    }

    /// Refuses records that show one of these columns to be misspelt. It suits records that have all their fields.
    pub(super) fn check_spelling(self, spell_checked: Vec<usize>) -> Self {
        Self { spell_checked, ..self }
    }

    /// Returns, for each column, the place of its field among `names`.
    pub(super) fn places<'n>(&self, names: impl Iterator<Item = &'n str>) -> Result<Vec<Option<usize>>, String> {
        let (mut places, mut unused, mut alike) = (vec![None; self.columns.len()], Vec::new(), Vec::new());
        let twice = |name: &str| Err(format!("it has the field '{name}' twice"));
        for (at, name) in names.enumerate() {
            match self.column(name, at) {
                Some(column) if self.columns[column].name() != name => alike.push((column, at, name)),
                Some(column) if places[column].is_some() => return twice(name),
                Some(column) => places[column] = Some(at),
                None => unused.push(name),
            }
        }
        unused.extend(alike.iter().filter(|(column, ..)| places[*column].is_some()).map(|(.., name)| *name));
        alike.retain(|(column, ..)| places[*column].is_none());
        for (column, at, name) in alike {
            if places[column].replace(at).is_some() {
                return twice(name);
            }
        }
        for column in self.spell_checked.iter().filter(|column| places[**column].is_none()) {
            let column = self.columns[*column].name();
            if let Some(name) = unused.iter().find(|name| is_misspelling(column, name)) {
                return Err(format!(
                    "the column '{column}' has no field, and the field '{name}' no column; \
                     correct the column's name, or add that field with ALTER SOURCE … ADD COLUMN"
                ));
            }
        }
        let refusal = |name: &str, remedy: &str| {
            let known: Vec<&str> = self.columns.iter().map(|column| column.name().as_str()).collect();
            format!("its field '{}' is none of {}{remedy}", shorten_value(name), known.join(", "))
        };
        match (self.unknown_fields, unused.first()) {
            (UnknownFields::Refuse, Some(name)) => return Err(refusal(name, UNKNOWN_REMEDY)),
            (_, Some(name)) if places.iter().all(Option::is_none) => return Err(refusal(name, "")),
            (UnknownFields::Count(counter), _) => match self.parent {
                Some(parent) => unused.iter().try_for_each(|name| counter.count(&format!("{parent}.{name}")))?,
                None => {
                    unused.iter().try_for_each(|name| counter.count(name))?;
                    counter.note_places(&places);
                }
            },
            (UnknownFields::Refuse | UnknownFields::Ignore, _) => {}
        }
        Ok(places)
    }

    /// Returns the text of each column, given the members of a JSON object as written.
    pub(super) fn spread<'a>(&self, members: &[(&'a str, &'a str)]) -> Result<Vec<ValueText<'a>>, String> {
        self.raw_values(members)?.into_iter().map(|json| json.map_or(Ok(None), text_of)).collect()
    }

    /// Like [`Self::spread`], but returns the JSON of each column.
    pub(super) fn raw_values<'a>(&self, members: &[(&'a str, &'a str)]) -> Result<Vec<Option<&'a str>>, String> {
        let names = members.iter().map(|(name, _)| text_of(name)).collect::<Result<Vec<_>, _>>()?;
        let places = self.places(names.iter().map(|name| name.as_deref().unwrap_or_default()))?;
        Ok(places.into_iter().map(|place| place.map(|at| members[at].1)).collect())
    }

    /// Most records have their fields in the order of the columns.
    fn column(&self, name: &str, likely: usize) -> Option<usize> {
        if self.columns.get(likely).is_some_and(|column| column.name() == name) {
            return Some(likely);
        }
        let all = || self.columns.iter().enumerate().map(|(at, column)| (column.name().to_lowercase(), at)).collect();
        let known = self.by_lowercase.get_or_init(all);
        // So Debezium marks a delete when it flattens its events.
        let mark = || known.get(LiveDefinition::DELETED_COLUMN).filter(|_| name == "__deleted");
        known.get(name).or_else(|| known.get(&name.to_lowercase())).or_else(mark).copied()
    }
}

/// Names with fewer letters differ in one letter by design.
const SPELL_CHECKED_LETTERS_MIN: usize = 5;

/// Whether two names differ only in capitals and underscores, or also in one letter or the order of two.
pub(super) fn is_misspelling(column: &str, field: &str) -> bool {
    let letters = |name: &str| name.chars().filter(|it| *it != '_').flat_map(char::to_lowercase).collect::<Vec<_>>();
    let (column, field) = (letters(column), letters(field));
    let start = column.iter().zip(&field).take_while(|(one, other)| one == other).count();
    let (ours, theirs) = (&column[start..], &field[start..]);
    let end = ours.iter().rev().zip(theirs.iter().rev()).take_while(|(one, other)| one == other).count();
    let (ours, theirs) = (&ours[..ours.len() - end], &theirs[..theirs.len() - end]);
    let is_slip = ours.len() < 2 && theirs.len() < 2 || matches!((ours, theirs), ([a, b], [c, d]) if a == d && b == c);
    // `address1` and `address2` are two fields.
    let are_letters = ours.iter().chain(theirs).all(|it| it.is_alphabetic());
    column == field || is_slip && are_letters && column.len().max(field.len()) >= SPELL_CHECKED_LETTERS_MIN
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_misspelling_is_one_slip_in_a_long_name() {
        for (column, field) in [("totl", "total"), ("amuont", "amount"), ("order_id", "orderId"), ("prize", "price")] {
            assert!(is_misspelling(column, field), "{column}");
        }
        for (column, field) in [("x", "y"), ("line1", "line2"), ("min_price", "max_price"), ("total", "amount")] {
            assert!(!is_misspelling(column, field), "{column}");
        }
    }
}

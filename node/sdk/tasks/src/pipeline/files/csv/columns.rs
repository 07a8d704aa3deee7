//! Decides whether a CSV file has a header, and matches its columns with a Rust type.

use std::collections::BTreeSet;

use super::field::{RowError, shorten};
use super::{CsvOptions, Layout, Shape};

/// An error lists at most this many columns.
const LISTED_MAX: usize = 30;

const HEADER_HINT: &str = "rename fields with #[serde(rename)], or use csv_with: skip_lines for a title above the \
                           header, header(false) for a file without one, or delimiter";

pub(super) struct Columns {
    /// The name of each column. One that matches a field is spelled like it.
    pub(super) names: Vec<String>,
    pub(super) has_header: bool,
    pub(super) shape: Shape,
    /// The offset of the first row in the decoded text.
    pub(super) rows_start: usize,
}

impl Columns {
    pub(super) fn bind(layout: &Layout, shape: Shape, options: &CsvOptions) -> Result<Self, RowError> {
        let (header, rows_start) = find_header(layout, shape, options)?;
        let mut names = match header {
            Some(header) => {
                let named = header.iter().rposition(|name| !name.trim().is_empty()).map_or(0, |last| last + 1);
                unique_names(&header[..layout.width.max(named)])
            }
            None => unique_names(&vec![String::new(); layout.fields.len()]),
        };
        let wanted = match shape {
            Shape::Struct(fields) if header.is_some() => {
                match_fields(&mut names, fields)?;
                names.len()
            }
            Shape::Tuple(length) => length,
            Shape::Scalar => 1,
            Shape::Struct(_) | Shape::Map | Shape::Sequence => names.len(),
        };
        if !names.is_empty() && !(layout.width..=names.len()).contains(&wanted) {
            let what = format!("the Rust type takes {wanted} columns, and there are {}: {}", names.len(), list(&names));
            let hint = "use a struct to take columns by name, or set delimiter or skip_lines in CsvOptions";
            return Err(RowError::new(what, hint));
        }
        names.truncate(wanted);
        Ok(Self { names, has_header: header.is_some(), shape, rows_start })
    }
}

/// Returns the header, if there is one, and the offset of the first row.
fn find_header<'a>(
    layout: &'a Layout,
    shape: Shape,
    options: &CsvOptions,
) -> Result<(Option<&'a [String]>, usize), RowError> {
    let first = layout.fields.as_slice();
    let has_values = |fields: &[String]| fields.iter().any(|field| is_value(field));
    if let Some((offset, comment)) = &layout.comment {
        let is_header = match shape {
            Shape::Struct(fields) => count_matches(comment, fields) > count_matches(first, fields),
            _ => has_values(first) && !has_values(comment),
        };
        if is_header && options.header != Some(false) {
            return Ok((Some(comment), layout.first.start));
        }
        // A row such as `#fff,7` only looks like a comment.
        let has_no_header = options.header.map_or(!matches!(shape, Shape::Struct(_)), |has_header| !has_header);
        if has_no_header && has_values(comment) && has_values(first) {
            return Ok((None, *offset));
        }
    }
    let has_header = match options.header {
        _ if first.is_empty() => false,
        Some(has_header) => has_header,
        None if matches!(shape, Shape::Struct(_)) || !has_values(first) => true,
        None if may_be_numbered_header(first) || shape == Shape::Map => {
            let what = format!("{} could be a header or a row", list(first));
            return Err(RowError::new(what, "say which with csv_with and CsvOptions::header"));
        }
        None => false,
    };
    Ok(if has_header { (Some(first), layout.first.end) } else { (None, layout.first.start) })
}

/// Whether a field is a number, a date, a time or a boolean.
fn is_value(field: &str) -> bool {
    let field = field.trim();
    let is_numeric = field.trim_start_matches(['-', '+', '.']).starts_with(|first: char| first.is_ascii_digit())
        && field.bytes().all(|byte| byte.is_ascii_digit() || b"+-.,:/ eETZ".contains(&byte));
    is_numeric || field.eq_ignore_ascii_case("true") || field.eq_ignore_ascii_case("false")
}

/// Whether a record is like `region,2025,2026` or `region,1,2,3`.
fn may_be_numbered_header(fields: &[String]) -> bool {
    let values = fields.iter().filter(|field| is_value(field));
    let Ok(numbers) = values.map(|field| field.trim().parse()).collect::<Result<Vec<u16>, _>>() else { return false };
    let counts_up = numbers.windows(2).all(|pair| pair[1].checked_sub(pair[0]) == Some(1));
    numbers.iter().all(|number| (1900..2100).contains(number))
        || (3..fields.len()).contains(&numbers.len()) && counts_up
}

/// Names the columns as SQL does: `column_3` for one without a name, and `a_2` for the second `a`.
fn unique_names(header: &[String]) -> Vec<String> {
    let written: BTreeSet<&str> = header.iter().map(|name| name.trim()).collect();
    let mut taken = BTreeSet::new();
    let name_column = |(at, name): (usize, &String)| {
        let base = if name.trim().is_empty() { format!("column_{}", at + 1) } else { name.trim().to_owned() };
        let mut name = base.clone();
        let mut number = 1;
        while number > 1 && written.contains(name.as_str()) || !taken.insert(name.clone()) {
            number += 1;
            name = format!("{base}_{number}");
        }
        name
    };
    header.iter().enumerate().map(name_column).collect()
}

/// Gives each field that has no column of its exact name the column that differs only in case and word separators.
fn match_fields(names: &mut [String], fields: &[&str]) -> Result<(), RowError> {
    if !fields.is_empty() && count_matches(names, fields) == 0 {
        let what = format!("the columns {} have none of the fields {}", list(names), fields.join(", "));
        return Err(RowError::new(what, HEADER_HINT));
    }
    for field in fields {
        if names.iter().any(|name| name == field) {
            continue;
        }
        let mut similar = names.iter_mut().filter(|name| is_similar(name, field) && !fields.contains(&name.as_str()));
        match (similar.next(), similar.next()) {
            (Some(one), Some(other)) => {
                let what = format!("the field {field} could be the column '{one}' or '{other}'");
                return Err(RowError::new(what, "choose one with #[serde(rename)]"));
            }
            (Some(name), None) => (*field).clone_into(name),
            (None, _) => {}
        }
    }
    Ok(())
}

fn count_matches(names: &[String], fields: &[&str]) -> usize {
    names.iter().filter(|name| fields.iter().any(|field| is_similar(name, field))).count()
}

fn is_similar(name: &str, field: &str) -> bool {
    fn letters(name: &str) -> impl Iterator<Item = char> {
        let is_kept = |letter: &char| !letter.is_whitespace() && !matches!(letter, '_' | '-');
        name.trim_start_matches('#').chars().filter(is_kept).flat_map(char::to_lowercase)
    }
    letters(name).eq(letters(field))
}

pub(super) fn list(names: &[String]) -> String {
    let listed: Vec<_> = names.iter().take(LISTED_MAX).map(|name| format!("'{}'", shorten(name))).collect();
    listed.join(", ") + if names.len() > LISTED_MAX { ", …" } else { "" }
}

//! Finds the later parts of a split CSV file whose first rows look like headers.

use std::collections::HashMap;

use arrow::datatypes::DataType;
use shoal_formats::spelling::is_placeholder;

use super::records::SampledFile;
use crate::csv::values::holds;

/// The record that was taken for a file's header.
pub(super) struct FileHeader {
    pub names: Vec<String>,
    /// The file itself does not show that it is one.
    pub is_presumed: bool,
}

/// Returns the files whose presumed header is a row: it fits the first file's columns, and names none of them.
pub(super) fn headerless_parts(files: &[SampledFile]) -> Vec<usize> {
    let Some(at) = files.iter().position(|file| !file.columns.is_empty()) else { return Vec::new() };
    let lowercase = |header: &FileHeader| header.names.iter().map(|name| name.to_lowercase()).collect::<Vec<_>>();
    let first_names = files[at].header.as_ref().map(lowercase).unwrap_or_default();
    // Files that begin with the same line have the same header.
    let mut files_with: HashMap<&[String], usize> = HashMap::new();
    for header in files.iter().filter_map(|file| file.header.as_ref()) {
        *files_with.entry(&header.names).or_default() += 1;
    }
    let is_part = |file: &SampledFile| {
        let Some(header) = file.header.as_ref().filter(|header| header.is_presumed) else { return false };
        let fits = |(value, of): (&String, &DataType)| {
            *of == DataType::Null
                || file.dialect.is_null(value)
                || is_placeholder(value)
                || holds(of, value, &file.dialect.spelling)
        };
        header.names.len() == files[at].columns.len()
            && files_with.get(&header.names[..]) == Some(&1)
            && !lowercase(header).iter().any(|name| !name.is_empty() && first_names.contains(name))
            && header.names.iter().zip(files[at].schema.fields().iter().map(|field| field.data_type())).all(fits)
    };
    (at + 1..files.len()).filter(|file| is_part(&files[*file])).collect()
}

//! Tells tables by the names of their files.

use std::collections::BTreeMap;

pub(crate) const VIEW_FILE: &str = "_shoal_view.json";

/// What a folder's files are parts of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TableFormat {
    Delta,
    Iceberg,
    Hudi,
    /// A view or an external table.
    View,
}

impl TableFormat {
    /// The subfolder with the files that make a folder a table.
    pub(crate) const fn log_folder(self) -> Option<&'static str> {
        match self {
            Self::Delta => Some("_delta_log"),
            Self::Iceberg => Some("metadata"),
            Self::Hudi => Some(".hoodie"),
            Self::View => None,
        }
    }

    pub(crate) const fn noun(self) -> &'static str {
        match self {
            Self::Delta => "table",
            Self::Iceberg => "Iceberg table",
            Self::Hudi => "Hudi table",
            Self::View => "view",
        }
    }
}

/// Tables by their folders.
#[derive(Debug, Default)]
pub struct Tables(pub(crate) BTreeMap<String, TableFormat>);

impl Tables {
    /// Finds the tables whose logs are among these files.
    pub fn among<'a>(files: impl IntoIterator<Item = &'a str>) -> Self {
        let tables: BTreeMap<_, _> = files.into_iter().filter_map(defined_by).collect();
        Self(tables.into_iter().map(|(folder, format)| (folder.to_owned(), format)).collect())
    }

    /// Returns the innermost table that a name lies in. Dropped tables are no part of one whose folder keeps them.
    pub fn owner_of<'a>(&self, name: &'a str) -> Option<(&'a str, TableFormat)> {
        let owner = folders_above(name).rev().find_map(|folder| Some((folder, *self.0.get(folder)?)));
        owner.filter(|(folder, _)| !is_in_trash(&name[folder.len()..]))
    }

    /// Returns the newest log entry of each table, by which a copy is known to be of it. A move that copies these first
    /// and removes them last can be repeated.
    pub fn newest_entries<'a>(files: impl IntoIterator<Item = &'a str>) -> Vec<&'a str> {
        let mut by_table = BTreeMap::<_, Vec<_>>::new();
        for (file, (folder, _)) in files.into_iter().filter_map(|file| Some((file, defined_by(file)?))) {
            by_table.entry(folder).or_default().push(file);
        }
        by_table.values().filter_map(|files| newest_entry(files)).collect()
    }
}

/// Returns the folder that a file makes a table of, if it is in a log.
pub(crate) fn defined_by(file: &str) -> Option<(&str, TableFormat)> {
    let before = |part: &str, format| file.split_once(part).map(|(folder, _)| (folder, format));
    let (parent, last) = file.rsplit_once('/').filter(|_| !is_in_trash(file))?;
    let is_iceberg = last.ends_with(".metadata.json") || last.ends_with(".metadata.json.gz");
    before("/_delta_log/", TableFormat::Delta)
        .or_else(|| before("/.hoodie/", TableFormat::Hudi))
        .or_else(|| Some((parent.strip_suffix("/metadata").filter(|_| is_iceberg)?, TableFormat::Iceberg)))
        .or_else(|| (last == VIEW_FILE).then_some((parent, TableFormat::View)))
}

/// Returns the log file with the highest version among the files of one table.
pub(crate) fn newest_entry<'a>(files: &[&'a str]) -> Option<&'a str> {
    let version = |file: &str| {
        let last = last_part(file).trim_start_matches('v');
        last.split(|c: char| !c.is_ascii_digit()).next().and_then(|digits| digits.parse::<u128>().ok())
    };
    // A checkpoint or a checksum may be missing where its entry is there.
    let entries = files.iter().copied().filter(|file| defined_by(file).is_some());
    entries.max_by_key(|file| (version(file), file.ends_with(".json"), *file))
}

/// Whether a file of the table in `folder` holds rows.
pub(crate) fn is_data(folder: &str, file: &str) -> bool {
    let path = &file[folder.len() + 1..];
    !path.starts_with("metadata/") && !path.split('/').any(shoal_ports::TableFile::is_hidden)
}

pub(crate) fn is_in_trash(name: &str) -> bool {
    name.split('/').any(|part| part == shoal_ports::TRASH_FOLDER)
}

/// Whether tables keep their own files in subfolders of this name.
pub(crate) fn is_table_subfolder(part: &str) -> bool {
    part.contains('=') || part.starts_with(['_', '.']) || matches!(part, "data" | "metadata")
}

/// The folders that a name lies in, from its bucket or the top down.
pub(crate) fn folders_above(name: &str) -> impl DoubleEndedIterator<Item = &str> {
    let top = name.find("://").map_or(0, |at| at + 2);
    name.match_indices('/').filter(move |(at, _)| *at > top).map(|(at, _)| &name[..at])
}

pub(crate) fn last_part(name: &str) -> &str {
    name.rsplit('/').next().unwrap_or(name)
}

//! Writes and parses the names of Hive's partition folders, such as `year=2026/city=New%20York/`.

use percent_encoding::{percent_decode_str, percent_encode_byte};

/// What stands for NULL in a folder's name.
pub const NO_VALUE: &str = "__HIVE_DEFAULT_PARTITION__";

/// Which characters of a folder's name get percent escapes. Letters beyond ASCII do not, since Spark decodes each
/// escape as one character.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FolderEscapes {
    /// All that a path or a reader could take for something else. Each value reads back as it was.
    Portable,
    /// Exactly those of Hive, so that Spark's own writers name the same folders. The empty text is NULL.
    Hive,
}

impl FolderEscapes {
    /// Appends `name=value/` to a path.
    pub fn push_folder(self, path: &mut String, name: &str, value: Option<&str>) {
        // Readers skip folders that begin like hidden ones.
        self.push_escaped(path, name, name.starts_with(['.', '_']));
        path.push('=');
        match value.filter(|value| self == Self::Portable || !value.is_empty()) {
            Some(value) => self.push_escaped(path, value, value == NO_VALUE || value.eq_ignore_ascii_case("null")),
            None => path.push_str(NO_VALUE),
        }
        path.push('/');
    }

    fn push_escaped(self, path: &mut String, text: &str, is_reserved: bool) {
        for (at, c) in text.char_indices() {
            let is_escaped = match self {
                Self::Portable => !(c.is_alphanumeric() || matches!(c, '-' | '_' | '.')) || is_reserved && at == 0,
                Self::Hive => c.is_ascii_control() || "\"#%'*/:=?\\{[]^".contains(c),
            };
            match is_escaped {
                true => path.extend(c.encode_utf8(&mut [0; 4]).bytes().map(percent_encode_byte)),
                false => path.push(c),
            }
        }
    }
}

/// Parses the `name=value` directories of a path.
pub fn partition_pairs(path: &str) -> impl Iterator<Item = (String, Option<String>)> {
    let directories = path.rsplit_once('/').map_or("", |(directories, _)| directories);
    directories.split('/').filter_map(|part| {
        let (name, value) = part.split_once('=')?;
        let value = (value != NO_VALUE).then(|| percent_decode(value));
        (!name.is_empty()).then(|| (percent_decode(name), value))
    })
}

/// Decodes percent escapes, such as `%3A` for a colon. Invalid escapes stay as they are.
fn percent_decode(text: &str) -> String {
    percent_decode_str(text).decode_utf8().unwrap_or(text.into()).into_owned()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_value_is_read_back_from_a_portable_folder() {
        for value in [None, Some(""), Some(NO_VALUE), Some("null"), Some("../a=b%41 ü–")] {
            let mut path = String::new();
            FolderEscapes::Portable.push_folder(&mut path, "_k", value);
            assert_eq!(partition_pairs(&path).collect::<Vec<_>>(), [("_k".into(), value.map(Into::into))]);
        }
    }
}

//! Parses `~/.aws/config` and `~/.aws/credentials`.

use std::collections::BTreeMap;

use crate::Environment;

/// The entries of one section. A nested entry is named after its parent, as in `s3.endpoint_url`.
pub(super) type Section = BTreeMap<String, String>;

/// The sections of both files, by their kind and name. It has no `Debug`, because it holds secrets.
#[derive(Default)]
pub(super) struct Profiles(BTreeMap<(String, String), Section>);

impl Profiles {
    /// A file that cannot be read counts as empty.
    pub(super) fn read(environment: &Environment) -> Self {
        let mut profiles = Self::default();
        for (variable, in_home) in
            [("AWS_CONFIG_FILE", ".aws/config"), ("AWS_SHARED_CREDENTIALS_FILE", ".aws/credentials")]
        {
            let text = environment.path(variable, in_home).and_then(|path| std::fs::read_to_string(path).ok());
            profiles.add(&text.unwrap_or_default());
        }
        profiles
    }

    /// The section `[NAME]` or `[profile NAME]`.
    pub(super) fn profile(&self, name: &str) -> Option<&Section> {
        self.0.get(&("profile".to_owned(), name.to_owned()))
    }

    /// The section `[services NAME]`.
    pub(super) fn services(&self, name: &str) -> Option<&Section> {
        self.0.get(&("services".to_owned(), name.to_owned()))
    }

    fn add(&mut self, text: &str) {
        // `parent` is the last entry that has no value, with its indentation.
        let (mut section, mut parent) = (None, None::<(String, usize)>);
        for line in text.lines().filter(|line| !line.trim_start().starts_with(['#', ';'])) {
            if let Some((head, _)) = line.trim().strip_prefix('[').and_then(|line| line.split_once(']')) {
                let (kind, name) = match head.trim().split_once(char::is_whitespace) {
                    Some((kind @ ("profile" | "services"), name)) => (kind, name),
                    _ => ("profile", head),
                };
                (section, parent) = (Some((kind.to_owned(), name.trim().trim_matches('"').to_owned())), None);
            } else if let (Some(section), Some((key, value))) = (&section, line.split_once('=')) {
                let indentation = line.len() - line.trim_start().len();
                let (mut key, value) = (key.trim().to_ascii_lowercase(), value.trim());
                match parent.as_ref().filter(|(_, outer)| indentation > *outer) {
                    Some((name, _)) => key = format!("{name}.{key}"),
                    None => parent = value.is_empty().then(|| (key.clone(), indentation)),
                }
                let entries = self.0.entry(section.clone()).or_default();
                if !value.is_empty() {
                    entries.insert(key, value.to_owned());
                }
            }
        }
    }
}

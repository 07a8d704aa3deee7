//! The options of a statement, as one connector reads them.

use arrow::compute::kernels::cast_utils::string_to_timestamp_nanos;
use shoal_ports::Endpoint;
use shoal_types::{Error, LiveDefinition, Result};

/// Parts of the names by which other systems take secrets in a statement.
const SECRET_WORDS: [&str; 6] = ["password", "secret", "token", "user", "sasl", "auth"];

/// The topics or subjects of one source.
const LIST_MAX: usize = 100;

/// Where a source without a position begins.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Start {
    Earliest,
    Latest,
    /// At the first record that is not older than this time since the epoch.
    Time {
        ns: u64,
    },
}

pub(crate) struct Options<'a> {
    endpoint: &'a Endpoint,
}

impl<'a> Options<'a> {
    pub(crate) fn new(endpoint: &'a Endpoint) -> Self {
        Self { endpoint }
    }

    /// See [`Endpoint::id`].
    pub(crate) fn id(&self) -> String {
        self.endpoint.id.clone()
    }

    pub(crate) fn connector(&self) -> &'a str {
        &self.endpoint.connector
    }

    /// Refuses every option but these. The error quotes no value.
    pub(crate) fn allow_only(&self, known: &[&str]) -> Result<()> {
        let mut names = self.endpoint.options.keys().filter(|name| *name != LiveDefinition::PRIMARY_KEY);
        let Some(name) = names.find(|name| !known.contains(&name.as_str())) else {
            return Ok(());
        };
        let hint = if SECRET_WORDS.iter().any(|word| name.contains(word)) {
            "every member can read a definition; store secrets with: shoal credentials add".to_owned()
        } else {
            format!("here it has: {}", known.join(", "))
        };
        Err(Error::invalid(format!("the connector '{}' has no option '{name}'", self.connector()), hint))
    }

    pub(crate) fn get(&self, name: &str) -> Option<&'a str> {
        self.endpoint.options.get(name).map(String::as_str)
    }

    pub(crate) fn require(&self, name: &str, example: &str) -> Result<&'a str> {
        self.get(name).filter(|value| !value.trim().is_empty()).ok_or_else(|| {
            let what = format!("the connector '{}' needs the option '{name}'", self.connector());
            Error::invalid(what, format!("for example: {name} = '{example}'"))
        })
    }

    /// One of some values, by its word. The first is the default.
    pub(crate) fn choose<T: Copy>(&self, name: &str, choices: &[(&str, T)]) -> Result<T> {
        let given = self.get(name);
        let found = choices.iter().find(|(word, _)| given.is_none_or(|given| given.eq_ignore_ascii_case(word)));
        found.map(|(_, value)| *value).ok_or_else(|| {
            let words: Vec<&str> = choices.iter().map(|(word, _)| *word).collect();
            wrong_value(name, given.unwrap_or_default(), &format!("one of: {}", words.join(", ")))
        })
    }

    /// The names in an option that has commas between them, each once.
    pub(crate) fn list(&self, name: &str, example: &str) -> Result<Vec<String>> {
        let text = self.require(name, example)?;
        let mut names: Vec<String> = text.split(',').map(|it| it.trim().to_owned()).collect();
        names.sort();
        names.dedup();
        if names.len() > LIST_MAX || names.iter().any(String::is_empty) {
            return Err(wrong_value(name, text, &format!("up to {LIST_MAX} names, with commas between them")));
        }
        Ok(names)
    }

    pub(crate) fn start(&self) -> Result<Start> {
        self.choose("start", &[("earliest", Start::Earliest), ("latest", Start::Latest)]).or_else(|_| {
            let text = self.get("start").unwrap_or_default();
            let wanted = "earliest, latest, or a time such as '2026-03-01 12:00:00+01:00'";
            let ns = string_to_timestamp_nanos(text.trim()).map_err(|_| wrong_value("start", text, wanted))?;
            Ok(Start::Time { ns: ns.try_into().unwrap_or(0) })
        })
    }
}

pub(crate) fn wrong_value(name: &str, value: &str, wanted: &str) -> Error {
    Error::invalid(format!("the option '{name}' cannot be '{}'", value.escape_debug()), format!("it is {wanted}"))
}

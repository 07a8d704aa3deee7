//! The options of a statement, as one connector reads them.

use shoal_ports::Endpoint;
use shoal_types::{Error, Result};

/// Parts of the names by which other systems take secrets in a statement.
const SECRET_WORDS: [&str; 6] = ["password", "secret", "token", "user", "sasl", "auth"];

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
        let Some(name) = self.endpoint.options.keys().find(|name| !known.contains(&name.as_str())) else {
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

    /// Whether a source without a position begins behind what the broker has.
    pub(crate) fn starts_at_latest(&self) -> Result<bool> {
        self.choose("start", &[("earliest", false), ("latest", true)])
    }
}

pub(crate) fn wrong_value(name: &str, value: &str, wanted: &str) -> Error {
    Error::invalid(format!("the option '{name}' cannot be '{}'", value.escape_debug()), format!("it is {wanted}"))
}

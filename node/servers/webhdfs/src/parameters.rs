//! The query of a request.

use std::collections::BTreeMap;

use shoal_types::{Error, Result};
use url::form_urlencoded;

/// Parameters by their names in lower case. They hold the key, so this type is not `Debug`.
pub(crate) struct Parameters(BTreeMap<String, String>);

impl Parameters {
    pub(crate) fn parse(query: &str) -> Self {
        let pairs = form_urlencoded::parse(query.as_bytes());
        Self(pairs.map(|(name, value)| (name.to_ascii_lowercase(), value.into_owned())).collect())
    }

    /// The same query with one more parameter.
    pub(crate) fn to_query_with(&self, name: &str, value: &str) -> String {
        form_urlencoded::Serializer::new(String::new()).extend_pairs(&self.0).append_pair(name, value).finish()
    }

    /// An empty value counts as none.
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str).filter(|value| !value.is_empty())
    }

    pub(crate) fn required(&self, name: &str) -> Result<&str> {
        self.text(name)
            .ok_or_else(|| Error::invalid(format!("the parameter '{name}' is missing"), format!("add &{name}=…")))
    }

    /// `true` or `false`, in any case.
    pub(crate) fn flag(&self, name: &str) -> Result<Option<bool>> {
        self.value(name, "true or false", |text| text.to_ascii_lowercase().parse().ok())
    }

    /// Java writes a number that it leaves out as `null`.
    pub(crate) fn number(&self, name: &str) -> Result<Option<u64>> {
        if self.text(name) == Some("null") {
            return Ok(None);
        }
        self.value(name, "a number from 0 up", |text| text.parse().ok())
    }

    /// Whether a list with commas has this word, in any case.
    pub(crate) fn lists(&self, name: &str, word: &str) -> bool {
        self.text(name).is_some_and(|list| list.split(',').any(|item| item.trim().eq_ignore_ascii_case(word)))
    }

    fn value<T>(&self, name: &str, kind: &str, parse: impl Fn(&str) -> Option<T>) -> Result<Option<T>> {
        let invalid = || Error::invalid(format!("the parameter '{name}' has an invalid value"), format!("give {kind}"));
        self.text(name).map(|text| parse(text).ok_or_else(invalid)).transpose()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_are_read_in_the_spelling_of_each_client() {
        let parameters = Parameters::parse("Overwrite=True&length=null&offset=-1&destination=%2Fb%2Fa+b%2B&x=&f=a,B");
        assert_eq!(parameters.flag("overwrite"), Ok(Some(true)));
        assert_eq!((parameters.number("length"), parameters.text("x")), (Ok(None), None));
        assert!(parameters.number("offset").is_err() && parameters.flag("f").is_err());
        assert!(parameters.lists("f", "b") && !parameters.lists("f", "c"));
        let redirected = Parameters::parse(&parameters.to_query_with("data", "true"));
        assert_eq!((redirected.text("destination"), redirected.flag("data")), (Some("/b/a b+"), Ok(Some(true))));
    }
}

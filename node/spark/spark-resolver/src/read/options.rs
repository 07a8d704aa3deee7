//! Hands out the options of a reader or a writer, and refuses those that are left.

use datafusion::common::Result;
use shoal_spark_functions::{error, refusal};
use shoal_spark_plan::FormatOptions;

/// The options that have not been used yet.
pub(crate) struct OptionList(pub FormatOptions);

impl OptionList {
    pub(crate) fn text(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)
    }

    pub(crate) fn flag(&mut self, name: &str) -> Result<Option<bool>> {
        let invalid = |value| error("INVALID_OPTIONS", format!("The option {name} is true or false, not '{value}'."));
        self.text(name).map(|value| value.to_lowercase().parse().map_err(|_| invalid(value))).transpose()
    }

    /// Drops options that have no effect in Spark either, and that scripts give to any format.
    pub(crate) fn without_effect(&mut self, names: &[&str]) {
        self.0.retain(|name, _| !names.contains(&name.as_str()));
    }

    pub(crate) fn finish(self, of: &str) -> Result<()> {
        match self.0.first_key_value() {
            Some((name, _)) => Err(refusal(format!("the option {name} of {of}"), "")),
            None => Ok(()),
        }
    }
}

/// Returns a path as the engine takes it. In Hadoop's globs, `**` is no more than `*`.
pub fn plain_path(path: &str) -> String {
    let local = path.strip_prefix("file://").or_else(|| path.strip_prefix("file:"));
    local.or_else(|| path.strip_prefix("shoal://")).unwrap_or(path).replace("**", "*")
}

//! Delta's settings of a session, as options of its writes.

use shoal_spark_plan::FormatOptions;
use shoal_spark_plan::table_option::PROPERTY;

use crate::session::SessionConfig;

const PREFIX: &str = "spark.databricks.delta.";
const DEFAULTS: &str = "properties.defaults.";

/// Session settings of Delta, each with the write option that it sets.
const OPTIONS: [(&str, &str); 4] = [
    ("commitInfo.userMetadata", "usermetadata"),
    ("schema.autoMerge.enabled", "mergeschema"),
    ("write.txnAppId", "txnappid"),
    ("write.txnVersion", "txnversion"),
];

/// Whether writes follow a key of the configuration.
pub(crate) fn is_delta_setting(key: &str) -> bool {
    key.strip_prefix(PREFIX).is_some_and(|name| name.starts_with(DEFAULTS) || OPTIONS.iter().any(|it| it.0 == name))
}

/// Whether a property asks for a protocol. A table does not store those.
pub(super) fn is_about_protocol(key: &str) -> bool {
    ["delta.minreaderversion", "delta.minwriterversion", "delta.feature."]
        .iter()
        .any(|it| key.to_lowercase().starts_with(it))
}

/// Adds what the session says to the options of a write to a Delta table. Its own options win.
pub(super) fn add_delta_settings(options: &mut FormatOptions, config: &SessionConfig) {
    let mut properties: Vec<_> = options.extract_if(.., |key, _| key.starts_with("delta.")).collect();
    for (name, value) in config.all_given().filter_map(|(key, value)| Some((key.strip_prefix(PREFIX)?, value))) {
        properties.extend(name.strip_prefix(DEFAULTS).map(|name| (format!("delta.{name}"), value.into())));
        if let Some((_, option)) = OPTIONS.iter().find(|(known, _)| *known == name) {
            options.entry(option.to_string()).or_insert_with(|| value.into());
        }
    }
    for (key, value) in properties {
        let key = format!("{PROPERTY}{key}");
        if !options.keys().any(|given| given.eq_ignore_ascii_case(&key)) {
            options.insert(key, value);
        }
    }
}

//! Loads a table from a REST catalogue.
//!
//! Requests go through the remote port, which guards them and adds the token. This crate never sees it.

use std::sync::Arc;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::Value as Json;
use shoal_ports::{RemoteStores, TableStore};
use shoal_types::{Error, Result, is_web_url, shown_url};

use crate::table::IcebergTable;

const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'_').remove(b'.').remove(b'~');

/// An error shows this many characters of a catalogue's message.
const MESSAGE_CHARS_MAX: usize = 300;

/// A catalogue that speaks Iceberg's REST protocol.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RestCatalog {
    /// Its URL, without `/v1`.
    pub uri: String,
    pub warehouse: Option<String>,
}

impl RestCatalog {
    /// Loads the table `namespace.table`, where the namespace may have several parts. It takes two requests.
    pub async fn load(
        &self,
        remote: &dyn RemoteStores,
        store: &Arc<dyn TableStore>,
        name: &str,
    ) -> Result<IcebergTable> {
        let example = "for example iceberg_scan('sales.orders', catalog => 'https://catalog.example.org')";
        if !is_web_url(&self.uri) || self.uri.contains(['?', '#']) {
            let what = format!("'{}' is not the URL of a REST catalogue", shown_url(&self.uri));
            return Err(Error::invalid(what, example));
        }
        let parts: Vec<String> = name.split('.').map(escape).collect();
        let Some((table, namespace)) =
            parts.split_last().filter(|_| parts.len() > 1 && !parts.contains(&String::new()))
        else {
            return Err(Error::invalid(format!("'{name}' is not a namespace and a table"), example));
        };

        let uri = self.uri.trim_end_matches('/');
        let query = self.warehouse.as_ref().map(|name| format!("?warehouse={}", escape(name))).unwrap_or_default();
        let config = self.get(remote, &format!("{uri}/v1/config{query}"), "its configuration").await?;
        let setting = |key: &str| config["overrides"][key].as_str().or(config["defaults"][key].as_str());
        let uri = config["overrides"]["uri"].as_str().unwrap_or(uri).trim_end_matches('/');
        // The catalogue gives prefix and separator as they stand in a URL.
        let prefix = setting("prefix").unwrap_or_default().trim_matches('/');
        let base = if prefix.is_empty() { format!("{uri}/v1") } else { format!("{uri}/v1/{prefix}") };
        let namespace = namespace.join(setting("namespace-separator").unwrap_or("%1F"));

        let url = format!("{base}/namespaces/{namespace}/tables/{table}");
        let loaded = self.get(remote, &url, &format!("the table '{name}'")).await?;
        let table = IcebergTable::new(Arc::clone(store), name, None, loaded["metadata"].to_string().into()).await?;
        if loaded["config"]["scan-planning-mode"].as_str().or(setting("scan-planning-mode")) == Some("server") {
            return Err(table.unread("scans that only its catalogue may plan", "export it with another engine"));
        }
        Ok(table)
    }

    async fn get(&self, remote: &dyn RemoteStores, url: &str, what: &str) -> Result<Json> {
        let (status, body) = remote.call(url).await?;
        let json = serde_json::from_slice::<Json>(&body).unwrap_or_default();
        if status == 200 && json.is_object() {
            return Ok(json);
        }
        let catalog = shown_url(&self.uri);
        let message = json["error"]["message"].as_str().unwrap_or("no message of a REST catalogue");
        let message: String = message.chars().filter(|c| !c.is_control()).take(MESSAGE_CHARS_MAX).collect();
        let what = format!("the Iceberg catalogue {catalog} does not give {what}: status {status}, {message}");
        Err(match status {
            401 | 403 | 419 => Error::invalid(
                what,
                format!(
                    "give it a valid token: shoal credentials add NAME {catalog} token=…, or set SHOAL_ICEBERG_URI \
                     and SHOAL_ICEBERG_TOKEN"
                ),
            ),
            404 => Error::not_found(what, "check the table's name, the warehouse, and the URL, which ends before /v1"),
            _ => Error::invalid(what, "check the catalogue's URL, and whether it wants warehouse => '…'"),
        })
    }
}

fn escape(text: &str) -> String {
    utf8_percent_encode(text, ESCAPED).to_string()
}

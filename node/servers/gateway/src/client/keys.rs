//! The keys of clients.

use reqwest::Method;
use shoal_types::{KeyName, Rights};

use super::{ANSWER_TIME_MAX, Client, Result};
use crate::routes::{AdoptionRequest, KeyRequest};
use crate::view::{AdoptionView, KeyView, NewKeyView};

impl Client {
    /// The key that this client shows; `None` if it is let in without one.
    pub async fn own_key(&self) -> Result<Option<KeyView>> {
        self.fetch(Method::GET, self.url(&["key"])).await
    }

    /// All keys by name, without their secrets.
    pub async fn keys(&self) -> Result<Vec<KeyView>> {
        self.fetch(Method::GET, self.url(&["keys"])).await
    }

    /// Makes a key that expires after `lifetime_ms`, or never. A name that is taken is an error.
    pub async fn create_key(&self, name: &KeyName, rights: &Rights, lifetime_ms: Option<u64>) -> Result<NewKeyView> {
        let Rights { buckets, is_read_only: read_only, may_exec: exec, is_admin: admin } = rights.clone();
        let body = KeyRequest { name: name.clone(), buckets, read_only, exec, admin, lifetime_ms };
        let request = self.request(Method::POST, self.url(&["keys"])).json(&body);
        self.parse(self.send(request.timeout(ANSWER_TIME_MAX)).await?).await
    }

    /// Gives the key `heir` the materialized views, sinks and sources of the key `from`, which may be gone.
    pub async fn adopt_streams(&self, heir: &KeyName, from: &KeyName) -> Result<AdoptionView> {
        let request = self.request(Method::POST, self.url(&["keys", heir.as_str(), "adopt"]));
        let request = request.json(&AdoptionRequest { from: from.clone() });
        self.parse(self.send(request.timeout(ANSWER_TIME_MAX)).await?).await
    }

    pub async fn remove_key(&self, name: &KeyName) -> Result<()> {
        let request = self.request(Method::DELETE, self.url(&["keys", name.as_str()]));
        self.send(request.timeout(ANSWER_TIME_MAX)).await.map(drop)
    }
}

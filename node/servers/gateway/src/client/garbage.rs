//! Garbage collection on demand.

use reqwest::Method;
use shoal_types::Garbage;

use super::{Client, Result};
use crate::routes::GcRequest;
use crate::view::GcView;

impl Client {
    /// Has all members delete the replicas that nothing refers to, or only count them.
    pub async fn collect_garbage(&self, dry_run: bool) -> Result<GcView> {
        let request = self.request(Method::POST, self.url(&["gc"])).json(&GcRequest { dry_run });
        self.parse(self.send(request).await?).await
    }

    /// What waits to be freed on the disk of the answering peer, if it can tell.
    pub async fn garbage_here(&self) -> Result<Option<Garbage>> {
        self.fetch(Method::GET, self.url(&["gc"])).await
    }
}

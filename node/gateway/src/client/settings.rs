//! The settings of a mesh, and its absent members.

use reqwest::Method;

use super::{ANSWER_TIME_MAX, Client, Result};
use crate::routes::SettingsRequest;
use crate::view::SettingsView;

impl Client {
    /// The settings of the mesh.
    pub async fn settings(&self) -> Result<SettingsView> {
        self.fetch(Method::GET, self.url(&["settings"])).await
    }

    /// Sets for how many seconds a member may be away before its data moves.
    pub async fn set_repair_delay(&self, repair_delay_s: u64) -> Result<SettingsView> {
        let request = self.request(Method::PATCH, self.url(&["settings"])).json(&SettingsRequest { repair_delay_s });
        self.parse(self.send(request).await?).await
    }

    /// Removes a dead member from the layout, by its name or the beginning of its id. The layout follows.
    pub async fn remove_lost(&self, member: &str) -> Result<()> {
        let request = self.request(Method::DELETE, self.url(&["members", member])).timeout(ANSWER_TIME_MAX);
        self.send(request).await.map(drop)
    }
}

//! The settings of a mesh, and its absent members.

use reqwest::Method;

use super::{ANSWER_TIME_MAX, Client, Result};
use crate::routes::SettingsRequest;
use crate::routes::time::TimeReply;
use crate::view::{PlacementReport, SettingsView};

impl Client {
    /// The settings of the mesh.
    pub async fn settings(&self) -> Result<SettingsView> {
        self.fetch(Method::GET, self.url(&["settings"])).await
    }

    /// Sets for how many seconds a member may be away before its data moves.
    pub async fn set_repair_delay(&self, repair_delay_s: u64) -> Result<SettingsView> {
        self.change_setting(SettingsRequest { repair_delay_s: Some(repair_delay_s), ..Default::default() }).await
    }

    /// Limits all repair between sites together to so many bytes per second; 0 lifts the limit.
    pub async fn set_site_repair_rate(&self, rate: u64) -> Result<SettingsView> {
        self.change_setting(SettingsRequest { site_repair_bytes_per_second: Some(rate), ..Default::default() }).await
    }

    /// Lets each peer's repair move so many bytes per second while clients use that peer; 0 adapts it to their load.
    pub async fn set_peer_repair_rate(&self, rate: u64) -> Result<SettingsView> {
        self.change_setting(SettingsRequest { peer_repair_bytes_per_second: Some(rate), ..Default::default() }).await
    }

    /// Has writers delete the expired files of all tables, or no longer.
    pub async fn set_auto_vacuum(&self, is_on: bool) -> Result<SettingsView> {
        self.change_setting(SettingsRequest { auto_vacuum: Some(is_on), ..Default::default() }).await
    }

    async fn change_setting(&self, change: SettingsRequest) -> Result<SettingsView> {
        let request = self.request(Method::PATCH, self.url(&["settings"])).json(&change);
        self.parse(self.send(request).await?).await
    }

    /// Returns the median of the members' clocks, in ms since the epoch.
    pub async fn mesh_time_ms(&self) -> Result<u64> {
        let reply: TimeReply = self.fetch(Method::GET, self.url(&["time"])).await?;
        Ok(reply.now_ms)
    }

    /// Returns the answer of `GET /v1/platforms`.
    pub async fn program_platforms(&self) -> Result<serde_json::Value> {
        self.fetch(Method::GET, self.url(&["platforms"])).await
    }

    /// Reports the placement rule, and how many members and zones may fail.
    pub async fn placement(&self) -> Result<PlacementReport> {
        self.fetch(Method::GET, self.url(&["placement"])).await
    }

    /// Removes a dead member from the layout, by its name or the beginning of its id. The layout follows.
    pub async fn remove_lost(&self, member: &str) -> Result<()> {
        let request = self.request(Method::DELETE, self.url(&["members", member])).timeout(ANSWER_TIME_MAX);
        self.send(request).await.map(drop)
    }
}

//! The actors of users.

use reqwest::Method;
use shoal_runtime::ActorList;

use super::{ANSWER_TIME_MAX, Client, Result};

impl Client {
    /// Lists the actors of this client's key. An admin sees everybody's.
    pub async fn actors(&self) -> Result<ActorList> {
        self.fetch(Method::GET, self.url(&["actors"])).await
    }

    /// Ends an actor at once.
    pub async fn kill_actor(&self, id: &str) -> Result<()> {
        let request = self.request(Method::DELETE, self.url(&["actors", id]));
        self.send(request.timeout(ANSWER_TIME_MAX)).await.map(drop)
    }
}

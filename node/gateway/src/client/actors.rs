//! The actors of users.

use reqwest::Method;
use shoal_runtime::{ActorList, NamedActorPage};

use super::{ANSWER_TIME_MAX, Client, Result};

impl Client {
    /// Lists the actors of this client's key. An admin sees everybody's.
    pub async fn actors(&self) -> Result<ActorList> {
        self.fetch(Method::GET, self.url(&["actors"])).await
    }

    /// Lists a page of the named actors whose names begin so.
    pub async fn named_actors(&self, prefix: &str, after: Option<&str>) -> Result<NamedActorPage> {
        let mut url = self.url(&["named-actors"]);
        url.query_pairs_mut().append_pair("prefix", prefix).extend_pairs(after.map(|after| ("after", after)));
        self.fetch(Method::GET, url).await
    }

    /// Deletes a named actor with its state.
    pub async fn remove_named_actor(&self, name: &str) -> Result<()> {
        let request = self.request(Method::DELETE, self.object_url("named-actors", &shoal_actor::check_name(name)?));
        self.send(request.timeout(ANSWER_TIME_MAX)).await.map(drop)
    }

    /// Ends an actor at once.
    pub async fn kill_actor(&self, id: &str) -> Result<()> {
        let request = self.request(Method::DELETE, self.url(&["actors", id]));
        self.send(request.timeout(ANSWER_TIME_MAX)).await.map(drop)
    }
}

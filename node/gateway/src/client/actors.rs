//! The actors of users.

use reqwest::Method;
use shoal_runtime::{ActorList, NamedActorPage};

use super::{ANSWER_TIME_MAX, Client, Result};
use crate::routes::DiscardView;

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

    /// Discards the calls from one named actor to another that the receiver cannot read, and returns their number.
    pub async fn discard_unreadable_calls(&self, from: &str, to: &str) -> Result<u64> {
        let mut url = self.object_url("unreadable-calls", &shoal_actor::check_name(from)?);
        url.query_pairs_mut().append_pair("to", to);
        let mut total = 0;
        loop {
            let request = self.request(Method::DELETE, url.clone()).timeout(ANSWER_TIME_MAX);
            let DiscardView { discarded } = self.parse(self.send(request).await?).await?;
            if discarded == 0 {
                return Ok(total);
            }
            total += discarded;
        }
    }

    /// Ends an actor at once.
    pub async fn kill_actor(&self, id: &str) -> Result<()> {
        let request = self.request(Method::DELETE, self.url(&["actors", id]));
        self.send(request.timeout(ANSWER_TIME_MAX)).await.map(drop)
    }
}

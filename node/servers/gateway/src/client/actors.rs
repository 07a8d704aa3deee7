//! The actors of users.

use reqwest::Method;
use shoal_actor::{DeadLetterAction, HoldChange};
use shoal_runtime::{ActorList, DeadLetterList, HoldReport, NamedActorPage};

use super::{ANSWER_TIME_MAX, Client, Result};
use crate::routes::{DeadLetterRequest, DiscardView, FoundView};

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

    /// Lists the dead letters of a named actor.
    pub async fn dead_letters(&self, name: &str) -> Result<DeadLetterList> {
        self.fetch(Method::GET, self.object_url("dead-letters", &shoal_actor::check_name(name)?)).await
    }

    /// Retries or drops dead letters, and returns the number that the actor had.
    pub async fn resolve_dead_letters(&self, name: &str, ids: Vec<u64>, action: DeadLetterAction) -> Result<u64> {
        let request = self.request(Method::POST, self.object_url("dead-letters", &shoal_actor::check_name(name)?));
        let FoundView { found } =
            self.parse(self.send(request.json(&DeadLetterRequest { action, ids })).await?).await?;
        Ok(found)
    }

    /// Places, renews or releases a hold on the background work of actors.
    pub async fn change_actor_holds(&self, change: &HoldChange) -> Result<HoldReport> {
        let request = self.request(Method::POST, self.same_release_url("actor-holds")).json(change);
        self.parse(self.send(request.timeout(ANSWER_TIME_MAX)).await?).await
    }

    /// Ends an actor at once.
    pub async fn kill_actor(&self, id: &str) -> Result<()> {
        let request = self.request(Method::DELETE, self.url(&["actors", id]));
        self.send(request.timeout(ANSWER_TIME_MAX)).await.map(drop)
    }
}

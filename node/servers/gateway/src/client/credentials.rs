//! The mesh's named credentials for other stores.

use reqwest::Method;
use shoal_types::{Credential, CredentialSummary};

use super::{ANSWER_TIME_MAX, Client, Result};
use crate::routes::CredentialRequest;

impl Client {
    /// The credentials, without their values.
    pub async fn credentials(&self) -> Result<Vec<CredentialSummary>> {
        self.fetch(Method::GET, self.url(&["credentials"])).await
    }

    /// Adds a credential. One of the same name is an error, unless it `replaces` that.
    pub async fn add_credential(&self, credential: Credential, replaces: bool) -> Result<()> {
        let Credential { name, scope, settings } = credential;
        let request = self.request(Method::PUT, self.url(&["credentials", &name]));
        let request = request.json(&CredentialRequest { scope, settings, replace: replaces });
        self.send(request.timeout(ANSWER_TIME_MAX)).await.map(drop)
    }

    pub async fn remove_credential(&self, name: &str) -> Result<()> {
        let request = self.request(Method::DELETE, self.url(&["credentials", name]));
        self.send(request.timeout(ANSWER_TIME_MAX)).await.map(drop)
    }
}

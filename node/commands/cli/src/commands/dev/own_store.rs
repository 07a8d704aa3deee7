//! Makes `s3://` in a query of `shoal dev --s3` mean that mesh, as it does for the command's other clients.
//!
//! The peers start before their ports and the key exist, so they get both as a named credential.

use shoal_gateway::Client;
use shoal_types::{Credential, SecretText};

use crate::failure::Failure;

const CREDENTIAL_NAME: &str = "shoal-dev";

/// Sends all `s3://` URLs of the mesh to `endpoint`, unless a narrower credential covers them.
pub(super) async fn register(client: &Client, endpoint: &str, key_id: &str, secret: &str) -> Result<(), Failure> {
    let settings = [("endpoint", endpoint), ("access_key_id", key_id), ("secret_access_key", secret)];
    let settings = settings.into_iter().map(|(key, value)| (key.to_owned(), SecretText::new(value))).collect();
    let credential = Credential { name: CREDENTIAL_NAME.into(), scope: "s3://".into(), settings };
    Ok(client.add_credential(credential, true).await?)
}

/// Removes what an earlier start in the same directory has registered.
pub(super) async fn forget(client: &Client) -> Result<(), Failure> {
    if client.credentials().await?.iter().any(|credential| credential.name == CREDENTIAL_NAME) {
        client.remove_credential(CREDENTIAL_NAME).await?;
    }
    Ok(())
}

//! Explains the refusals of a peer that runs an older release than this client.

use shoal_messages::release_of;
use shoal_types::{Error, ErrorCode};

use super::Client;
use super::address::Address;
use super::http::JSON_BYTES_MAX;
use super::search::{PROBE_TIME_MAX, read_json};
use crate::view::StatusView;

const OWN_RELEASE: &str = env!("CARGO_PKG_VERSION");

impl Client {
    /// Tells the user to upgrade the peer, if it is older and has not understood a request. Other errors stay as
    /// they are.
    pub(super) async fn explain_if_older(&self, address: &Address, error: Error) -> Error {
        if !matches!(
            error.code(),
            Some(ErrorCode::UnknownRoute | ErrorCode::UnknownParameter | ErrorCode::UnknownField)
        ) {
            return error;
        }
        let Some(release) = self.release_at(address).await.filter(|it| numbers_of(it) < numbers_of(OWN_RELEASE)) else {
            return error;
        };
        let peer = &address.shown;
        let what = format!("the peer at {peer} runs Shoal {release}, and this client runs {OWN_RELEASE}: {error}");
        error.reworded(what).with_hint(format!("upgrade the peer to {OWN_RELEASE}, or use a client of {release}"))
    }

    async fn release_at(&self, address: &Address) -> Option<String> {
        let response = self.ask_status(address, PROBE_TIME_MAX).await.ok()?;
        let status: StatusView = read_json(response, JSON_BYTES_MAX).await?;
        Some(release_of(&status.this()?.version).to_owned())
    }
}

fn numbers_of(release: &str) -> Vec<u64> {
    release.split(['.', '-']).map_while(|number| number.parse().ok()).collect()
}

//! Looks for another peer of the same mesh. No key goes to a server that has not proved to be one.

use std::time::Duration;

use futures::StreamExt;
use futures::stream::FuturesUnordered;
use reqwest::Response;
use serde::de::DeserializeOwned;
use shoal_types::KeyToken;

use super::address::Address;
use super::http::JSON_BYTES_MAX;
use super::login::CERTIFICATE_BYTES_MAX;
use super::{Client, Login, Trust};
use crate::proof::{ProofView, TLS_PLACE, proof};
use crate::view::StatusView;

/// How long another peer may take to show that it is there.
pub(super) const PROBE_TIME_MAX: Duration = Duration::from_secs(15);

/// The head start of each peer before the next one is tried beside it.
const HEAD_START: Duration = Duration::from_millis(100);

/// The longest answer with a proof, in bytes.
const PROOF_BYTES_MAX: usize = 1 << 10;

impl Client {
    /// The first peer other than `lost` that answers, with its status.
    pub(super) async fn find_other(&self, lost: &Address, with_standbys: bool) -> Option<(Address, StatusView)> {
        let mut probes = FuturesUnordered::new();
        for (rank, other) in (0..).zip(self.known.others(lost, &self.login.peers, with_standbys)) {
            probes.push(self.try_other(other, HEAD_START * rank));
        }
        while let Some(probed) = probes.next().await {
            if probed.is_some() {
                return probed;
            }
        }
        None
    }

    async fn try_other(&self, address: String, delay: Duration) -> Option<(Address, StatusView)> {
        let address = Address::parse(&address, self.login.key.is_some()).ok()?;
        tokio::time::sleep(delay).await;
        self.check_proof(&address).await?;
        let status = read_status(self.ask_status(&address, PROBE_TIME_MAX).await.ok()?).await?;
        self.known.is_own_mesh(&status).then_some((address, status))
    }

    /// `Some` if the key may go to this address. A port that a member has left may be anybody's.
    async fn check_proof(&self, address: &Address) -> Option<()> {
        let Some(key) = &self.login.key else { return Some(()) };
        // The mesh's authority signs only for its peers.
        if address.is_tls() && (matches!(self.login.trust, Trust::Mesh(_)) || !self.is_opened_with_tls()) {
            return Some(());
        }
        let token: KeyToken = key.reveal().parse().ok()?;
        let nonce = format!("{:032x}", rand::random::<u128>());
        let mut url = address.rebase(&self.url(&["proof"]));
        url.query_pairs_mut().append_pair("key", &token.id().access_key_id()).append_pair("nonce", &nonce);
        let keyless = Login { trust: self.login.trust.clone(), ..Login::default() }.http_client(address).ok()?;
        let response = keyless.get(url).timeout(PROBE_TIME_MAX).send().await.ok()?;
        let place = if address.is_tls() { TLS_PLACE.to_owned() } else { response.remote_addr()?.to_string() };
        let given = read_json::<ProofView>(response, PROOF_BYTES_MAX).await?.proof?;
        (given == proof(token.secret(), &nonce, &place)?).then_some(())
    }

    /// Asks one peer for its status, without watching it or moving on.
    pub(super) async fn ask_status(&self, address: &Address, time_max: Duration) -> reqwest::Result<Response> {
        let request = self.http_for(address).get(address.rebase(&self.url(&["status"])));
        request.headers(address.token_headers()).timeout(time_max).send().await
    }

    /// Asks a peer on this machine for the mesh's authority in the background, to reach those on other machines.
    pub(super) fn learn_authority(&self, address: &Address) {
        let token = self.known.contact(address, |contact| contact.authority_request.begin());
        let Some(token) = token.filter(|_| self.known.over_tls.get().is_none()) else { return };
        let (client, url) = (self.clone(), address.rebase(&self.url(&["authority"])));
        tokio::spawn(async move {
            let _token = token;
            let Ok(response) = client.http.get(url).timeout(PROBE_TIME_MAX).send().await else { return };
            let pem = read_body(response, CERTIFICATE_BYTES_MAX).await.and_then(|pem| String::from_utf8(pem).ok());
            client.known.over_tls.get_or_init(|| {
                let login = Login { trust: Trust::Mesh(pem?), ..Login::clone(&client.login) };
                // Only the scheme of the address counts.
                login.http_client(&Address::parse("https://localhost", true).ok()?).ok()
            });
        });
    }

    /// The connections for a peer. Those of a client that began without TLS trust no certificate.
    pub(super) fn http_for(&self, address: &Address) -> &reqwest::Client {
        let over_tls = self.known.over_tls.get().and_then(Option::as_ref);
        over_tls.filter(|_| address.is_tls()).unwrap_or(&self.http)
    }

    pub(super) fn is_opened_with_tls(&self) -> bool {
        self.login.peers.first().is_some_and(|first| first.starts_with("https://"))
    }
}

pub(super) async fn read_status(response: Response) -> Option<StatusView> {
    read_json(response, JSON_BYTES_MAX).await
}

pub(super) async fn read_json<T: DeserializeOwned>(response: Response, bytes_max: usize) -> Option<T> {
    serde_json::from_slice(&read_body(response, bytes_max).await?).ok()
}

async fn read_body(response: Response, bytes_max: usize) -> Option<Vec<u8>> {
    let (mut response, mut body) = (response.error_for_status().ok()?, Vec::new());
    while let Some(piece) = response.chunk().await.ok()? {
        if body.len() + piece.len() > bytes_max {
            return None;
        }
        body.extend_from_slice(&piece);
    }
    Some(body)
}

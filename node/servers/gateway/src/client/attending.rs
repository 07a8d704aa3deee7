//! Tells a peer that hangs from one that is slow.
//!
//! A request takes as long as it takes. The kernel still accepts connections for a stopped process, so when nothing
//! has moved for a while the peer is asked for its status. Any answer to any request shows that it is there. If none
//! comes, another member is asked whether the mesh takes it for dead.
//!
//! Silence is counted in rounds, so the time for which the client itself was stopped does not count.

use std::error::Error as _;
use std::io::{self, ErrorKind};
use std::pin::pin;
use std::time::Duration;

use bytes::Bytes;
use reqwest::Response;

use super::address::Address;
use super::known::{Contact, Opinion};
use super::search::read_status;
use super::{Client, ClientError, Result};

/// The length of a round.
pub(super) const ROUND: Duration = Duration::from_secs(1);

/// The silent rounds before the peer is asked for its status.
const QUIET_ROUNDS: u32 = 2;

/// Those before another member is asked about it. A peer that the mesh takes for dead is then given up.
const DOUBT_ROUNDS: u32 = 8;

/// Those before a peer is given up for another, although the mesh reaches it.
const UNREACHED_ROUNDS: u32 = 30;

/// Those before a peer is given up for none. Less than [`ANSWER_TIME_MAX`](super::ANSWER_TIME_MAX), so that small
/// requests name the cause too.
const ALONE_ROUNDS: u32 = 50;

impl Client {
    /// The next piece of an answer, or `None` at its end.
    pub(super) async fn next_piece(&self, response: &mut Response) -> Result<Option<Bytes>> {
        let address = self.route.peer_of(response.url());
        let piece = self.attend(address, response.chunk(), &|| 0).await?;
        piece.map_err(|error| ClientError::from_http(&address.shown, &error))
    }

    /// Waits for `work` while the peer at `address` is there. `sent` counts the pieces that go to it.
    ///
    /// # Errors
    /// [`ClientError::Silent`] when it is given up.
    pub(super) async fn attend<T>(
        &self,
        address: &Address,
        work: impl Future<Output = T>,
        sent: &(dyn Fn() -> u64 + Sync),
    ) -> Result<T> {
        let mut work = pin!(work);
        let signs_of_life = || (sent(), self.known.contact(address, |contact| contact.heard_at()));
        let (mut before, mut rounds) = (signs_of_life(), 0);
        loop {
            if let Ok(done) = tokio::time::timeout(self.round, &mut work).await {
                return Ok(done);
            }
            let now = signs_of_life();
            rounds = if now == before { rounds + 1 } else { 0 };
            before = now;
            // A client with several peers has no reason to wait for one that has never answered.
            let is_replaceable = self.has_several() && now == (0, None);
            if self.known.contact(address, |contact| give_up_if_due(contact, rounds, is_replaceable)) {
                return Err(address.silent());
            }
            if rounds >= QUIET_ROUNDS || is_replaceable {
                self.probe(address);
            }
            if rounds >= if is_replaceable { QUIET_ROUNDS } else { DOUBT_ROUNDS } {
                self.inquire(address);
            }
        }
    }

    /// Asks a peer for its status in the background. All requests that wait share one probe.
    pub(super) fn probe(&self, address: &Address) {
        let Some(token) = self.known.contact(address, |contact| contact.probe.begin()) else { return };
        let (client, address) = (self.clone(), address.clone());
        tokio::spawn(async move {
            let _token = token;
            let answer = client.ask_status(&address, client.round * ALONE_ROUNDS).await;
            if !answer.as_ref().is_err_and(is_silence) {
                client.known.contact(&address, Contact::hear);
            }
            if let Ok(response) = answer
                && let Some(status) = read_status(response).await
            {
                client.learn(&address, &status);
            }
        });
    }

    /// Asks another member about a peer, in the background.
    fn inquire(&self, address: &Address) {
        let Some(token) = self.known.contact(address, |contact| contact.inquiry.begin()) else { return };
        let (client, address) = (self.clone(), address.clone());
        tokio::spawn(async move {
            let _token = token;
            let heard_at = client.known.contact(&address, |contact| contact.heard_at());
            let Some((_, status)) = client.find_other(&address, true).await else { return };
            client.known.contact(&address, |contact| {
                if contact.heard_at() == heard_at {
                    contact.take_opinion(&address, &status);
                }
            });
        });
    }
}

/// Whether nothing has answered. A peer that refuses a connection is ending, and its requests end by themselves.
fn is_silence(error: &reqwest::Error) -> bool {
    let causes = std::iter::successors(error.source(), |&cause| cause.source());
    let mut kinds = causes.filter_map(|cause| cause.downcast_ref::<io::Error>()).map(io::Error::kind);
    error.is_timeout() || kinds.any(|kind| matches!(kind, ErrorKind::HostUnreachable | ErrorKind::NetworkUnreachable))
}

fn give_up_if_due(contact: &mut Contact, silent_rounds: u32, is_replaceable: bool) -> bool {
    let rounds_max = match contact.opinion {
        Some(_) if is_replaceable => QUIET_ROUNDS,
        Some(_) if contact.is_silent => 2 * QUIET_ROUNDS,
        Some(Opinion::Dead) => DOUBT_ROUNDS,
        Some(Opinion::MayLive) => UNREACHED_ROUNDS,
        None => ALONE_ROUNDS,
    };
    contact.is_silent |= silent_rounds >= rounds_max;
    silent_rounds >= rounds_max
}

#[cfg(test)]
mod tests {
    use futures::{StreamExt, stream};
    use shoal_runtime::PutCondition;
    use shoal_types::ObjectName;
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    use tokio::net::{TcpListener, TcpStream};

    use super::*;

    const QUIET: Duration = Duration::from_millis(100);

    /// A client of whoever `serve` makes of each connection.
    async fn client<F>(serve: impl Fn(TcpStream) -> F + Send + 'static) -> Client
    where
        F: Future<Output = ()> + Send + 'static,
    {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let mut client = Client::new(&listener.local_addr().unwrap().to_string()).unwrap();
        client.round = QUIET / 10;
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                tokio::spawn(serve(socket));
            }
        });
        client
    }

    /// Takes what it is sent, and says nothing.
    async fn swallow(mut socket: TcpStream) {
        while socket.read(&mut [0; 1024]).await.is_ok_and(|bytes| bytes > 0) {}
    }

    /// Tells its status at once, and all else after several times as long as is waited.
    async fn be_slow(mut socket: TcpStream) {
        let mut head = [0; 4096];
        let bytes = socket.read(&mut head).await.unwrap();
        if !head[..bytes].starts_with(b"GET /v1/status") {
            tokio::time::sleep(8 * QUIET).await;
        }
        let _ = socket.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\nConnection: close\r\n\r\n[]").await;
    }

    fn name() -> ObjectName {
        "b/x".parse().unwrap()
    }

    /// Clients of a peer that was stopped waited for ever.
    #[tokio::test]
    async fn a_peer_that_takes_connections_and_says_nothing_is_given_up() {
        let client = client(swallow).await;
        let silent = ClientError::Silent { address: client.address().to_owned() };
        assert_eq!(client.get(&name()).await.unwrap_err(), silent);
        assert_eq!(client.jobs().await.unwrap_err(), silent);
        assert!(matches!(client.health(true).await, Err(error) if error == silent));
        let body = stream::iter([Ok(Bytes::from_static(b"x"))]);
        let put = client.put(&name(), None, PutCondition::Always, body).await.unwrap_err();
        assert!(
            put == silent
                && put.is_in_doubt()
                && !put.may_be_asked_again()
                && put.to_string().contains("does not answer"),
            "{put}"
        );
    }

    #[tokio::test]
    async fn who_is_slow_and_there_is_waited_for() {
        let client = client(be_slow).await;
        assert_eq!(client.jobs().await.unwrap(), []);
    }

    /// At the bound of a gateway's connections none is left to be asked on.
    #[tokio::test]
    async fn whoever_takes_bytes_is_there() {
        let client = client(swallow).await;
        let pieces = stream::iter(0..20).then(|_| async {
            tokio::time::sleep(QUIET / 2).await;
            Ok(Bytes::from_static(b"x"))
        });
        let begun = std::time::Instant::now();
        let put = client.put(&name(), None, PutCondition::Always, pieces).await.unwrap_err();
        assert!(matches!(put, ClientError::Silent { .. }) && begun.elapsed() > 10 * QUIET, "{put}");
    }
}

//! Serves one connection: the TLS handshake, then its requests.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::{Pin, pin};
use std::sync::Arc;

use axum::Router;
use axum::body::HttpBody;
use axum::extract::ConnectInfo;
use hyper::Request;
use hyper::body::Incoming;
use hyper::header::{CONNECTION, HeaderValue};
use hyper::server::conn::{http1, http2};
use hyper::service::{Service, service_fn};
use hyper_util::rt::{TokioExecutor, TokioIo};
use hyper_util::service::TowerToHyperService;
use shoal_budget::{Account, FREE_BYTES};
use shoal_types::Error;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::OnceCell;
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use crate::activity::Activity;
use crate::body_memory::charge_response;
use crate::socket::Socket;
use crate::tracked_body::{RequestBody, ResponseBody};
use crate::{BodyMemory, Limits, Tls, account};

/// The first byte that a TLS client sends.
const TLS_HANDSHAKE: u8 = 0x16;

const NOT_TLS: &[u8] = b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n\
                         This port speaks TLS: ask for https:// instead of http://.\n";

/// The buffer of a connection of HTTP/1. An upload that waits holds about three of them.
const BUFFER_BYTES: usize = 128 << 10;

/// Requests at once on a connection of HTTP/2.
const STREAMS_MAX: u32 = 128;

/// The version of HTTP that a listener speaks.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Protocol {
    Http1,
    /// As gRPC needs it: without TLS the client begins with it, and with TLS it is agreed by ALPN.
    Http2,
}

/// The connection that a request came on. Every request has it as an extension.
#[derive(Debug, Clone)]
pub struct Connection {
    client: SocketAddr,
    server: SocketAddr,
    is_tls: bool,
    account: Arc<OnceCell<Option<u32>>>,
    refusal: Option<Arc<Error>>,
}

impl Connection {
    pub(crate) fn new(client: SocketAddr, server: SocketAddr, is_tls: bool, refusal: Option<Error>) -> Self {
        Self { client, server, is_tls, account: Arc::default(), refusal: refusal.map(Arc::new) }
    }

    /// Set if the connection was accepted only to tell its client that there is no room.
    pub fn refusal(&self) -> Option<&Error> {
        self.refusal.as_deref()
    }

    pub fn client(&self) -> SocketAddr {
        self.client
    }

    /// The address of this machine that the client has reached.
    pub fn server(&self) -> SocketAddr {
        self.server
    }

    pub fn is_tls(&self) -> bool {
        self.is_tls
    }

    /// The user id of a client on this machine, as the kernel tells it. `None` if it is
    /// unknown. The first call on a connection asks the kernel.
    pub async fn account(&self) -> Option<u32> {
        let (client, server) = (self.client, self.server);
        let find = || async move { tokio::task::spawn_blocking(move || account::find(client, server)).await.ok()? };
        *self.account.get_or_init(find).await
    }
}

/// What all connections of a listener share.
pub(crate) struct Server {
    pub(crate) protocol: Protocol,
    pub(crate) router: Router,
    pub(crate) tls: Option<Tls>,
    pub(crate) limits: Limits,
    pub(crate) stopping: CancellationToken,
}

impl Server {
    pub(crate) async fn serve(&self, mut socket: Socket, connection: Connection, memory: Account) {
        let (activity, client) = (socket.activity.clone(), connection.client);
        let Some(tls) = &self.tls else {
            self.serve_requests(&mut socket, connection, memory, &activity).await;
            if activity.has_unread_body() {
                socket.linger().await;
            }
            return;
        };
        let handshake = timeout(self.limits.head, shake_hands(socket, tls, self.protocol));
        match self.stopping.run_until_cancelled(handshake).await {
            Some(Ok(Ok(mut stream))) => {
                activity.end_handshake();
                self.serve_requests(&mut stream, connection, memory, &activity).await;
                if activity.has_unread_body() {
                    stream.get_mut().0.linger().await;
                }
            }
            Some(Ok(Err(error))) => tracing::debug!(%error, %client, "a TLS handshake failed"),
            Some(Err(_)) => tracing::debug!(%client, "a TLS handshake took too long"),
            None => {}
        }
    }

    async fn serve_requests<S>(&self, stream: S, connection: Connection, memory: Account, activity: &Activity)
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let (router, activity) = (TowerToHyperService::new(self.router.clone()), activity.clone());
        let (is_http1, refusal) = (self.protocol == Protocol::Http1, self.limits.refusal);
        let service = service_fn(move |request: Request<Incoming>| {
            let (has_body, is_safe) = (!request.body().is_end_stream(), request.method().is_safe());
            let (in_use, body_memory) = (activity.begin_request(has_body), has_body.then(|| BodyMemory::new(&memory)));
            let mut request =
                request.map(|body| RequestBody { body, activity: activity.clone(), memory: body_memory.clone() });
            request.extensions_mut().insert(ConnectInfo(connection.client));
            request.extensions_mut().insert(connection.clone());
            if let Some(body_memory) = &body_memory {
                request.extensions_mut().insert(body_memory.clone());
            }
            let admitted = match connection.refusal() {
                Some(error) => Err(error.clone()),
                None if is_http1 => Ok(None),
                // Each stream of HTTP/2 has buffers of its own.
                None => memory.charge(FREE_BYTES).map(Some),
            };
            let admitted = admitted.map(|stream_charge| (router.call(request), stream_charge));
            let (activity, memory, is_last) = (activity.clone(), memory.clone(), connection.refusal.is_some());
            async move {
                let answered = async {
                    let (answer, stream_charge) = admitted?;
                    let Ok(answer) = answer.await;
                    body_memory.as_ref().and_then(BodyMemory::refusal).map_or(Ok(()), Err)?;
                    Ok((charge_response(&memory, &answer, is_safe)?, stream_charge, answer))
                };
                let (charge, stream_charge, mut answer) =
                    answered.await.unwrap_or_else(|error| (None, None, refusal(error)));
                // The connection may end with this answer. A client that is not told sends its next request there.
                if is_http1 && (is_last || activity.has_unread_body()) {
                    answer.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
                }
                let _request = (body_memory, stream_charge);
                Ok::<_, Infallible>(answer.map(|body| ResponseBody { body, in_use, charge, _request }))
            }
        });
        let stream = TokioIo::new(stream);
        let served = match self.protocol {
            Protocol::Http1 => {
                let mut http = http1::Builder::new();
                http.max_header_size(self.limits.head_bytes);
                http.max_buf_size(BUFFER_BYTES.max(2 * self.limits.head_bytes));
                self.until_stopped(http.serve_connection(stream, service), http1::Connection::graceful_shutdown).await
            }
            Protocol::Http2 => {
                let mut http = http2::Builder::new(TokioExecutor::new());
                http.max_header_list_size(u32::try_from(self.limits.head_bytes).unwrap_or(u32::MAX));
                http.max_concurrent_streams(STREAMS_MAX);
                self.until_stopped(http.serve_connection(stream, service), http2::Connection::graceful_shutdown).await
            }
        };
        if let Err(error) = served {
            tracing::trace!(%error, "a connection ended early");
        }
    }

    /// Drives a connection. When the listener stops, the requests under way may finish.
    async fn until_stopped<C: Future>(&self, connection: C, shut_down: fn(Pin<&mut C>)) -> C::Output {
        let mut connection = pin!(connection);
        match self.stopping.run_until_cancelled(connection.as_mut()).await {
            Some(served) => served,
            None => {
                shut_down(connection.as_mut());
                connection.await
            }
        }
    }
}

async fn shake_hands(mut socket: Socket, tls: &Tls, protocol: Protocol) -> io::Result<TlsStream<Socket>> {
    match socket.peek().await? {
        Some(TLS_HANDSHAKE) => tls.identity().await.acceptor(protocol).accept(socket).await,
        Some(_) => {
            socket.write_all(NOT_TLS).await?;
            socket.linger().await;
            Err(io::Error::other("the client does not speak TLS"))
        }
        None => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

//! Serves one connection: the TLS handshake, then its requests.

use std::convert::Infallible;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::sync::Arc;

use axum::Router;
use axum::body::HttpBody;
use axum::extract::ConnectInfo;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service, service_fn};
use hyper_util::rt::TokioIo;
use hyper_util::service::TowerToHyperService;
use tokio::io::{AsyncRead, AsyncWrite, AsyncWriteExt};
use tokio::sync::OnceCell;
use tokio::time::timeout;
use tokio_rustls::server::TlsStream;
use tokio_util::sync::CancellationToken;

use crate::activity::Activity;
use crate::socket::Socket;
use crate::tracked_body::{RequestBody, ResponseBody};
use crate::{Limits, Tls, account};

/// The first byte that a TLS client sends.
const TLS_HANDSHAKE: u8 = 0x16;

const NOT_TLS: &[u8] = b"HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n\
                         This port speaks TLS: ask for https:// instead of http://.\n";

/// The connection that a request came on. Every request has it as an extension.
#[derive(Debug, Clone)]
pub struct Connection {
    client: SocketAddr,
    server: SocketAddr,
    is_tls: bool,
    account: Arc<OnceCell<Option<u32>>>,
}

impl Connection {
    pub(crate) fn new(client: SocketAddr, server: SocketAddr, is_tls: bool) -> Self {
        Self { client, server, is_tls, account: Arc::default() }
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
    /// unknown. The first call on a connection reads the kernel's table of sockets.
    pub async fn account(&self) -> Option<u32> {
        let (client, server) = (self.client, self.server);
        let find = || async move { tokio::task::spawn_blocking(move || account::find(client, server)).await.ok()? };
        *self.account.get_or_init(find).await
    }
}

/// What all connections of a listener share.
pub(crate) struct Server {
    pub(crate) router: Router,
    pub(crate) tls: Option<Tls>,
    pub(crate) limits: Limits,
    pub(crate) stopping: CancellationToken,
}

impl Server {
    pub(crate) async fn serve(&self, mut socket: Socket, connection: Connection) {
        let (activity, client) = (socket.activity.clone(), connection.client);
        let Some(tls) = &self.tls else {
            self.serve_requests(&mut socket, connection, &activity).await;
            if activity.has_unread_body() {
                socket.linger().await;
            }
            return;
        };
        match self.stopping.run_until_cancelled(timeout(self.limits.head, shake_hands(socket, tls))).await {
            Some(Ok(Ok(mut stream))) => {
                activity.end_handshake();
                self.serve_requests(&mut stream, connection, &activity).await;
                if activity.has_unread_body() {
                    stream.get_mut().0.linger().await;
                }
            }
            Some(Ok(Err(error))) => tracing::debug!(%error, %client, "a TLS handshake failed"),
            Some(Err(_)) => tracing::debug!(%client, "a TLS handshake took too long"),
            None => {}
        }
    }

    async fn serve_requests<S>(&self, stream: S, connection: Connection, activity: &Activity)
    where
        S: AsyncRead + AsyncWrite + Unpin,
    {
        let (router, activity) = (TowerToHyperService::new(self.router.clone()), activity.clone());
        let service = service_fn(move |request: Request<Incoming>| {
            let in_use = activity.begin_request(!request.body().is_end_stream());
            let mut request = request.map(|body| RequestBody { body, activity: activity.clone() });
            request.extensions_mut().insert(ConnectInfo(connection.client));
            request.extensions_mut().insert(connection.clone());
            let answer = router.call(request);
            async move { Ok::<_, Infallible>(answer.await?.map(|body| ResponseBody { body, _in_use: in_use })) }
        });
        let mut http = http1::Builder::new();
        http.max_header_size(self.limits.head_bytes);
        let mut serving = pin!(http.serve_connection(TokioIo::new(stream), service));
        let served = match self.stopping.run_until_cancelled(serving.as_mut()).await {
            Some(served) => served,
            None => {
                serving.as_mut().graceful_shutdown();
                serving.await
            }
        };
        if let Err(error) = served {
            tracing::trace!(%error, "a connection ended early");
        }
    }
}

async fn shake_hands(mut socket: Socket, tls: &Tls) -> io::Result<TlsStream<Socket>> {
    match socket.peek().await? {
        Some(TLS_HANDSHAKE) => tls.identity().await.acceptor().accept(socket).await,
        Some(_) => {
            socket.write_all(NOT_TLS).await?;
            socket.linger().await;
            Err(io::Error::other("the client does not speak TLS"))
        }
        None => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

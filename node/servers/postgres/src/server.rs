//! Serves the connections of a listener.

use std::sync::Arc;

use futures::FutureExt;
use shoal_listener::{ClientStream, Limits, Listener, LoopbackAccess, Serving};
use shoal_runtime::Peer;

use crate::backends::{BACKENDS_MAX, Backends};
use crate::connection::Connection;
use crate::error::{PgError, state};
use crate::startup;
use crate::wire::Wire;

/// Connections beside the sessions: for cancel requests, and to tell a client that there is no room.
const SPARE_CONNECTIONS: usize = 64;

/// Serves PostgreSQL's protocol until stopped. `owner` is the handle of the peer's owner.
pub fn serve(listener: Listener, owner: Peer, access: LoopbackAccess) -> Serving {
    let backends = Arc::new(Backends::default());
    let limits = Limits { connections: BACKENDS_MAX + SPARE_CONNECTIONS, ..Limits::default() };
    let budget = owner.client_budget().clone();
    listener.serve_streams(limits, &budget, move |stream| {
        serve_client(stream, owner.clone(), access.clone(), backends.clone()).boxed()
    })
}

async fn serve_client(stream: ClientStream, owner: Peer, access: LoopbackAccess, backends: Arc<Backends>) {
    let Ok(Some((stream, request))) = startup::negotiate(stream, &backends).await else { return };
    let mut wire = Wire::new(stream);
    let admitted = async {
        let parameters = startup::parameters(&mut wire, &request)?;
        if let Some(refusal) = wire.stream.connection().refusal() {
            return Err(PgError::new(state::TOO_MANY_CONNECTIONS, refusal.to_string()).hint(refusal.hint()));
        }
        let peer = startup::admit(&mut wire, &parameters, &owner, &access).await?;
        Ok((backends.register(peer.caller())?, peer, parameters))
    };
    match admitted.await {
        Ok((backend, peer, parameters)) => Connection::new(wire, peer, backend).serve(&parameters).await,
        Err(error) => wire.close(Some(error)).await,
    }
}

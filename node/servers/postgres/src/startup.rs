//! Begins a connection: TLS, the protocol's version, and the client's key.

use std::collections::BTreeMap;
use std::io;

use bytes::Buf;
use shoal_listener::{ClientStream, LoopbackAccess, OTHER_ACCOUNTS_HINT};
use shoal_runtime::Peer;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::backends::Backends;
use crate::decode::utf8;
use crate::error::{PgError, Result, state};
use crate::wire::{STARTUP_BYTES_MAX, Wire};

/// The numbers that stand in the place of a version.
const CANCEL_REQUEST: u32 = 80_877_102;
const TLS_REQUEST: u32 = 80_877_103;
const GSS_REQUEST: u32 = 80_877_104;

/// The user that stands for the peer's owner.
pub(crate) const OWNER: &str = "shoal";

const KEY_HINT: &str = "user and password are the name and the token of a key; make one with: shoal key new NAME";

/// The user, the database and the settings that a client asks for.
pub(crate) type StartupParameters = BTreeMap<String, String>;

pub(crate) struct StartupRequest {
    version: u32,
    body: Vec<u8>,
}

/// Answers requests for encryption and to cancel. Returns the startup message, if one follows.
///
/// It reads no byte beyond a request, so nothing that came before the handshake counts as encrypted.
pub(crate) async fn negotiate(
    mut stream: ClientStream,
    backends: &Backends,
) -> io::Result<Option<(ClientStream, StartupRequest)>> {
    // A client may ask for GSS, then for TLS.
    for _ in 0..3 {
        let (length, version) = (stream.read_u32().await? as usize, stream.read_u32().await?);
        if !(8..=STARTUP_BYTES_MAX).contains(&length) {
            break;
        }
        let mut body = vec![0; length - 8];
        stream.read_exact(&mut body).await?;
        match version {
            TLS_REQUEST if stream.lacks_tls() => {
                stream.write_all(b"S").await?;
                stream = stream.start_tls().await?;
            }
            TLS_REQUEST | GSS_REQUEST => stream.write_all(b"N").await?,
            CANCEL_REQUEST => {
                let mut body = &body[..];
                backends.cancel(body.try_get_i32()?, body.try_get_i32()?);
                stream.shutdown().await?;
                break;
            }
            _ => return Ok(Some((stream, StartupRequest { version, body }))),
        }
    }
    Ok(None)
}

/// Reads the startup message. If the client asks for a later protocol, the reply offers 3.0.
pub(crate) fn parameters(wire: &mut Wire, request: &StartupRequest) -> Result<StartupParameters> {
    let (major, minor) = (request.version >> 16, request.version & 0xffff);
    if major != 3 {
        return Err(PgError::unsupported(format!("protocol {major}.{minor}"), "use a client of protocol 3"));
    }
    let words: Vec<&str> = utf8(&request.body)?.split('\0').collect();
    let pairs = words.as_chunks().0.iter().take_while(|[name, _]| !name.is_empty());
    let (extensions, parameters): (StartupParameters, _) = pairs
        .map(|&[name, value]| (name.to_owned(), value.to_owned()))
        .partition(|(name, _)| name.starts_with("_pq_."));
    if minor > 0 || !extensions.is_empty() {
        wire.replies.negotiate_version(extensions.keys());
    }
    Ok(parameters)
}

/// Returns a handle with the client's rights.
pub(crate) async fn admit(
    wire: &mut Wire,
    parameters: &StartupParameters,
    owner: &Peer,
    access: &LoopbackAccess,
) -> Result<Peer> {
    if wire.stream.lacks_tls() {
        return Err(PgError::new(state::INVALID_AUTHORIZATION, "this peer wants TLS").hint("say sslmode=verify-full"));
    }
    let (user, connection) = (parameters.get("user").map_or("", String::as_str), wire.stream.connection().clone());
    if user == OWNER && access.admits(&connection, None).await {
        return Ok(owner.clone());
    }
    wire.replies.ask_for_password();
    wire.flush().await?;
    let password = wire.password().await?;
    if user == OWNER && access.admits(&connection, Some(&password)).await {
        return Ok(owner.clone());
    }
    let hint = match user == OWNER && !connection.is_tls() {
        true => format!("{KEY_HINT}; {OTHER_ACCOUNTS_HINT}"),
        false => KEY_HINT.into(),
    };
    let refusal = |why: String| {
        PgError::new(state::INVALID_PASSWORD, format!("password authentication failed for user \"{user}\": {why}"))
            .hint(hint)
    };
    match owner.authenticate(&password, Some(connection.client().ip())).await {
        Ok(peer) if peer.caller().key().is_some_and(|key| key.name.to_string() == user) => Ok(peer),
        Ok(_) => Err(refusal("the token belongs to a key of another name".into())),
        Err(shoal_types::Error::Unauthenticated { what, .. }) => Err(refusal(what)),
        Err(error) => Err(error.into()),
    }
}

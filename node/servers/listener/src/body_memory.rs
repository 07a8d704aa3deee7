//! Charges the bodies of requests and responses to the peer's budget for clients.

use std::sync::Arc;

use axum::body::HttpBody;
use axum::response::Response;
use parking_lot::Mutex;
use shoal_budget::{Account, Charge, FREE_BYTES, Purpose};
use shoal_types::{Error, Result};

/// The buffers that a streamed body fills on its way to the store.
const STREAMED_BYTES: usize = 512 << 10;

/// The memory of a request's body. Each request with a body has it as an extension.
///
/// Every byte that the handler reads counts until the response has ended, unless the handler calls
/// [`BodyMemory::stream`]. Without room the body fails, and the listener replaces the response with its refusal.
#[derive(Clone)]
pub struct BodyMemory(Arc<Mutex<BodyState>>);

struct BodyState {
    charge: Charge,
    received_bytes: usize,
    held_bytes_max: usize,
    refusal: Option<Error>,
}

impl BodyMemory {
    pub(crate) fn new(client: &Account) -> Self {
        let charge = client.for_purpose(Purpose::Requests).empty();
        Self(Arc::new(Mutex::new(BodyState { charge, received_bytes: 0, held_bytes_max: usize::MAX, refusal: None })))
    }

    /// Declares that the handler passes the body on as it comes, except for `held_bytes` of it.
    pub fn stream(&self, held_bytes: usize) {
        self.0.lock().held_bytes_max = STREAMED_BYTES.saturating_add(held_bytes);
    }

    /// Why the body has failed, if that was for lack of memory.
    pub fn refusal(&self) -> Option<Error> {
        self.0.lock().refusal.clone()
    }

    pub(crate) fn receive(&self, bytes: usize) -> Result<()> {
        let state = &mut *self.0.lock();
        state.received_bytes = state.received_bytes.saturating_add(bytes);
        let held_bytes = state.received_bytes.min(state.held_bytes_max);
        let charged = state.charge.resize(held_bytes.saturating_sub(FREE_BYTES));
        charged.inspect_err(|error| state.refusal = Some(error.clone()))
    }
}

/// An extension of a response to a request that has changed nothing, although its method may.
#[derive(Debug, Clone, Copy)]
pub struct Repeatable;

/// Charges a response that is in memory as a whole. A streamed one is charged by its source.
///
/// # Errors
/// There is no room, and the client can safely repeat its request.
pub(crate) fn charge_response(client: &Account, response: &Response, is_safe: bool) -> Result<Option<Charge>> {
    let bytes = response.body().size_hint().exact().and_then(|bytes| usize::try_from(bytes).ok());
    let Some(bytes) = bytes.filter(|bytes| *bytes > FREE_BYTES) else { return Ok(None) };
    let mut charge = client.for_purpose(Purpose::Responses).empty();
    if is_safe || response.extensions().get::<Repeatable>().is_some() {
        charge.resize(bytes)?;
    } else {
        charge.force(bytes);
    }
    Ok(Some(charge))
}

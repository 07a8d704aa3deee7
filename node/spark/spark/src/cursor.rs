//! The id of a response, from which any peer can go on with the answer.
//!
//! A client that reattaches sends only the id of its last response. So that id has the response's number, a hash of the
//! answer so far, and the request itself. No query has to be stored.

use std::fmt;

use data_encoding::BASE64_NOPAD;
use prost::Message;

use crate::messages::execute::{ExecutePlanRequest, ExecutePlanResponse};

/// An id carries a request of up to this size, or of up to half the size of its response.
const REQUEST_BYTES_MAX: usize = 256 << 10;

/// How far an answer has come.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Cursor {
    pub responses: u64,
    hash: u128,
}

impl Cursor {
    pub(crate) fn after(id: &str) -> Option<Self> {
        let mut parts = id.split('.');
        let responses = parts.next()?.parse::<u32>().ok()?.into();
        Some(Self { responses, hash: u128::from_str_radix(parts.next()?, 16).ok()? })
    }

    pub(crate) fn advance(&mut self, response: &ExecutePlanResponse) {
        let (mut hasher, mut hash) = (blake3::Hasher::new(), self.hash.to_le_bytes());
        hasher.update(&hash);
        match &response.arrow_batch {
            Some(batch) => hasher.update(&batch.data),
            None => hasher.update(&response.encode_to_vec()),
        };
        hasher.finalize_xof().fill(&mut hash);
        *self = Self { responses: self.responses + 1, hash: u128::from_le_bytes(hash) };
    }
}

impl fmt::Display for Cursor {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{:x}", self.responses, self.hash)
    }
}

pub(crate) fn add_request(response: &mut ExecutePlanResponse, request: &ExecutePlanRequest) {
    if response.result_complete.is_none() && request.encoded_len() <= REQUEST_BYTES_MAX.max(response.encoded_len() / 2)
    {
        response.response_id.push('.');
        BASE64_NOPAD.encode_append(&request.encode_to_vec(), &mut response.response_id);
    }
}

pub(crate) fn request_in(id: &str) -> Option<ExecutePlanRequest> {
    ExecutePlanRequest::decode(&BASE64_NOPAD.decode(id.splitn(3, '.').nth(2)?.as_bytes()).ok()?[..]).ok()
}

//! The body of an answer, from a store or from the web.

use bytes::Bytes;
use futures::stream::BoxStream;

use crate::fault::Fault;

/// The bytes of a range as a server sends them. They may end early.
pub(crate) type Body = BoxStream<'static, Result<Bytes, Fault>>;

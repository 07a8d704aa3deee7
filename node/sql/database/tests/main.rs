//! The decoders of this crate, without a server.

mod database_url;
mod decode;
mod json;
mod pgoutput;

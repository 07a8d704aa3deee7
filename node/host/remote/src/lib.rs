//! Files outside the mesh: S3, Azure, Google Cloud Storage, HDFS and the web.
//!
//! [`Remote`] implements the port [`RemoteStores`]. A request takes these steps:
//!
//! ```text
//! URL ─▶ location ─▶ guard ─▶ credentials ─▶ stores (object_store) ─▶ http ─▶ server
//!                                        └─▶ web (plain GET) ─────────┘
//! ```
//!
//! Every HTTP request for data passes `http`, which checks its address and retries it. `reader`
//! resumes a body that breaks, and `fault` turns what is left into an error with a remedy.
//!
//! [`Dialer`] lends the guard, the credentials and the threads to the connectors of streams.
//!
//! This crate is internal to Shoal and may change in any release.

mod backoff;
mod body;
mod config;
mod context;
mod credentials;
mod dialer;
mod dialer_get;
mod fault;
mod guard;
mod http;
mod location;
mod reader;
mod remote;
mod stores;
mod threads;
mod web;
mod web_hook;

use std::sync::Arc;

use shoal_ports::RemoteStores;
use shoal_types::Result;

pub use config::{Environment, RemoteConfig};
pub use credentials::{CredentialFile, check_credential, settings_from_environment};
pub use dialer::{Dialer, Login};
pub use guard::Allowed;
pub use remote::Remote;
pub use web_hook::{Post, PostFailure};

/// The stores as the user of this process reaches them: anywhere, with the user's credentials.
pub fn for_user() -> Result<Arc<dyn RemoteStores>> {
    Ok(Remote::new(RemoteConfig::new(Allowed::Everything))?)
}

#[cfg(test)]
mod tests;

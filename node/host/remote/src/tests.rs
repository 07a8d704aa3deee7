//! Decisions as pure functions, and requests against a scripted server on loopback.

mod aws;
mod clouds;
mod credentials;
mod guard;
mod s3;
mod server;
mod web;

use std::sync::Arc;
use std::time::Duration;

use shoal_types::Result;

use crate::{Allowed, Remote, RemoteConfig};

/// One that sees only these variables, and hardly pauses between retries.
fn remote(allowed: Allowed, variables: &[(&str, &str)]) -> Arc<Remote> {
    Remote::new(config(allowed, variables)).unwrap()
}

fn config(allowed: Allowed, variables: &[(&str, &str)]) -> RemoteConfig {
    RemoteConfig {
        environment: variables.iter().copied().collect(),
        instance_role: false,
        retry_pause: Duration::from_micros(100),
        ..RemoteConfig::new(allowed)
    }
}

/// The message and the hint of a failure.
#[track_caller]
fn complaint<T>(outcome: Result<T>) -> String {
    match outcome {
        Ok(_) => panic!("it succeeds"),
        Err(error) => format!("{error}\n{}", error.hint()),
    }
}

//! What Kafka's source and sink share: the options that name the brokers, and the right to dial them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use shoal_ports::{Connector, Direction, Endpoint};
use shoal_spark_plan::unsupported;
use shoal_types::{Error, Result};

use super::context::StreamContext;
use super::options::{StreamOptions, illegal_argument};

/// A query fails after so many failed attempts in a row, each after this pause.
pub(super) const ATTEMPTS_MAX: usize = 30;
pub(super) const RETRY_PAUSE: Duration = Duration::from_secs(1);

/// The options that only tune Java's client. Shoal's uses no consumer group, and waits for all replicas.
const TUNING: &[&str] = &[
    "fetchoffset.",
    "groupidprefix",
    "kafka.acks",
    "kafka.batch.",
    "kafka.client.id",
    "kafka.fetch.",
    "kafka.group.id",
    "kafka.linger.",
    "kafka.max.",
    "kafka.request.",
    "kafka.retries",
    "kafka.session.",
    "kafkaconsumer.",
    "minpartitions",
];

/// Takes the options that are left, and refuses those that it does not know.
pub(super) fn endpoint(mut options: StreamOptions, topics: String) -> Result<Endpoint> {
    let missing = || illegal_argument("Option 'kafka.bootstrap.servers' must be specified.");
    let brokers = options.text("kafka.bootstrap.servers").ok_or_else(missing)?;
    let has_tls = options.text("kafka.security.protocol").is_some_and(|it| it.to_uppercase().ends_with("SSL"));
    if let Some(name) = options.0.keys().find(|name| name.starts_with("kafka.sasl.") || name.starts_with("kafka.ssl."))
    {
        let remedy = "the peer logs in with its own credentials: see docs/guides/streams/connectors.md";
        return Err(unsupported(format_args!("the option {name}"), remedy));
    }
    options.allow("kafka.isolation.level", "read_committed");
    options.0.retain(|name, _| !TUNING.iter().any(|start| name.starts_with(start)));
    options.finish("kafka")?;
    let options = [("brokers", brokers), ("topic", topics), ("tls", has_tls.to_string())];
    let options = BTreeMap::from(options.map(|(name, value)| (name.to_owned(), value)));
    Ok(Endpoint { id: String::new(), connector: "kafka".into(), options })
}

/// Returns the peer's connector, if its owner and the caller's key allow the endpoint.
pub(super) fn connector(
    context: &StreamContext,
    endpoint: &Endpoint,
    direction: Direction,
) -> Result<Arc<dyn Connector>> {
    let peer = &context.runner.peer;
    if !peer.caller().has_all_buckets() {
        let what = "a key that is limited to some buckets reaches no brokers";
        return Err(Error::forbidden(what, "use a key for all buckets"));
    }
    // As for a source or a sink of SQL, which only a key that writes can create.
    let verb = if direction == Direction::In { "stream from" } else { "stream to" };
    peer.check_write(verb, &format!("kafka://{}", endpoint.options["brokers"]))?;
    let connector = context.host.service.stream_ports.connector.clone();
    connector.check(endpoint, direction)?;
    connector.check_allowed(endpoint, direction).map(|()| connector)
}

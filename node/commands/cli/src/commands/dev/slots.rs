//! Drops the sources of a temporary mesh that hold a replication slot. One that is left fills its database's disk.

use std::time::Duration;

use futures::future::{FutureExt, select_ok};
use shoal_gateway::{Client, ClientError};
use shoal_types::{JobOptions, LiveKind, Query};
use tokio::time::timeout;

use crate::interrupt::say;

/// How long the peers have to list their streams, and to drop one.
const LIST_TIME_MAX: Duration = Duration::from_secs(2);
const DROP_TIME_MAX: Duration = Duration::from_secs(20);

pub(super) async fn release(gateways: &[String]) {
    let clients = gateways.iter().filter_map(|gateway| Client::new(gateway).ok());
    let asked: Vec<_> =
        clients.map(|client| async { client.streams().await.map(|all| (client, all)) }.boxed()).collect();
    if asked.is_empty() {
        return;
    }
    let Ok(Ok(((client, streams), _))) = timeout(LIST_TIME_MAX, select_ok(asked)).await else { return };
    let streams = streams.iter().map(|it| &it.stream);
    for source in streams.filter(|it| it.kind == LiveKind::Source && it.connector.as_deref() == Some("postgres")) {
        let cause = match timeout(DROP_TIME_MAX, drop_source(&client, &source.name)).await {
            Ok(Ok(())) => continue,
            Ok(Err(error)) => format!("{error}; {}", error.hint()),
            Err(_) => "look for it in pg_replication_slots".into(),
        };
        say(format!("warning: the source '{}' may have left a replication slot in its database: {cause}", source.name));
    }
}

async fn drop_source(client: &Client, name: &str) -> Result<(), ClientError> {
    let mut rows = client
        .sql(&Query::new(format!("DROP SOURCE '{}' CASCADE", name.replace('\'', "''"))), &JobOptions::default())
        .await?;
    while rows.next().await?.is_some() {}
    Ok(())
}

//! Connects to a NameNode, or to a name service of Hadoop's configuration.

use std::sync::Arc;
use std::time::Duration;

use hdfs_native_object_store::HdfsObjectStoreBuilder;
use object_store::ObjectStoreExt;
use object_store::path::Path;

use super::Store;
use crate::fault::Fault;
use crate::guard::{check_addresses, host_name};

const DEFAULT_PORT: u16 = 8020;

/// The time for a first answer. A server of another protocol would never give one.
const GREETING_TIME_MAX: Duration = Duration::from_secs(20);

pub(super) async fn connect(authority: &str) -> Result<Store, Fault> {
    let host = host_name(authority);
    if let Ok(answer) = tokio::net::lookup_host((host, 0)).await {
        check_addresses(host, answer)?;
    }
    let at = |authority: &str| HdfsObjectStoreBuilder::new().with_url(format!("hdfs://{authority}"));
    // One NameNode has no other to fail over to, and the default would wait minutes for it.
    let single = |authority: &str| at(authority).with_config([("dfs.client.failover.max.attempts", "2")]).build();
    let store = match authority {
        "" => HdfsObjectStoreBuilder::new().build(),
        _ if host == authority => at(authority).build().or_else(|_| single(&format!("{host}:{DEFAULT_PORT}"))),
        _ => single(authority),
    }?;
    let greeting = tokio::time::timeout(GREETING_TIME_MAX, store.head(&Path::default())).await;
    match greeting.map(|answer| answer.map_err(Fault::from)) {
        Ok(Ok(_) | Err(Fault::Missing)) => Ok(Arc::new(store)),
        Ok(Err(Fault::Other(why))) => Err(Fault::Unreachable(format!("no answer from the NameNode: {why}"))),
        Ok(Err(fault)) => Err(fault),
        Err(_) => Err(Fault::Unreachable("no answer from the NameNode; is this its RPC port?".into())),
    }
}

//! The records of backups.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use reqwest::{Body, Method, Url};
use shoal_runtime::{BackupPage, BackupRecord};
use shoal_types::{KeyId, RegisterPlace, RegisterSpan, wire};

use super::{Client, Result};

/// The longest page, in bytes. Each member adds a frame at most.
const PAGE_BYTES_MAX: usize = 1 << 30;

impl Client {
    /// The records of a span after `after`.
    pub async fn backup_page(
        &self,
        span: &RegisterSpan,
        after: Option<&RegisterPlace>,
        with_secrets: bool,
    ) -> Result<BackupPage> {
        let mut url = self.same_release_url("backup");
        url.query_pairs_mut()
            .append_pair("kind", &format!("{:?}", span.kind))
            .append_pair("prefix", &span.prefix)
            .append_pair("secrets", &with_secrets.to_string())
            .extend_pairs(after.map(|after| ("after", &after.name)))
            .extend_pairs(after.map(|after| ("after_version", after.version.to_string())));
        Ok(wire::decode(&self.read_whole(self.request(Method::GET, url), PAGE_BYTES_MAX).await?.0)?)
    }

    /// Restores a record, with the bytes of its chunks in order. For `revoked`, see `Peer::restore_record_with`.
    pub async fn restore_record(
        &self,
        record: &BackupRecord,
        chunks: BoxStream<'static, shoal_types::Result<Bytes>>,
        revoked: Option<&[KeyId]>,
    ) -> Result<()> {
        let mut url = self.same_release_url("backup");
        if let Some(revoked) = revoked {
            let ids: Vec<String> = revoked.iter().map(KeyId::to_string).collect();
            url.query_pairs_mut().append_pair("without_keys", "true").append_pair("revoked", &ids.join(","));
        }
        let sent = Arc::new(AtomicU64::new(0));
        let counted = sent.clone();
        let body = stream::iter([record.head()]).chain(chunks).inspect_ok(move |piece| {
            counted.fetch_add(piece.len() as u64, Ordering::Relaxed);
        });
        let request = self.request(Method::POST, url).body(Body::wrap_stream(body));
        self.send_while(request, &|| sent.load(Ordering::Relaxed)).await.map(drop)
    }

    /// Returns the URL of a route that only a peer with the same version of stored values may answer.
    pub(super) fn same_release_url(&self, route: &str) -> Url {
        let mut url = self.url(&[route]);
        url.query_pairs_mut().append_pair("format", &shoal_stored::VERSION.to_string());
        url
    }
}

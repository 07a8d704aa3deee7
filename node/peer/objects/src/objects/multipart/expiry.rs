//! Aborts forgotten uploads, and removes parts whose upload has ended.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use shoal_cluster::layout::stability;
use shoal_types::{BucketName, Result, UploadId};

use crate::objects::Objects;
use crate::objects::multipart::part::{PARTS, Part};
use crate::objects::multipart::{UPLOADS, Upload};

/// An upload that has got no part for so long is aborted: seven days.
const IDLE_MS_MAX: u64 = 7 * 24 * 3_600_000;

/// The pause between two rounds.
const PAUSE: Duration = Duration::from_secs(20 * 60);

impl Objects {
    /// Runs rounds for as long as the peer lives. One member does the work.
    pub async fn run_upload_expiry(self: Arc<Self>) {
        loop {
            self.ports.clock.sleep(PAUSE).await;
            let layout = self.metadata.layouts.next_round().await;
            if layout.acceptors(UPLOADS).current.first() == Some(&self.me) {
                let expired = async { self.expire_uploads(self.checked_expiry_ms().await?).await };
                stability::log(
                    expired.await,
                    "removed forgotten uploads",
                    "not all uploads could be checked for expiry",
                );
            }
        }
    }

    /// One round; returns how many uploads lost their parts.
    pub(crate) async fn expire_uploads(&self, now_ms: u64) -> Result<usize> {
        // Parts are listed first: the record of their upload was written before them.
        let folders = self.all_in_folder(&format!("{}/{PARTS}", BucketName::SYSTEM)).await?;
        let mut ended: BTreeSet<UploadId> =
            folders.iter().filter_map(|folder| folder.key().trim_end_matches('/').parse().ok()).collect();
        let (is_old, mut old) = (|ms: u64| ms.saturating_add(IDLE_MS_MAX) <= now_ms, Vec::new());
        let visit = |upload: Upload| {
            ended.remove(&upload.id);
            old.extend(is_old(upload.began_ms).then_some(upload));
        };
        self.each_upload("", visit).await?;
        let mut count = ended.len();
        for upload in ended {
            self.remove_parts(upload).await?;
        }
        for upload in old {
            let (parts, _) = self.parts(upload.id, 0, Part::NUMBER_MAX).await?;
            if parts.iter().all(|part| is_old(part.modified_ms())) {
                self.abort_upload(&upload).await?;
                count += 1;
            }
        }
        Ok(count)
    }
}

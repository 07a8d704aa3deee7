//! Keeps a copy between stores from damaging a table.

use futures::TryStreamExt;
use shoal_gateway::{Client, SqlUpdate};
use shoal_ports::BoxFuture;
use shoal_table_guard::{Folders, ListedFile, TableGuard};
use shoal_types::{JobOptions, JobTerms, Query, RemoteFile};

use super::place::Place;
use super::plan::FileCopy;
use super::stores::Stores;
use crate::failover::Failover;
use crate::failure::Failure;
use crate::guarded::{check_local_copies, mesh_guard, puts_back};
use crate::submission::{JobRequest, Submission, SubmissionUpdate};

/// Refuses copies that would damage a table at or below `target`.
pub(super) async fn check_copies(stores: &Stores, target: &Place, copies: &[FileCopy]) -> Result<(), Failure> {
    let is_put_back = |copy: &FileCopy| copy.to == *target && puts_back(copy.from.place.text(), target.text());
    if matches!(copies, [only] if is_put_back(only)) {
        return Ok(());
    }
    let names = Vec::from_iter(copies.iter().map(|copy| copy.to.text()));
    let is_unchanged =
        async |at: usize| Ok(digest(stores, &copies[at].from.place).await? == digest(stores, &copies[at].to).await?);
    match target {
        Place::Mesh(_) => mesh_guard(stores.client()?, &names).await?.check_copies(&names, is_unchanged).await,
        Place::Url(_) => TableGuard(stores).check_copies(&names, is_unchanged).await,
        Place::Local(_) => check_local_copies(&names, is_unchanged).await,
    }
}

/// A hash of a log entry, which is alike in every store that `stores` reaches.
async fn digest(stores: &Stores, entry: &Place) -> Result<String, Failure> {
    match stores {
        Stores::Peers(client) => fingerprint_of_lines(client, entry).await,
        Stores::Here { remote, .. } => {
            let (mut content, mut hash) = (stores.open(&**remote, entry).await?.1, blake3::Hasher::new());
            while let Some(piece) = content.try_next().await? {
                hash.update(&piece);
            }
            Ok(hash.finalize().to_string())
        }
    }
}

/// Only a query reads a URL with the credentials of the peers.
async fn fingerprint_of_lines(client: &Client, file: &Place) -> Result<String, Failure> {
    let sql = format!("SELECT line FROM lines('{}')", file.text().replace('\'', "''"));
    let request = JobRequest::Sql { query: Query::new(&sql), only_reads: true };
    let mut submission =
        Submission::start(Failover::new(client.clone()), request, JobOptions::default(), JobTerms::default()).await?;
    while let Some(update) = submission.next().await? {
        if let SubmissionUpdate::Update(SqlUpdate::Summary(job)) = update
            && let Some(fingerprint) = job.fingerprint
        {
            return Ok(fingerprint);
        }
    }
    Err(Failure::mesh(format!("'{file}' was not read to its end"), "run the command again"))
}

impl Folders for &Stores {
    type Error = Failure;

    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<ListedFile>, Failure>> {
        Box::pin(async move { Ok(self.remote_files(&format!("{folder}/")).await?.into_iter().map(listed).collect()) })
    }

    fn find<'a>(&'a self, url: &'a str) -> BoxFuture<'a, Result<Option<ListedFile>, Failure>> {
        Box::pin(async move { Ok(self.remote_file(url).await?.map(listed)) })
    }

    fn is_out_of_reach(failure: &Failure) -> bool {
        !failure.is_mesh_error()
    }
}

fn listed(file: RemoteFile) -> ListedFile {
    ListedFile { name: file.url, live_kind: None }
}

//! Chooses the version of each further table so that a reader sees a commit to several tables whole, or not at all.
//!
//! The entries of such a commit name the versions of all its tables. So no clock is trusted.

use std::collections::BTreeMap;

use shoal_arrow::wall_clock;
use shoal_delta::{AsOf, DeltaLog, JointVersion};
use shoal_types::{Error, Result, is_remote_url};

use super::scratch::is_in_scratch;
use super::{Catalog, CatalogTable};

/// A statement compares two tables only if one of them was written within this time. Clocks differ by less.
const RECENT_MS: i64 = 300_000;

/// The tables that a statement has read, by their homes.
pub(super) type ReadTables = futures::lock::Mutex<BTreeMap<String, CatalogTable>>;

impl Catalog<'_> {
    /// Returns the table in the version that fits those which the statement has read so far.
    pub(crate) async fn fit_to_statement(&self, home: &str, table: CatalogTable) -> Result<CatalogTable> {
        let mut read = self.read_tables.lock().await;
        if let Some(known) = read.get(home) {
            return Ok(known.clone());
        }
        let since_ms = wall_clock::now_ms() - RECENT_MS;
        let others =
            read.values().filter(|other| other.snapshot.timestamp_ms.max(table.snapshot.timestamp_ms) > since_ms);
        let others = others.map(|other| (other.log.clone(), version_of(other))).collect();
        let table = self.fit(table, others, false).await?;
        Ok(read.entry(home.to_owned()).or_insert(table).clone())
    }

    /// Returns the table in the version that fits the snapshot of the transaction. The caller holds
    /// [`Catalog::read_tables`] until it has pinned that.
    pub(super) async fn fit_to_snapshot(&self, table: CatalogTable) -> Result<CatalogTable> {
        self.fit(table, self.pinned_versions()?, true).await
    }

    fn pinned_versions(&self) -> Result<Vec<(DeltaLog, JointVersion)>> {
        let pins = self.with_transaction(|it| it.pins.clone()).unwrap_or_default();
        let versions = pins.iter().map(|(home, pin)| {
            let log = self.stored_log(home)?;
            let version = JointVersion::new(&log, &pin.table_id, pin.version);
            Ok((log, version))
        });
        versions.collect()
    }

    async fn fit(
        &self,
        table: CatalogTable,
        mut others: Vec<(DeltaLog, JointVersion)>,
        is_snapshot: bool,
    ) -> Result<CatalogTable> {
        let may_be_joint = |log: &DeltaLog| !is_remote_url(log.folder()) && !is_in_scratch(log.folder());
        others.retain(|(log, _)| may_be_joint(log));
        if others.is_empty() || !may_be_joint(&table.log) {
            return Ok(table);
        }
        let own = version_of(&table);
        // The first version that a commit has which one of the others lacks, and the last one that they have.
        let (mut too_late, mut least) = (u64::MAX, 0);
        for (log, read) in &others {
            for (_, versions) in unless_forbidden(log.joint_commits_after(read.version).await)? {
                let Some(here) = versions.iter().find(|it| it.is_of_same_table(&own)) else { continue };
                let counts = match here.version {
                    // New tables come before the commit that decides, so a single statement may find them at any time.
                    0 => is_snapshot,
                    version => {
                        version < too_late
                            && (version > own.version || table.log.has_joint_commit(version, &versions).await?)
                    }
                };
                too_late = if counts { here.version } else { too_late };
            }
        }
        for (version, versions) in unless_forbidden(table.log.joint_commits_after(own.version).await)? {
            let is_read = |it: &JointVersion| {
                others.iter().any(|(_, read)| read.is_of_same_table(it) && (1..=read.version).contains(&it.version))
            };
            least = if versions.iter().any(is_read) { version } else { least };
        }
        if too_late <= least {
            let found = "conflict with a concurrent write that changed it together with a table that was read before";
            return Err(Error::conflict(table.log.folder(), found));
        }
        let version = own.version.clamp(least, too_late - 1);
        if version == own.version {
            return Ok(table);
        }
        let snapshot = table.log.as_of(&self.planner.delta_snapshots, AsOf::Version(version)).await?;
        Ok(CatalogTable { snapshot: snapshot.unwrap_or(table.snapshot), log: table.log })
    }
}

fn version_of(table: &CatalogTable) -> JointVersion {
    JointVersion::new(&table.log, &table.snapshot.metadata.id, table.snapshot.settled_version())
}

/// A key that may only read cannot roll back an abandoned intent, whose tables it finds unchanged.
fn unless_forbidden<T: Default>(found: Result<T>) -> Result<T> {
    match found {
        Err(Error::Forbidden { .. }) => Ok(T::default()),
        found => found,
    }
}

//! Waits until the answer of a query may be another one.

use std::collections::BTreeMap;

use futures::FutureExt;
use futures::future::select_all;
use shoal_types::{Caller, Live, ObjectName, Result, ViewMode};

use crate::streams::Streams;
use crate::streams::catalog::check_rows;
use crate::streams::hints::POLL;

/// How far the tables of a query were at one moment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct LiveVersion {
    names: BTreeMap<ObjectName, SeenVersion>,
    /// Whether it reads anything of whose changes no hint tells.
    has_tables: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
struct SeenVersion {
    id: u64,
    version: u64,
    appends: u64,
}

impl SeenVersion {
    fn of(live: &Live) -> Self {
        Self { id: live.id, version: live.version, appends: live.log.end.append }
    }
}

impl Streams {
    /// The version of tables that are named `bucket/key` or `schema.table`, and of all that they read.
    pub(crate) async fn version_of(&self, caller: &Caller, tables: Vec<String>) -> Result<LiveVersion> {
        let mut version = LiveVersion { has_tables: tables.is_empty(), ..LiveVersion::default() };
        let mut open = tables;
        while let Some(table) = open.pop() {
            let table = table.trim_start_matches("shoal://");
            let name = ObjectName::new(table).or_else(|_| ObjectName::new(table.replacen('.', "/", 1)));
            let name = name.ok().filter(|name| caller.may_read(name.as_str()));
            let live = match &name {
                Some(name) if version.names.contains_key(name) => continue,
                Some(name) => self.read(name).await?,
                None => None,
            };
            let (Some(name), Some(live)) = (name, live) else {
                version.has_tables = true;
                continue;
            };
            check_rows(caller, &live)?;
            let definition = &live.definition;
            let rereads = !definition.tables.is_empty() && definition.mode != Some(ViewMode::Appended);
            version.has_tables |= definition.follows_tables || rereads;
            open.extend(definition.inputs.iter().map(|input| input.name.to_string()));
            version.names.insert(name, SeenVersion::of(&live));
        }
        Ok(version)
    }

    /// Returns when rows or time have come since `seen`, or a name is gone. With other tables it
    /// returns after a second in any case.
    pub(crate) async fn changed(&self, seen: &LiveVersion) -> Result<()> {
        let mut changes: Vec<_> = seen.names.iter().map(|(name, seen)| self.change_of(name, *seen).boxed()).collect();
        if seen.has_tables || changes.is_empty() {
            changes.push(self.ports.clock.sleep(POLL).map(Ok).boxed());
        }
        select_all(changes).await.0
    }

    async fn change_of(&self, name: &ObjectName, mut seen: SeenVersion) -> Result<()> {
        loop {
            self.wait(name, seen.version).await;
            match self.read(name).await?.as_deref().map(SeenVersion::of) {
                Some(now) if (now.id, now.appends) == (seen.id, seen.appends) => seen = now,
                _ => return Ok(()),
            }
        }
    }
}

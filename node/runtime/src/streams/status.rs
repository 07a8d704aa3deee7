//! The state of live names, for users.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_types::{Caller, Live, LiveStatus, ObjectName, Result};

use crate::streams::Streams;

/// Names that are read at the same time.
const READ_AT_ONCE: usize = 16;

type Values = BTreeMap<ObjectName, Arc<Live>>;

impl Streams {
    pub(crate) async fn status_of(&self, caller: &Caller, name: &ObjectName) -> Result<LiveStatus> {
        let live = self.require(name).await?;
        let inputs = self.read_all(live.definition.inputs.iter().map(|input| input.name.clone()).collect()).await?;
        Ok(self.describe(caller, name, &live, &inputs))
    }

    /// Of all names in the caller's buckets, in order. Costs a listing, and two reads of each name at most.
    pub(crate) async fn statuses(&self, caller: &Caller) -> Result<Vec<LiveStatus>> {
        let mut names = self.marked().await?;
        names.retain(|name| caller.may_read(name.as_str()));
        let all = self.read_all(names).await?;
        // Inputs are read after their readers, so they are at least as new.
        let inputs = all.values().flat_map(|live| &live.definition.inputs).map(|input| input.name.clone());
        let inputs = self.read_all(inputs.collect()).await?;
        Ok(all.iter().map(|(name, live)| self.describe(caller, name, live, &inputs)).collect())
    }

    async fn read_all(&self, mut names: Vec<ObjectName>) -> Result<Values> {
        names.sort();
        names.dedup();
        let reads: Vec<_> = names.iter().map(|name| self.read(name)).collect();
        let values: Vec<Option<Arc<Live>>> = stream::iter(reads).buffered(READ_AT_ONCE).try_collect().await?;
        Ok(names.iter().cloned().zip(values).filter_map(|(name, live)| Some((name, live?))).collect())
    }

    fn describe(&self, caller: &Caller, name: &ObjectName, live: &Live, inputs: &Values) -> LiveStatus {
        let inputs: Vec<_> =
            live.definition.inputs.iter().map(|input| inputs.get(&input.name).map(Arc::as_ref)).collect();
        let mut status = shoal_stream::status(name, live, &inputs, self.wall_us());
        status.keeper = self.keepers(name).first().copied();
        status.readers.retain(|reader| caller.may_read(reader.as_str()));
        // An error may quote a row.
        if super::catalog::check_rows(caller, live).is_err() {
            status.error = status.error.map(|_| "it fails; a key that reaches all that it reads is told why".into());
        }
        status
    }
}

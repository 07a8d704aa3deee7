//! The state of live names, for users.

use std::collections::BTreeMap;
use std::sync::Arc;

use futures::{StreamExt, TryStreamExt, stream};
use shoal_types::{Caller, KeyName, Live, LiveKind, LiveStatus, ObjectName, Result};

use crate::streams::Streams;
use crate::streams::ownership::{HIDDEN_STATEMENT, owner_of, sees_definition, shown_error};

/// Names that are read at the same time.
const READ_AT_ONCE: usize = 16;

type Values = BTreeMap<ObjectName, Arc<Live>>;

/// The state of a live name, and the name of the key that it works for.
pub(crate) type OwnedStatus = (LiveStatus, Option<KeyName>);

impl Streams {
    pub(crate) async fn status_of(&self, caller: &Caller, name: &ObjectName) -> Result<OwnedStatus> {
        let live = self.require(name).await?;
        let inputs = self.read_all(inputs_for(caller, &live)).await?;
        Ok(self.describe(caller, name, &live, &inputs))
    }

    /// Of all names in the caller's buckets, in order. Costs a listing, and two reads of each name at most.
    pub(crate) async fn statuses(&self, caller: &Caller) -> Result<Vec<OwnedStatus>> {
        let mut names = self.marked().await?;
        names.retain(|name| caller.may_read(name.as_str()));
        let all = self.read_all(names).await?;
        // Inputs are read after their readers, so they are at least as new.
        let inputs = all.values().flat_map(|live| inputs_for(caller, live)).collect();
        let inputs = self.read_all(inputs).await?;
        Ok(all.iter().map(|(name, live)| self.describe(caller, name, live, &inputs)).collect())
    }

    pub(super) async fn read_all(&self, mut names: Vec<ObjectName>) -> Result<Values> {
        names.sort();
        names.dedup();
        let reads: Vec<_> = names.iter().map(|name| self.read(name)).collect();
        let values: Vec<Option<Arc<Live>>> = stream::iter(reads).buffered(READ_AT_ONCE).try_collect().await?;
        Ok(names.iter().cloned().zip(values).filter_map(|(name, live)| Some((name, live?))).collect())
    }

    fn describe(&self, caller: &Caller, name: &ObjectName, live: &Live, inputs: &Values) -> OwnedStatus {
        let inputs: Vec<_> =
            live.definition.inputs.iter().map(|input| inputs.get(&input.name).map(Arc::as_ref)).collect();
        let mut status = shoal_stream::status(name, live, &inputs, self.wall_us());
        status.keeper = self.keepers(name).first().copied();
        status.readers.retain(|reader| caller.may_read(reader.as_str()));
        if !sees_definition(caller, live) {
            status.inputs.retain(|input| caller.may_read(input.name.as_str()));
            (status.statement, status.why_recomputed) = (HIDDEN_STATEMENT.into(), None);
            // An input that was not read counts as dropped, so only the recorded error tells anything.
            status.error = live.error.clone().map(|error| shown_error(caller, live, error));
            // A position names topics, and the watermark of a view is a value of its input's rows.
            status.position.clear();
            if status.kind != LiveKind::Source {
                (status.columns, status.watermark_us) = (Vec::new(), None);
            }
        }
        (status, owner_of(live).map(|key| key.name.clone()))
    }
}

/// The inputs of a live name in the caller's buckets.
fn inputs_for(caller: &Caller, live: &Live) -> Vec<ObjectName> {
    let names = live.definition.inputs.iter().map(|input| &input.name);
    names.filter(|name| caller.may_read(name.as_str())).cloned().collect()
}

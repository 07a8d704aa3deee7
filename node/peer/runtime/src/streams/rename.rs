//! Moves a live name, which takes two registers.
//!
//! ```text
//! seal the old name ─▶ write the new one ─▶ remove the old one
//! ```
//!
//! A sealed name takes no change, so nothing is lost in between. If the peer that moves it dies,
//! its keeper finishes.

use std::sync::Arc;

use shoal_cluster::common::ServiceFuture;
use shoal_objects::metadata::streams::Occupant;
use shoal_types::{Caller, Error, Live, LiveKind, LiveRef, ObjectName, Result};

use crate::keys::audit;
use crate::streams::Streams;
use crate::streams::catalog::{check_rows, require_unread};
use crate::streams::registry::marker_of;

impl Streams {
    /// Gives a live name another name. If it `replaces`, a live name of the same kind there is dropped.
    pub(crate) fn rename<'a>(
        self: &'a Arc<Self>,
        caller: &'a Caller,
        from: &'a ObjectName,
        to: &'a ObjectName,
        replaces: bool,
    ) -> ServiceFuture<'a, Result<()>> {
        Box::pin(async move {
            audit::check_write(caller, "move", from.as_str())?;
            audit::check_write(caller, "move to", to.as_str())?;
            marker_of(to)?;
            let live = self.require(from).await?;
            check_rows(caller, &live)?;
            if from == to {
                return Err(Error::invalid(format!("'{from}' would be moved onto itself"), "give it another name"));
            }
            if live.definition.kind == LiveKind::Source && live.definition.connector().is_some() {
                let what = format!("'{from}' has a connector, and cannot be moved");
                return Err(Error::invalid(what, "create a source of the new name, and drop this one"));
            }
            let added_bytes = if from.bucket() == to.bucket() { 0 } else { live.stand_in().bytes };
            let _charge = self.objects.charge(to, false, added_bytes).await?;
            let hint = "drop that first, and create it again afterwards";
            require_unread(caller, from, &self.readers_of(&live).await?, hint)?;
            match self.metadata.read_occupant(to).await? {
                Occupant::Nothing => {}
                Occupant::Live(there) if replaces && there.definition.kind == live.definition.kind => {
                    require_unread(caller, to, &self.readers_of(&there).await?, hint)?;
                    self.drop_live(caller, to, there.into(), false, None).await?;
                }
                Occupant::Live(_) | Occupant::Object => return Err(taken(to)),
            }
            let sealed = self.update(from, live.id, &[], |found| {
                found.moving_to = Some(to.clone());
                Ok(found.readers == live.readers)
            });
            let changed = || Error::conflict(from.to_string(), "it has just been changed");
            let sealed = sealed.await?.ok_or_else(changed)?;
            self.finish_move(from, &sealed).await
        })
    }

    /// Writes the new name of a sealed one, and removes the old. If the new one is taken, the seal is lifted.
    pub(super) async fn finish_move(self: &Arc<Self>, from: &ObjectName, sealed: &Live) -> Result<()> {
        let Some(to) = &sealed.moving_to else { return Ok(()) };
        let (reader, inputs) = (LiveRef { name: to.clone(), id: sealed.id }, &sealed.definition.inputs);
        // A view whose input is gone can be moved too.
        match self.enter_reader(&reader, inputs).await {
            Ok(_) | Err(Error::NotFound { .. } | Error::Invalid { .. }) => {}
            Err(error) => return Err(error),
        }
        let claimed = self.objects.claim_unlisted(to, sealed.stand_in()).await?;
        self.mark(to).await?;
        let mut claim = |found: &mut Occupant| -> Result<bool> {
            let moved = Occupant::Live(Box::new(Live { moving_to: None, ..sealed.clone() }));
            Ok(std::mem::replace(found, moved) == Occupant::Nothing)
        };
        let there = self.objects.change_live(to, &[claimed], None, &mut claim).await?.value.into_live();
        if there.is_some_and(|there| there.id == sealed.id) {
            self.announce_to_all(to);
            return self.erase(from, sealed, None).await.map(drop);
        }
        let mut unseal = |found: &mut Occupant| -> Result<bool> {
            let Occupant::Live(live) = found else { return Ok(false) };
            Ok(live.id == sealed.id && live.moving_to.take() == sealed.moving_to)
        };
        self.objects.change_live(from, &[], None, &mut unseal).await?;
        self.withdraw_reader(&reader, inputs).await;
        Err(taken(to))
    }
}

fn taken(name: &ObjectName) -> Error {
    Error::invalid(
        format!("'{name}' exists already"),
        format!("choose another name, or remove it first: shoal rm {name}"),
    )
}

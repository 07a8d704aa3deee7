//! Creates and drops live names.

mod alter_source;

use std::collections::BTreeSet;
use std::sync::Arc;

use shoal_cluster::common::ServiceFuture;
use shoal_objects::metadata::streams::Occupant;
use shoal_types::{Caller, Error, Live, LiveDefinition, LiveKind, LiveRef, Mark, ObjectName, RequestId, Result, wire};

use crate::keys::audit;
use crate::streams::Streams;
use crate::streams::restore::RestoredStream;

/// The longest definition. It travels with every change of its name.
const DEFINITION_BYTES_MAX: usize = 128 << 10;

/// The most views and sinks that read one name. Each gets a hint for every append.
const READERS_MAX: usize = 256;

impl Streams {
    /// Creates a live name. Returns `false` if another one of this kind has the name. Doing it
    /// again with the same `id` changes nothing.
    pub(crate) fn create<'a>(
        self: &'a Arc<Self>,
        caller: &'a Caller,
        name: &'a ObjectName,
        id: u64,
        definition: LiveDefinition,
    ) -> ServiceFuture<'a, Result<bool>> {
        Box::pin(async move {
            audit::check_write(caller, &format!("create a {}", definition.kind), name.as_str())?;
            if wire::encode(&definition)?.len() > DEFINITION_BYTES_MAX {
                let what = format!("the definition of '{name}' has more than {} KiB", DEFINITION_BYTES_MAX >> 10);
                return Err(Error::invalid(what, "write a shorter statement, with fewer columns"));
            }
            let mut live = Live { creator: caller.clone(), ..Live::new(id, definition) };
            if let Some(is_ours) = is_taken(name, &self.metadata.read_occupant(name).await?, &live)? {
                return Ok(is_ours);
            }
            self.check_connector(caller, name, &live.definition).await?;
            let _choosing = self.choose_slot(id, &mut live.definition).await?;
            self.verify_source(&live).await?;
            live.origins = self.origins_of(caller, &live.definition).await?;
            let reader = LiveRef { name: name.clone(), id };
            live.read = self.enter_reader(&reader, &live.definition.inputs).await?;
            self.mark(name).await?;
            let mut claim = |found: &mut Occupant| -> Result<bool> {
                let is_free = is_taken(name, found, &live)?.is_none();
                *found = Occupant::Live(Box::new(live.clone()));
                Ok(is_free)
            };
            let created = self.objects.change_live(name, &[], None, &mut claim).await?;
            self.announce_to_all(name);
            let is_ours = created.value.into_live().is_some_and(|there| there.id == id);
            if !is_ours {
                self.withdraw_reader(&reader, &live.definition.inputs).await;
            }
            Ok(is_ours)
        })
    }

    /// Drops a live name, and the source of its bad records. With `cascades` its readers go first.
    /// Returns whether it was still there.
    pub(crate) fn drop_live<'a>(
        self: &'a Arc<Self>,
        caller: &'a Caller,
        name: &'a ObjectName,
        live: Arc<Live>,
        cascades: bool,
        request: Option<RequestId>,
    ) -> ServiceFuture<'a, Result<bool>> {
        Box::pin(async move {
            // Depth first, so that each name comes after all that read it.
            let (mut open, mut doomed, mut seen) =
                (vec![(name.clone(), live.clone(), false)], Vec::new(), BTreeSet::new());
            while let Some((name, live, is_expanded)) = open.pop() {
                if is_expanded {
                    doomed.push((name, live));
                } else if seen.insert(name.clone()) {
                    audit::check_write(caller, &format!("drop a {}", live.definition.kind), name.as_str())?;
                    let readers = self.readers_of(&live).await?;
                    if !cascades {
                        require_unread(caller, &name, &readers, "drop that first, or all of them with DROP … CASCADE")?;
                    }
                    if readers.iter().any(|(reader, _)| !caller.may_read(reader.as_str())) {
                        let what =
                            format!("'{name}' is read by a view or sink in a bucket that the key does not reach");
                        return Err(Error::forbidden(what, "that takes a key which may drop all of them"));
                    }
                    open.push((name, live, true));
                    open.extend(readers.into_iter().map(|(name, live)| (name, live, false)));
                }
            }
            let mut was_there = false;
            for (name, live) in doomed {
                was_there = self.erase(&name, &live, request).await?;
            }
            let releases = was_there && !RestoredStream::is_paused(&live);
            let released = if releases { self.release_source(name, &live).await } else { Ok(()) };
            if live.definition.kind == LiveKind::Source
                && live.definition.connector().is_some()
                && let Ok(errors) = ObjectName::new(format!("{name}.errors"))
                && let Some(found) = self.read(&errors).await?
                && self.readers_of(&found).await?.is_empty()
            {
                self.erase(&errors, &found, None).await?;
            }
            released.map(|()| was_there)
        })
    }

    /// Removes exactly this live name, whoever reads it.
    pub(super) async fn erase(
        self: &Arc<Self>,
        name: &ObjectName,
        live: &Live,
        request: Option<RequestId>,
    ) -> Result<bool> {
        let mut clear = |found: &mut Occupant| -> Result<bool> {
            let found = std::mem::replace(found, Occupant::Nothing).into_live();
            Ok(found.is_some_and(|found| found.id == live.id && found.moving_to == live.moving_to))
        };
        let removed = self.objects.change_live(name, &[], request, &mut clear).await?;
        if removed.is_written {
            self.announce_to_all(name);
            self.withdraw_reader(&LiveRef { name: name.clone(), id: live.id }, &live.definition.inputs).await;
        }
        Ok(removed.is_written)
    }

    /// The views and sinks that read a name, and exist.
    pub(super) async fn readers_of(&self, live: &Live) -> Result<Vec<(ObjectName, Arc<Live>)>> {
        let mut readers = Vec::new();
        for reader in &live.readers {
            let found = self.read(&reader.name).await?.filter(|found| found.id == reader.id);
            readers.extend(found.map(|found| (reader.name.clone(), found)));
        }
        Ok(readers)
    }

    /// Has each input keep its rows for a reader, and returns where they begin.
    pub(super) async fn enter_reader(&self, reader: &LiveRef, inputs: &[LiveRef]) -> Result<Vec<Mark>> {
        let mut starts = Vec::new();
        for input in inputs {
            let entered = self.update(&input.name, input.id, &[], |found| {
                found.readers.retain(|other| other != reader);
                found.readers.push(reader.clone());
                if found.readers.len() > READERS_MAX {
                    let what = format!("'{}' is read by {READERS_MAX} views and sinks, which is the most", input.name);
                    return Err(Error::invalid(what, "drop some, or read a view of it"));
                }
                Ok(true)
            });
            starts.push(entered.await?.ok_or_else(|| super::missing(&input.name))?.trimmed());
        }
        Ok(starts)
    }

    /// An entry that stays does little harm: whoever needs the readers looks whether they exist.
    pub(super) async fn withdraw_reader(&self, reader: &LiveRef, inputs: &[LiveRef]) {
        for input in inputs {
            let withdrawn = self.update(&input.name, input.id, &[], |found| {
                let before = found.readers.len();
                found.readers.retain(|other| other != reader);
                Ok(found.readers.len() < before)
            });
            if let Err(error) = withdrawn.await {
                tracing::info!(%error, name = %input.name, "a dropped reader is still listed");
            }
        }
    }

    /// All names and tables that the rows of a new name come from. The caller must be allowed to read them.
    async fn origins_of(&self, caller: &Caller, definition: &LiveDefinition) -> Result<Vec<String>> {
        let mut origins: BTreeSet<String> =
            definition.tables.iter().map(|table| table.trim_start_matches("shoal://").to_owned()).collect();
        for LiveRef { name, .. } in &definition.inputs {
            caller.check_read(name.as_str())?;
            let input = self.require(name).await?;
            check_rows(caller, &input)?;
            if input.definition.kind != LiveKind::View || !input.definition.has_primary_key() {
                super::tail::require_log(name, &input)?;
            }
            origins.extend(input.origins.iter().cloned().chain([name.to_string()]));
        }
        // A view whose rows change is among the tables of those that read it.
        for table in definition.tables.iter().filter(|_| definition.has_primary_key()) {
            let Some(name) = ObjectName::new(table.as_str()).ok().filter(|_| caller.may_read(table)) else { continue };
            origins.extend(self.read(&name).await?.iter().flat_map(|view| view.origins.clone()));
        }
        origins.iter().try_for_each(|origin| caller.check_read(origin))?;
        Ok(origins.into_iter().collect())
    }
}

/// Refuses unless the caller may read all that the rows of a live name come from. The error does not name that.
pub(crate) fn check_rows(caller: &Caller, live: &Live) -> Result<()> {
    match caller.key() {
        Some(key) if !live.origins.iter().all(|origin| caller.may_read(origin)) => Err(Error::forbidden(
            format!("the key '{}' has no access to all that this {} reads", key.name, live.definition.kind),
            "that takes a key which reaches the buckets of its inputs too",
        )),
        Some(_) | None => Ok(()),
    }
}

pub(super) fn require_unread(
    caller: &Caller,
    name: &ObjectName,
    readers: &[(ObjectName, Arc<Live>)],
    hint: &str,
) -> Result<()> {
    let Some((reader, live)) = readers.first() else { return Ok(()) };
    let kind = live.definition.kind;
    let shown = if caller.may_read(reader.as_str()) { format!("the {kind} '{reader}'") } else { format!("a {kind}") };
    Err(Error::invalid(format!("'{name}' is read by {shown}"), hint))
}

/// `None` if the name is free; otherwise whether `wanted` itself has it.
fn is_taken(name: &ObjectName, found: &Occupant, wanted: &Live) -> Result<Option<bool>> {
    let what = match found {
        Occupant::Nothing => return Ok(None),
        Occupant::Live(there) if there.definition.kind == wanted.definition.kind => {
            return Ok(Some(there.id == wanted.id));
        }
        Occupant::Live(there) => format!("'{name}' exists already, and is a {}", there.definition.kind),
        Occupant::Object => format!("'{name}' exists already, and is an object"),
    };
    Err(Error::invalid(what, format!("choose another name, or remove it first: shoal rm {name}")))
}

//! Decides which records of a snapshot a restore writes, under which names, and in which order.

use std::collections::{BTreeMap, BTreeSet};

use shoal_runtime::{BackupRecord, RecordClass, RestoredStream};
use shoal_types::{BucketName, Caller, Format, Live, LiveKind, NameValue, ObjectName, RegisterKey, wire};

use super::capture::{ACTOR_CODE, LOG, Unit, inputs_first, live_of};
use crate::failure::Failure;

/// What the user has asked for.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    /// A bucket, a folder or a name, without a slash at the end.
    pub(crate) only: Option<String>,
    /// What stands in the place of `only`.
    pub(crate) renamed: Option<String>,
    pub(crate) with_secrets: bool,
    pub(crate) starts_connectors: bool,
}

/// The records to write. Each step begins when the one before it has ended.
#[derive(Debug, Default)]
pub(crate) struct RestorePlan {
    pub(crate) steps: Vec<Vec<BackupRecord>>,
    /// The sources whose connectors do not start.
    pub(crate) paused: Vec<String>,
    /// The statements of the sinks that are left out.
    pub(crate) sinks_left_out: Vec<String>,
}

/// The order of a restore. Chunks get the copies that their bucket wants, a table appears when its files are there, a
/// stream starts after its inputs, and nothing expires before the end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Buckets,
    Files,
    /// The executables of actors would be collected if they came before the actors.
    ShippedCode,
    Logs,
    Secrets,
    Stream(usize),
    Limits,
}

/// Whether `name` is `place`, lies in it, or has the bad records of a source of that name.
pub(crate) fn is_at(name: &str, place: &str) -> bool {
    name.strip_prefix(place).is_some_and(|rest| matches!(rest, "" | ".errors") || rest.starts_with('/'))
}

impl Selection {
    /// Where the records go; `None` is the whole mesh.
    pub(crate) fn destination(&self) -> Option<&str> {
        self.renamed.as_deref().or(self.only.as_deref())
    }

    pub(crate) fn includes(&self, name: &str) -> bool {
        self.only.as_ref().is_none_or(|only| is_at(name, only))
    }

    pub(crate) fn plan(&self, mut records: Vec<BackupRecord>) -> Result<RestorePlan, Failure> {
        if let (Some(only), Some(renamed)) = (&self.only, &self.renamed)
            && (only.contains('/') && !renamed.contains('/') && renamed.contains('.')
                || format!("{renamed}/").contains(LOG))
        {
            let hint = "write it with a slash, as in shop/orders_then, and outside of the log of a table";
            return Err(Failure::usage(format!("'{only}' cannot be restored as '{renamed}'"), hint));
        }
        records.retain(|record| match RecordClass::of(&record.key) {
            Some(RecordClass::Data) => record.name().is_some_and(|name| self.includes(name.as_str())),
            Some(RecordClass::Setting) => self.only.is_none(),
            Some(RecordClass::Secret) => self.only.is_none() && self.with_secrets,
            None => false,
        });
        if let Some(only) = self.only.as_ref().filter(|_| records.is_empty()) {
            let hint = "name a bucket, a folder or an object, as in shop/orders; --snapshot takes an earlier one";
            return Err(Failure::request(format!("the snapshot has nothing at '{only}'"), hint));
        }
        let stream_places = stream_places(&records);
        let (mut plan, mut steps) = (RestorePlan::default(), BTreeMap::<Step, Vec<BackupRecord>>::new());
        for mut record in records {
            let step = match (RecordClass::of(&record.key), record.name_value()?) {
                (_, None) => Step::Buckets,
                (_, Some(NameValue::Live { mut live, appends })) => {
                    let name = record.key.to_string();
                    if !self.prepare_stream(&name, &mut live, &mut plan)? {
                        continue;
                    }
                    record.value = wire::encode(&NameValue::Live { live, appends })?;
                    Step::Stream(stream_places.get(&name).copied().unwrap_or(0))
                }
                (Some(RecordClass::Secret), _) => Step::Secrets,
                (Some(RecordClass::Setting), _) => Step::Limits,
                _ if record.name().is_some_and(|name| name.as_str().contains(LOG)) => Step::Logs,
                _ if record.name().is_some_and(is_shipped_code) => Step::ShippedCode,
                _ => Step::Files,
            };
            if let RegisterKey::Object(name) | RegisterKey::Version(name, _) = &mut record.key {
                self.rename(name)?;
            }
            steps.entry(step).or_default().push(record);
        }
        // A log without its beginning is refused, while one without its end would answer with old rows.
        steps.entry(Step::Logs).or_default().reverse();
        Ok(RestorePlan { steps: steps.into_values().collect(), ..plan })
    }

    /// Gives a stream its owner. Returns whether it is restored.
    fn prepare_stream(&self, name: &str, live: &mut Live, plan: &mut RestorePlan) -> Result<bool, Failure> {
        let (kind, is_outside) = (live.definition.kind, RestoredStream::reaches_outside(&live.definition));
        if kind == LiveKind::Sink && is_outside {
            plan.sinks_left_out.push(live.definition.statement.clone());
            return Ok(false);
        }
        if self.renamed.is_some() {
            let hint = "restore it under its own name, or into another mesh";
            return Err(Failure::request(format!("the {kind} '{name}' cannot be restored under another name"), hint));
        }
        let inputs = live.definition.inputs.iter().map(|input| input.name.to_string());
        let written = RestoredStream::folder_in_mesh(&live.definition).filter(|_| kind == LiveKind::Sink);
        if let Some(other) = inputs.chain(written).find(|other| !self.includes(other)) {
            let what = format!("the {kind} '{name}' cannot be restored without '{other}'");
            let hint = format!("restore all into another mesh, or create it anew: {}", live.definition.statement);
            return Err(Failure::request(what, hint));
        }
        if is_outside && !self.starts_connectors {
            plan.paused.push(name.into());
            RestoredStream::pause(live)?;
        } else if !self.with_secrets && live.error.is_none() {
            // One that has an error may have been stopped by the removal of its key.
            live.creator = Caller::Owner;
        }
        Ok(true)
    }

    fn rename(&self, name: &mut ObjectName) -> Result<(), Failure> {
        let (Some(only), Some(renamed)) = (&self.only, &self.renamed) else { return Ok(()) };
        let new = ObjectName::new(format!("{renamed}{}", &name.as_str()[only.len()..]))?;
        let kind = |name: &ObjectName| (Format::of_name(name.as_str()), Format::delimiter_of_name(name.as_str()));
        if kind(name) != kind(&new) || new.bucket() == BucketName::SYSTEM {
            let what = format!("'{name}' would be read in another way as '{new}'");
            return Err(Failure::request(what, "keep the ending of its name"));
        }
        *name = new;
        Ok(())
    }
}

fn is_shipped_code(name: &ObjectName) -> bool {
    let file = name.key().strip_prefix(ACTOR_CODE);
    name.bucket() == BucketName::SYSTEM && file.is_some_and(|file| file.contains("/rust-"))
}

/// The place of each stream in an order in which it follows its inputs.
fn stream_places(records: &[BackupRecord]) -> BTreeMap<String, usize> {
    let streams = records.iter().filter(|record| record.name().is_some() && live_of(&record.value).is_some());
    let streams: BTreeMap<_, _> = streams.map(|record| (record.key.to_string(), record.value.clone())).collect();
    let units: BTreeSet<Unit> = streams.keys().cloned().map(Unit::Stream).collect();
    let place = |(place, unit)| if let Unit::Stream(name) = unit { Some((name, place)) } else { None };
    inputs_first(&streams, units).into_iter().enumerate().filter_map(place).collect()
}

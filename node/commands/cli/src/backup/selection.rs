//! Decides which records of a snapshot a restore writes, under which names, and in which order.

use std::collections::{BTreeMap, BTreeSet};

use shoal_runtime::{BackupRecord, RecordClass, RestoredStream, SystemRecord};
use shoal_types::{BucketName, Caller, Format, Live, LiveKind, NameValue, ObjectName, RegisterKey, StopCause};

use super::actors::actor_name;
use super::capture::{LOG, Unit, inputs_first, live_of};
use super::snapshot::SavedKeys;
use crate::failure::Failure;
use crate::key_links::KeyLink;

/// Ends the name of the object that defines a view or an external table.
const VIEW_FILE: &str = "/_shoal_view.json";

/// What the user has asked for.
#[derive(Debug, Default)]
pub(crate) struct Selection {
    /// A bucket, a folder or a name, without a slash at the end.
    pub(crate) only: Option<String>,
    /// What stands in the place of `only`.
    pub(crate) renamed: Option<String>,
    pub(crate) with_secrets: bool,
    pub(crate) starts_connectors: bool,
    pub(crate) keys: SavedKeys,
}

/// The records to write. Each step begins when the one before it has ended.
#[derive(Debug, Default)]
pub(crate) struct RestorePlan {
    pub(crate) steps: Vec<Vec<BackupRecord>>,
    /// The sources whose connectors do not start.
    pub(crate) paused: Vec<String>,
    /// The statements of the sinks that are left out.
    pub(crate) sinks_left_out: Vec<String>,
    /// The named actors in a part that is renamed. Their states may contain the old names.
    pub(crate) actors_left_out: Vec<String>,
    /// The views and external tables in a renamed part that may read the original data, with their statements.
    pub(crate) views_left_out: BTreeMap<String, String>,
    /// The restored tables that lose their links to tables outside the part.
    pub(crate) detached_tables: BTreeSet<String>,
}

/// The order of a restore. Chunks get the copies that their bucket wants, a table appears when its files are there, a
/// stream starts after its inputs, nothing expires before all data is there, and no actor runs before then.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Buckets,
    Files,
    Logs,
    Secrets,
    Stream(usize),
    Limits,
    Actors,
    /// Code would be collected if it came before its actors.
    ActorCode,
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
        let mut plan = RestorePlan::default();
        let actors = records.iter().filter_map(|record| actor_name(&record.key)).filter(|name| self.includes(name));
        let mut actors: Vec<String> = actors.map(str::to_owned).collect();
        if self.renamed.is_some() {
            plan.actors_left_out = std::mem::take(&mut actors);
        }
        let actor_buckets: BTreeSet<&str> = actors.iter().filter_map(|name| name.split('/').next()).collect();
        records.retain(|record| match (RecordClass::of(&record.key), SystemRecord::of_key(&record.key)) {
            (None, _) => false,
            (Some(_), Some((kind, rest))) => self.includes_system_record(kind, rest, &actor_buckets),
            (Some(RecordClass::Data), None) => record.name().is_some_and(|name| self.includes(name.as_str())),
            (Some(RecordClass::Setting | RecordClass::Secret | RecordClass::Request), None) => self.only.is_none(),
        });
        let is_request = |record: &BackupRecord| RecordClass::of(&record.key) == Some(RecordClass::Request);
        if let Some(only) = self.only.as_ref().filter(|_| records.iter().all(is_request)) {
            if !plan.actors_left_out.is_empty() {
                let what = format!("the snapshot has only named actors at '{only}', which cannot get other names");
                return Err(Failure::request(what, "leave out --as, or restore them into a new mesh"));
            }
            let hint = "name a bucket, a folder or an object, as shop/orders for the table shop.orders; \
                        --contents lists them, and --snapshot takes an earlier one";
            return Err(Failure::request(format!("the snapshot has nothing at '{only}'"), hint));
        }
        let stream_places = stream_places(&records);
        let mut steps = BTreeMap::<Step, Vec<BackupRecord>>::new();
        for mut record in records {
            // The other table has changed since the snapshot, so the rows may not obey the foreign key.
            let link = record.name().and_then(|name| KeyLink::of(name.as_str()));
            if let Some(link) = link.filter(|link| !self.includes(&link.other)) {
                let within = self.only.as_ref().and_then(|only| link.table.strip_prefix(only.as_str()));
                plan.detached_tables.extend(self.destination().zip(within).map(|(to, rest)| format!("{to}{rest}")));
                continue;
            }
            if let Some((view, statement)) = self.view_of_original(&record)? {
                plan.views_left_out.insert(view, statement);
                continue;
            }
            // The table of a write may lie outside the part, so a repeat must look into its log.
            if let (Some(_), Some((SystemRecord::JobTombstone, job))) = (&self.only, SystemRecord::of_key(&record.key))
            {
                record.key = RegisterKey::Object(SystemRecord::Job.name(job)?);
            }
            let step = match (RecordClass::of(&record.key), record.name_value()?) {
                (_, None) => Step::Buckets,
                (_, Some(NameValue::Stream { mut live, requests })) => {
                    let name = record.key.to_string();
                    if !self.prepare_stream(&name, &mut live, &mut plan)? {
                        continue;
                    }
                    record.value = shoal_stored::encode(&NameValue::Stream { live, requests })?;
                    Step::Stream(stream_places.get(&name).copied().unwrap_or(0))
                }
                (Some(RecordClass::Secret), _) => Step::Secrets,
                (Some(RecordClass::Setting | RecordClass::Request), _) => Step::Limits,
                _ => step_of_object(&record),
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

    /// Returns the name and the statement of a view within a renamed part. Its definition has the old names.
    fn view_of_original(&self, record: &BackupRecord) -> Result<Option<(String, String)>, Failure> {
        let (RegisterKey::Object(name), Some(only), Some(_)) = (&record.key, &self.only, &self.renamed) else {
            return Ok(None);
        };
        let Some(view) = name.as_str().strip_suffix(VIEW_FILE).filter(|view| view != only) else { return Ok(None) };
        // A long definition is in a chunk, and is left out unread.
        let inline = record.name_value()?.as_ref().and_then(NameValue::manifest).and_then(|it| it.inline.clone());
        let definition: serde_json::Value = serde_json::from_slice(&inline.unwrap_or_default()).unwrap_or_default();
        let statement = definition["statement"].as_str().unwrap_or("(too long to show)");
        Ok(Some((view.to_owned(), statement.to_owned())))
    }

    /// `rest` is the record's name within its kind.
    fn includes_system_record(&self, kind: SystemRecord, rest: &str, actor_buckets: &BTreeSet<&str>) -> bool {
        use SystemRecord as Kind;
        match kind {
            Kind::ActorHead => self.renamed.is_none() && self.includes(rest),
            Kind::ActorCode => rest.split_once('/').is_some_and(|(bucket, _)| actor_buckets.contains(bucket)),
            // The peer writes a new one with the head.
            Kind::ActorMarker => false,
            Kind::Bucket | Kind::Cors | Kind::Limits | Kind::TrashReminder => self.only.is_none(),
            Kind::Job | Kind::JobTombstone => self.renamed.is_none(),
            Kind::Keys | Kind::Credentials => self.only.is_none() && self.with_secrets,
            // No backup has these.
            Kind::CertificateAuthority
            | Kind::Answer
            | Kind::CachedResult
            | Kind::Session
            | Kind::SessionPart
            | Kind::Upload
            | Kind::UploadPart
            | Kind::Lock
            | Kind::StreamMarker
            | Kind::ReplicationSlot
            | Kind::ActorReplies
            | Kind::ActorHolds => false,
        }
    }

    /// The prefix of the names of the selected actors.
    pub(crate) fn actor_prefix(&self) -> String {
        self.only
            .as_ref()
            .map_or(String::new(), |only| if only.contains('/') { only.clone() } else { format!("{only}/") })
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
        // A source forgets the files that it misses, and would read them again when they are restored.
        let lacks_files = RestoredStream::folder_in_mesh(&live.definition).is_some_and(|it| !self.includes(&it));
        if (is_outside || lacks_files) && !self.starts_connectors {
            plan.paused.push(name.into());
            RestoredStream::pause(live)?;
        } else if !self.with_secrets && self.has_valid_owner(live) {
            live.creator = Caller::Owner;
        }
        Ok(true)
    }

    /// Without a list of keys, an error may mean that the owner's key was revoked.
    fn has_valid_owner(&self, live: &Live) -> bool {
        let is_listed = live.creator.key().and_then(|key| self.keys.is_valid(key));
        is_listed.map_or(live.error.is_none(), |is_listed| {
            is_listed && !(live.error.is_some() && live.stop_cause == Some(StopCause::EndedKey))
        })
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

fn step_of_object(record: &BackupRecord) -> Step {
    match SystemRecord::of_key(&record.key) {
        Some((SystemRecord::ActorHead, _)) => Step::Actors,
        Some((SystemRecord::ActorCode, _)) => Step::ActorCode,
        _ if record.name().is_some_and(|name| name.as_str().contains(LOG)) => Step::Logs,
        _ => Step::Files,
    }
}

/// The place of each stream in an order in which it follows its inputs.
fn stream_places(records: &[BackupRecord]) -> BTreeMap<String, usize> {
    let streams = records.iter().filter(|record| record.name().is_some() && live_of(&record.value).is_some());
    let streams: BTreeMap<_, _> = streams.map(|record| (record.key.to_string(), record.value.clone())).collect();
    let units: BTreeSet<Unit> = streams.keys().cloned().map(Unit::Stream).collect();
    let place = |(place, unit)| if let Unit::Stream(name) = unit { Some((name, place)) } else { None };
    inputs_first(&streams, units).into_iter().enumerate().filter_map(place).collect()
}

#[cfg(test)]
mod tests {
    use shoal_types::{Etag, Manifest};

    use super::*;

    const NAMES: [&str; 8] = [
        ".shoal/actor-code/shop/abc",
        ".shoal/actor-code/shop/rust-abc",
        ".shoal/actor-markers/1/2/shop/cart",
        ".shoal/actors/other/cart",
        ".shoal/actors/shop/cart",
        ".shoal/limits/shop",
        "shop/orders/_delta_log/0.json",
        "shop/totals/_shoal_view.json",
    ];

    fn plan(only: Option<&str>, renamed: Option<&str>) -> Result<RestorePlan, Failure> {
        let manifest = Manifest {
            bytes: 0,
            etag: Etag("etag".into()),
            md5: None,
            format: Format::Bytes,
            modified_ms: 0,
            chunks: Vec::new(),
            inline: Some(Default::default()),
            reading: None,
        };
        let value = shoal_stored::encode(&NameValue::object(manifest)).unwrap();
        let key = |name: &str| RegisterKey::Object(name.to_owned().try_into().unwrap());
        let records = NAMES.map(|name| BackupRecord { key: key(name), value: value.clone() });
        Selection { only: only.map(Into::into), renamed: renamed.map(Into::into), ..Selection::default() }
            .plan(records.into())
    }

    fn positions(plan: RestorePlan) -> Vec<Vec<usize>> {
        let position = |record: &BackupRecord| NAMES.iter().position(|name| *name == record.key.to_string()).unwrap();
        plan.steps.iter().map(|step| step.iter().map(position).collect()).collect()
    }

    #[test]
    fn actors_are_restored_after_all_data_and_before_their_code() {
        assert_eq!(positions(plan(None, None).unwrap()), [vec![7], vec![6], vec![5], vec![3, 4], vec![0, 1]]);
        assert_eq!(positions(plan(Some("shop"), None).unwrap()), [vec![7], vec![6], vec![4], vec![0, 1]]);
        assert_eq!(positions(plan(Some("other"), None).unwrap()), [vec![], vec![3]]);
    }

    #[test]
    fn a_renaming_restore_names_the_actors_and_the_views_that_it_omits() {
        let (whole, renamed) = (plan(None, None).unwrap(), plan(Some("shop"), Some("monday")).unwrap());
        assert!(whole.actors_left_out.is_empty() && whole.views_left_out.is_empty());
        let views = Vec::from_iter(renamed.views_left_out.into_keys());
        assert_eq!([renamed.actors_left_out, views], [["shop/cart"], ["shop/totals"]]);
        for (only, renamed) in [("shop", None), ("shop/totals", Some("shop/then"))] {
            assert!(plan(Some(only), renamed).unwrap().views_left_out.is_empty());
        }
        assert!(plan(Some("other"), Some("monday")).is_err());
    }
}

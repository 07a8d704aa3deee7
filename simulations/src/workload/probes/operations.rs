//! Performs each probe and checks its answer.

use bytes::Bytes;
use futures::TryStreamExt;
use shoal_runtime::{LogRows, Peer, PutCondition, Update};
use shoal_types::{
    BucketChange, Error, Format, JobOptions, JobWork, LiveDefinition, LiveKind, Manifest, ObjectName, Query, RequestId,
    Result, wire,
};

use super::{Probe, Prober, STORED, counter};
use crate::compute::{Event, JobSpec, decode_answer, expected, fingerprint};
use crate::host::HostId;
use crate::workload::asking::{pieces, whole};
use crate::workload::content::content;

const STORED_FOLDER: &str = "probes/stored/";

/// The numbers of contents begin here, above those of all other clients.
const FIRST_CONTENT: u64 = 1 << 50;

const INLINE_BYTES: usize = 64;
const CHUNKED_BYTES: usize = Manifest::INLINE_BYTES_MAX + 8;

/// Shorter than the error of a wrong clock.
const RETENTION_MS: u64 = 3_600_000;

/// A listing of the stored objects takes two pages.
const PAGE: u32 = 10;

impl Prober {
    pub(super) async fn perform(&self, probe: Probe, serial: u64, host: HostId, peer: &Peer) -> Result<()> {
        let new_name = ObjectName::new(format!("probes/new/{serial}"))?;
        let new_content = |bytes| content(2 * FIRST_CONTENT + serial, bytes);
        match probe {
            Probe::Store(number) => self.put(peer, stored_name(number)?, stored_content(number)).await?,
            Probe::Put => self.put(peer, new_name, new_content(CHUNKED_BYTES)).await?,
            Probe::Get(number) => {
                let name = stored_name(number)?;
                let is_right = whole(peer, name.clone()).await?.is_some_and(|(_, it)| it == stored_content(number));
                self.require(is_right, "reads-are-whole", host, format!("'{name}' is missing or has other bytes"));
            }
            Probe::List => self.list(host, peer).await?,
            Probe::Remove => {
                self.put(peer, new_name.clone(), new_content(INLINE_BYTES)).await?;
                peer.remove(new_name, PutCondition::Always).await?;
            }
            Probe::Append => {
                let least = (self.acknowledged(probe) + 1) * CHUNKED_BYTES as u64;
                let body = pieces(&new_content(CHUNKED_BYTES), CHUNKED_BYTES);
                let log = peer.append(ObjectName::new("probes/log")?, None, request_id(serial), None, body).await?;
                self.require(log.bytes >= least, "appends-once", host, "'probes/log' has lost an append".into());
            }
            Probe::Query => self.run_job(host, peer, serial, None).await?,
            Probe::Write => self.run_job(host, peer, serial, Some(format!("probes/tables/{serial}"))).await?,
            Probe::ConfigureBucket => {
                peer.change_bucket(new_name.bucket_name(), BucketChange::default()).await?;
            }
            Probe::CreateSource(number) => {
                let mut source = LiveDefinition::new(LiveKind::Source, "");
                source.retention_ms = Some(RETENTION_MS);
                peer.create_live(source_name(number)?, source).await?;
            }
            Probe::Push(number) => {
                let events = wire::encode(&vec![Event { origin: 0, number: serial, time_us: 0 }])?;
                let id = request_id(serial);
                peer.append_rows(source_name(number)?, None, Some(id), pieces(&events, events.len())).await?;
            }
            Probe::Tail(number) => self.tail(host, peer, number).await?,
            Probe::CallActor(number) => {
                let name = format!("probes/counter-{number}");
                let before = self.acknowledged(probe);
                let count = counter::increment(&self.world, host, peer, &name, serial).await?;
                self.require(count > before, "linearizable", host, format!("the actor '{name}' has lost a call"));
            }
        }
        Ok(())
    }

    async fn put(&self, peer: &Peer, name: ObjectName, bytes: Bytes) -> Result<()> {
        let stored = peer.put(name.clone(), Format::Bytes, PutCondition::Always, pieces(&bytes, bytes.len())).await?;
        self.world.promised(&name, &stored.manifest);
        self.progress().objects.insert(name);
        Ok(())
    }

    async fn list(&self, host: HostId, peer: &Peer) -> Result<()> {
        let mut names: Vec<ObjectName> = Vec::new();
        loop {
            let after = names.last().map(ObjectName::to_string);
            let (entries, has_more) = peer.list(STORED_FOLDER.into(), after, PAGE).await?;
            let is_last = !has_more || entries.is_empty();
            names.extend(entries.into_iter().map(|entry| entry.name));
            if is_last {
                break;
            }
        }
        let mut stored = (0..STORED).map(stored_name).collect::<Result<Vec<_>>>()?;
        stored.sort();
        let what = format!("a listing succeeded with {} of {STORED} names", names.len());
        self.require(names == stored, "listings-are-complete", host, what);
        Ok(())
    }

    async fn run_job(&self, host: HostId, peer: &Peer, serial: u64, table: Option<String>) -> Result<()> {
        // Each job has another number of groups, so that none is answered from the result cache.
        let text = format!("input = '{STORED_FOLDER}chunked/'\ngroups = {serial}\nreduce = {{ tasks = 2 }}");
        let spec = JobSpec { output: table.clone(), ..JobSpec::parse(&text)? };
        let options = JobOptions { request_id: Some(request_id(serial)), ..JobOptions::default() };
        let mut answer = peer.submit(JobWork::Query(Query::new(spec.to_toml()?)), options, Vec::new()).await?;
        let mut frames = Vec::new();
        loop {
            match answer.updates.try_next().await?.ok_or_else(|| Error::bug("an answer ended without a summary"))? {
                Update::Frame(frame) => frames.push(frame),
                Update::Event(..) => {}
                Update::Summary(_) => break,
            }
        }
        let found = match &table {
            Some(table) => self.world.read_table(peer, table).await?,
            None => fingerprint(&decode_answer(&frames)?),
        };
        let inputs: Vec<Bytes> = (0..STORED).filter(|number| has_chunks(*number)).map(stored_content).collect();
        let right = fingerprint(&expected(&spec, inputs.iter().map(|bytes| &bytes[..])));
        self.require(found == right, "jobs-end-right", host, format!("a job gave {found} instead of {right}"));
        Ok(())
    }

    async fn tail(&self, host: HostId, peer: &Peer, number: usize) -> Result<()> {
        let name = source_name(number)?;
        let pushed = self.acknowledged(Probe::Push(number));
        let source = peer.live_value(name.clone()).await?.ok_or_else(|| Error::not_found(name.as_str(), ""))?;
        if !self.checks_retention || self.world.now().as_millis() >= u128::from(RETENTION_MS) {
            return Ok(());
        }
        let what = format!("'{name}' has dropped rows that are younger than its retention of one hour");
        self.require(source.log.start.append == 0, "nothing-expires-early", host, what);
        let batches: Vec<LogRows> = peer.tail(name.clone(), Some(0), false).await?.try_collect().await?;
        let rows: u64 = batches.iter().map(|batch| batch.rows.count).sum();
        self.require(rows >= pushed, "events-once", host, format!("'{name}' has {rows} of {pushed} acknowledged rows"));
        Ok(())
    }

    fn require(&self, holds: bool, invariant: &'static str, host: HostId, otherwise: String) {
        self.world.state().ledger.probes.count_check(invariant);
        if !holds {
            self.world.violate(invariant, &[host], otherwise);
        }
    }
}

pub(super) fn stored_name(number: usize) -> Result<ObjectName> {
    let folder = if has_chunks(number) { "chunked" } else { "inline" };
    ObjectName::new(format!("{STORED_FOLDER}{folder}/{number:02}"))
}

fn stored_content(number: usize) -> Bytes {
    content(FIRST_CONTENT + number as u64, if has_chunks(number) { CHUNKED_BYTES } else { INLINE_BYTES })
}

fn has_chunks(number: usize) -> bool {
    number.is_multiple_of(4)
}

fn source_name(number: usize) -> Result<ObjectName> {
    ObjectName::new(format!("probes/source{number}"))
}

fn request_id(serial: u64) -> RequestId {
    RequestId::from_bytes(u128::from(FIRST_CONTENT + serial).to_be_bytes())
}

//! The port for streams: runs their intake, steps and merges on the engine's threads.

use std::sync::Arc;

use bytes::Bytes;
use futures::future::{BoxFuture, FutureExt};
use futures::stream::{BoxStream, StreamExt};
use shoal_ports::{
    Cleaning, Envelope, Intake, KnownRows, LiveCompute, Merge, Record, Records, Rows, Step, StepIo, StepOutput,
    ViewClocks,
};
use shoal_types::{Block, Format, Live, LiveDefinition, ObjectName, Result, Run, Segment};

use super::Engine;
use crate::planner::live;
use crate::views;

#[warn(clippy::missing_trait_methods)]
impl LiveCompute for Engine {
    fn intake(
        &self,
        name: &ObjectName,
        source: &LiveDefinition,
        records: Records,
    ) -> BoxFuture<'static, Result<Intake>> {
        let (name, source) = (name.clone(), source.clone());
        self.spawn(async move { live::intake(name.as_str(), &source, &records) })
    }

    fn intake_whole(
        &self,
        name: &ObjectName,
        source: Arc<Live>,
        format: Format,
        records: Vec<(Record, Envelope)>,
    ) -> BoxFuture<'static, Result<Intake>> {
        let name = name.clone();
        self.spawn(async move { live::intake_whole(name.as_str(), &source, format, &records) })
    }

    fn intake_changes(
        &self,
        name: &ObjectName,
        source: Arc<Live>,
        format: Format,
        records: Vec<(Record, Envelope)>,
        io: Arc<dyn StepIo>,
    ) -> BoxFuture<'static, Result<Intake>> {
        let (worker, name) = (Arc::clone(&self.worker), name.clone());
        self.spawn(
            async move { views::intake_changes(&worker, name.as_str(), &source, (format, &records), &*io).await },
        )
    }

    fn with_columns(&self, of: &LiveDefinition, rows: Rows) -> BoxFuture<'static, Result<Rows>> {
        let of = of.clone();
        self.spawn(async move { live::with_columns(&of, rows) })
    }

    fn clocks(&self, view: &LiveDefinition) -> Result<ViewClocks> {
        live::view_clocks(view)
    }

    fn intake_file(
        &self,
        name: &ObjectName,
        source: Arc<Live>,
        path: &str,
        records: Records,
    ) -> BoxFuture<'static, Result<Intake>> {
        let (name, path) = (name.clone(), path.to_owned());
        self.spawn(async move { live::intake_file(name.as_str(), &source, &path, &records) })
    }

    fn decompress(&self, name: &ObjectName, source: &LiveDefinition, file: Bytes) -> BoxFuture<'static, Result<Bytes>> {
        let (name, source) = (name.clone(), source.clone());
        self.spawn(async move { live::decompress(name.as_str(), &source, &file) })
    }

    fn stamp(&self, segment: &Segment, content: Bytes, after: u64) -> BoxFuture<'static, Result<Rows>> {
        let segment = segment.clone();
        self.spawn(async move { live::stamp(&segment, &content, after) })
    }

    fn concat(&self, streams: Vec<Rows>) -> BoxFuture<'static, Result<Rows>> {
        self.spawn(async move { live::concat(&streams) })
    }

    fn step(&self, step: Step, io: Arc<dyn StepIo>) -> BoxFuture<'static, Result<Option<StepOutput>>> {
        let worker = Arc::clone(&self.worker);
        self.spawn(async move { Box::pin(views::step(&worker, &step, io.as_ref())).await })
    }

    fn last_changes(&self, key: Vec<usize>, changes: Rows) -> BoxFuture<'static, Result<Rows>> {
        self.spawn(async move { views::last_changes(&key, changes) })
    }

    fn share_a_key(&self, key: Vec<usize>, changes: [Rows; 2]) -> BoxFuture<'static, Result<bool>> {
        self.spawn(async move { views::share_a_key(&key, &changes) })
    }

    fn deletions(
        &self,
        name: &ObjectName,
        source: Arc<Live>,
        up_to: u64,
        known: Option<KnownRows>,
        io: Arc<dyn StepIo>,
    ) -> BoxStream<'static, Result<Rows>> {
        let (worker, name, (to, appends)) =
            (Arc::clone(&self.worker), name.clone(), futures::channel::mpsc::channel(0));
        let sent = self.spawn(async move {
            let known = known.as_ref().map(KnownRows::get).transpose()?;
            views::send_deletions(&worker, name.as_str(), &source, (up_to, known), &*io, to).await
        });
        appends.map(Ok).chain(sent.into_stream().filter_map(|sent| async { sent.err().map(Err) })).boxed()
    }

    fn known_rows(
        &self,
        name: &ObjectName,
        source: Arc<Live>,
        io: Arc<dyn StepIo>,
    ) -> BoxFuture<'static, Result<Option<KnownRows>>> {
        let (worker, name) = (Arc::clone(&self.worker), name.clone());
        self.spawn(async move {
            Ok(views::KnownRows::read(&worker, name.as_str(), &source, &*io).await?.map(KnownRows::new))
        })
    }

    fn differences(&self, known: &KnownRows, changes: Rows) -> BoxFuture<'static, Result<Rows>> {
        let known = known.clone();
        self.spawn(async move { known.get::<views::KnownRows>()?.differences(changes) })
    }

    fn clean(&self, cleaning: Cleaning, io: Arc<dyn StepIo>) -> BoxFuture<'static, Result<Vec<Option<Block>>>> {
        let worker = Arc::clone(&self.worker);
        self.spawn(async move { Box::pin(views::clean(&worker, &cleaning, io.as_ref())).await })
    }

    fn merge(&self, merge: Merge, io: Arc<dyn StepIo>) -> BoxFuture<'static, Result<Run>> {
        let worker = Arc::clone(&self.worker);
        self.spawn(async move { Box::pin(views::merge(&worker, &merge, io.as_ref())).await })
    }
}

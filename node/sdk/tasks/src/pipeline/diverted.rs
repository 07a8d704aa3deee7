//! Writes the bad records of a task to a folder, instead of failing the job.
//!
//! A task stores one file for each folder when it has succeeded. The name has the hash of the content, so a repeated
//! attempt, or another job over the same input, adds nothing.

use std::collections::BTreeMap;
use std::fmt::Display;

use serde::Serialize;
use shoal_types::Result;
use xxhash_rust::xxh3::Xxh3Default;

use super::context::{OpenFile, TaskContext};
use crate::encoding::encode_json;
use crate::run::RunWriter;
use crate::{Dataset, Rows, Sources};

/// A line of the folder.
#[derive(Serialize)]
pub(crate) struct BadRecord<'a> {
    pub(crate) file: Option<&'a str>,
    /// Lines are counted from the byte `after_byte` of the file.
    pub(crate) line: Option<usize>,
    pub(crate) after_byte: Option<u64>,
    pub(crate) error: &'a str,
    pub(crate) record: Option<&'a str>,
}

/// The bad records of one task, by their folder.
pub(crate) type Diverted = BTreeMap<String, DivertedFile>;

pub(crate) struct DivertedFile {
    lines: RunWriter,
    hash: Box<Xxh3Default>,
    records: u64,
}

impl Sources {
    /// Returns sources that write bad records to `folder` as JSON lines, and go on.
    ///
    /// That covers records of CSV and JSON that are malformed, do not fit their type or have invalid bytes, and the end
    /// of a truncated compressed file. Each line has `file`, `line`, `after_byte`, `error` and `record`. The counter
    /// `diverted to FOLDER` has their number.
    #[must_use]
    pub fn divert_errors(&self, folder: &str) -> Self {
        Self { diverts_to: Some(plain_folder(folder)), ..self.clone() }
    }
}

impl<T: 'static, E: Display + 'static> Dataset<Result<T, E>> {
    /// Keeps the values, and writes the errors to `folder` as [`Sources::divert_errors`] does.
    pub fn divert_errors(self, folder: &str) -> Dataset<T> {
        let folder = plain_folder(folder);
        self.diverting_to(Some(&folder)).then("divert_errors", folder, |rows, folder, task| {
            let (context, is_in_step) = (task.clone(), !task.state.reads_ahead.get());
            let divert = move |error: E| {
                let (file, error) = (OpenFile::get().filter(|_| is_in_step), &format!("{error:#}"));
                let (line, after_byte) = file.as_ref().and_then(|file| (file.line)()).unzip();
                let file = file.as_ref().map(|file| file.name.as_str());
                context.divert(&folder, &BadRecord { file, line, after_byte, error, record: None })
            };
            Rows::checked(
                task,
                rows.filter_map(move |row| row.map_or_else(|it| divert(it).err().map(Err), |it| Some(Ok(it)))),
            )
        })
    }
}

impl TaskContext {
    pub(crate) fn divert(&self, folder: &str, record: &BadRecord) -> Result<()> {
        let mut line = Vec::new();
        encode_json(record, &mut line)?;
        line.push(b'\n');
        let empty = || DivertedFile { lines: RunWriter::new(&self.scratch), hash: Box::default(), records: 0 };
        let mut diverted = self.state.diverted.borrow_mut();
        let file = diverted.entry(folder.to_owned()).or_insert_with(empty);
        file.hash.update(&line);
        file.records += 1;
        file.lines.write(&line)
    }

    /// Gives the task's files their names, and returns the number of records in each folder.
    ///
    /// `origin` numbers what the task reads. Clones of a dataset have the same, and so write their records once.
    pub(crate) fn publish_diverted(&self, origin: usize) -> Result<BTreeMap<String, u64>> {
        let mut counts = BTreeMap::new();
        for (folder, DivertedFile { lines, hash, records }) in self.state.diverted.take() {
            let name = format!("part-{origin}-{:05}-{:016x}.jsonl", self.id.partition, hash.digest());
            let (io, job, body) =
                (self.io.clone(), self.id.job, lines.finish()?.into_frames(self.peer.config.spawner.clone()));
            counts.insert(folder.clone(), records);
            self.wait(async move {
                let manifest = io.store(job, folder.clone(), name.clone(), body).await?;
                io.publish_one(job, folder, name, manifest).await
            })?;
        }
        Ok(counts)
    }
}

fn plain_folder(folder: &str) -> String {
    folder.trim_start_matches("shoal://").trim_end_matches('/').to_owned()
}

//! Writes the rows of a pipeline to a folder, all of them or none.
//!
//! Each task stores its part without a name, or passes it on if it is small. One last task joins neighbouring small
//! parts, and publishes all names at once.

mod csv;
mod encoder;
mod submission;

use std::collections::BTreeSet;
use std::rc::Rc;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_ports::TableFile;
use shoal_types::{Error, Manifest, ProgramOutput, Result};

use self::encoder::{RowEncoder, RowFormat};
use super::context::TaskContext;
use crate::encoding::{decode, encode};
use crate::output::Output;
use crate::run::{Run, RunReader, RunWriter};
use crate::{Rows, Value};

/// A smaller part is joined with its neighbours.
const PART_BYTES_MIN: usize = 1 << 20;

/// A file of joined parts ends when it has reached this size.
const JOINED_BYTES_TARGET: usize = 16 << 20;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct FileSink {
    output: ProgramOutput,
    /// `None` if each row is the name and the content of a file.
    format: Option<RowFormat>,
}

type NamedObject = (String, Manifest);

/// What a task tells the last one.
#[derive(Serialize, Deserialize)]
enum Receipt {
    Stored(String, Manifest),
    Small(SmallPart),
    /// The number of rows that it has staged for a table.
    Rows(u64),
}

#[derive(Serialize, Deserialize)]
struct SmallPart {
    name: String,
    header: Bytes,
    rows: Bytes,
}

impl FileSink {
    pub(crate) fn json(output: ProgramOutput) -> Self {
        Self { output, format: Some(RowFormat::Json) }
    }

    /// Stages typed blocks. Its job's answer is the number of rows.
    pub(crate) fn columns(folder: String) -> Self {
        let output = ProgramOutput { folder, overwrites: true, ending: shoal_columns::FORMAT.into() };
        Self { output, format: Some(RowFormat::Columns) }
    }

    pub(crate) fn write<T: Value>(&self, rows: Rows<T>, task: &Rc<TaskContext>, receipts: &mut Output) -> Result<()> {
        let mut text = Vec::new();
        let Some(format) = self.format else {
            for row in rows {
                text.clear();
                encode(&row, &mut text)?;
                self.write_named(&text, task, receipts)?;
            }
            return task.check();
        };
        let mut encoder = RowEncoder::new::<T>(format)?;
        let mut large: Option<RunWriter> = None;
        let mut count = 0;
        for row in rows {
            encoder.encode(&row, &mut text)?;
            count += 1;
            if text.len() >= PART_BYTES_MIN {
                large.get_or_insert_with(|| RunWriter::new(&task.scratch)).write(&text)?;
                text.clear();
            }
        }
        task.check()?;
        if let RowEncoder::Columns(writer) = &mut encoder {
            writer.flush(&mut text)?;
            receipts.push(&Receipt::Rows(count))?;
        }
        let name = format!("part-{:05}.{}", task.output_index, self.output.ending);
        let part = SmallPart { name, header: encoder.header()?, rows: text.into() };
        receipts.push(&self.finish_part(part, large, task)?)
    }

    pub(crate) fn commit(&self, receipts: Vec<Run>, task: &Rc<TaskContext>, answer: &mut Output) -> Result<()> {
        let (objects, staged_rows) = self.join_parts(receipts, task)?;
        staged_rows.iter().try_for_each(|rows| answer.push(rows))?;
        let mut names = BTreeSet::new();
        for (name, _) in objects.iter().filter(|_| staged_rows.is_none()) {
            if !names.insert(name) {
                return Err(Error::invalid(format!("two rows name the file '{name}'"), "give each file its own name"));
            }
            answer.push(&format!("{}/{name}", self.output.folder.trim_end_matches('/')))?;
        }
        let io = task.io.clone();
        let job = task.id.job;
        let output = self.output.clone();
        task.wait(async move { io.publish(job, output, objects).await })
    }

    /// `row` is a serialized name with its content.
    fn write_named(&self, row: &[u8], task: &TaskContext, receipts: &mut Output) -> Result<()> {
        task.check()?;
        let (name, content): (String, Bytes) = decode(row)?;
        if name.split('/').any(|part| part.is_empty() || TableFile::is_hidden(part)) {
            let hint = "use a relative path such as 2026/a.png, in which no part begins with '.' or '_'";
            return Err(Error::invalid(format!("'{name}' cannot be the name of an output file"), hint));
        }
        let manifest = self.store(&name, content, Run::default(), task)?;
        receipts.push(&Receipt::Stored(name, manifest))
    }

    /// `large` holds the rows before those of `part`.
    fn finish_part(&self, part: SmallPart, large: Option<RunWriter>, task: &TaskContext) -> Result<Receipt> {
        let Some(mut large) = large else { return Ok(Receipt::Small(part)) };
        large.write(&part.rows)?;
        let manifest = self.store(&part.name, part.header, large.finish()?, task)?;
        Ok(Receipt::Stored(part.name, manifest))
    }

    /// Stores the small parts, and returns all objects in the order of their rows, and the number of staged rows.
    fn join_parts(&self, receipts: Vec<Run>, task: &TaskContext) -> Result<(Vec<NamedObject>, Option<u64>)> {
        let (mut objects, mut staged_rows) = (Vec::new(), None);
        let mut waiting: Vec<SmallPart> = Vec::new();
        let mut waiting_bytes = 0;
        let mut first_empty = None;
        let mut reader = RunReader::new(receipts.into_iter().collect());
        while let Some(receipt) = reader.next(decode::<Receipt>)? {
            let ends_file = match &receipt {
                Receipt::Stored(..) => true,
                Receipt::Rows(_) => false,
                Receipt::Small(part) => {
                    !part.rows.is_empty() && waiting.last().is_some_and(|it| it.header != part.header)
                }
            };
            if ends_file || waiting_bytes >= JOINED_BYTES_TARGET {
                objects.extend(self.store_joined(std::mem::take(&mut waiting), task)?);
                waiting_bytes = 0;
            }
            match receipt {
                Receipt::Rows(rows) => *staged_rows.get_or_insert(0) += rows,
                Receipt::Stored(name, manifest) => objects.push((name, manifest)),
                Receipt::Small(part) if part.rows.is_empty() => first_empty = first_empty.or(Some(part)),
                Receipt::Small(part) => {
                    waiting_bytes += part.rows.len();
                    waiting.push(part);
                }
            }
        }
        if objects.is_empty() && waiting.is_empty() {
            // A result without rows has one file, so that its folder can be read.
            waiting.extend(first_empty);
        }
        objects.extend(self.store_joined(waiting, task)?);
        Ok((objects, staged_rows))
    }

    fn store_joined(&self, parts: Vec<SmallPart>, task: &TaskContext) -> Result<Option<NamedObject>> {
        let Some(first) = parts.first() else { return Ok(None) };
        let mut rows = Run::default();
        parts.iter().rev().for_each(|part| rows.prepend(part.rows.clone()));
        Ok(Some((first.name.clone(), self.store(&first.name, first.header.clone(), rows, task)?)))
    }

    fn store(&self, name: &str, start: Bytes, mut rest: Run, task: &TaskContext) -> Result<Manifest> {
        rest.prepend(start);
        let io = task.io.clone();
        let job = task.id.job;
        let folder = self.output.folder.clone();
        let name = name.to_owned();
        let spawner = task.peer.config.spawner.clone();
        let manifest = task.wait(async move { io.store(job, folder, name, rest.into_frames(spawner)).await })?;
        // All attempts must give the same receipt. Publication sets the time.
        Ok(Manifest { modified_ms: 0, ..manifest })
    }
}

//! Reads the rows of one partition of a query while an engine scans it.

use std::rc::Rc;

use bytes::{Buf, Bytes};
use futures::TryStreamExt;
use serde::de::DeserializeOwned;
use shoal_columns::{BlockRows, Column};
use shoal_ports::FrameStream;
use shoal_types::{Error, Result};

use crate::Rows;
use crate::pipeline::context::TaskContext;
use crate::pipeline::rows::until_error;

struct Blocks {
    task: Rc<TaskContext>,
    /// It is `None` after the last frame.
    frames: Option<FrameStream>,
    undecoded: Bytes,
}

pub(super) fn read<T: DeserializeOwned + 'static>(task: &Rc<TaskContext>, fragment: Bytes) -> Result<Rows<T>> {
    let (io, id) = (task.io.clone(), task.id);
    let frames = task.wait(async move { io.scan_blocks(id, fragment).await })?;
    let mut blocks = Blocks { task: task.clone(), frames: Some(frames), undecoded: Bytes::new() };
    let context = task.clone();
    let rows_of = move |block: Result<Column>| Ok(until_error(&context, BlockRows::new(block?, 0..usize::MAX)));
    Ok(Rows::flattened(task, std::iter::from_fn(move || blocks.next_block().transpose()).map(rows_of)))
}

impl Blocks {
    fn next_block(&mut self) -> Result<Option<Column>> {
        loop {
            if let Some((block, length)) = Column::decode(&self.undecoded)? {
                self.undecoded.advance(length);
                return Ok(Some(block));
            }
            match (self.next_frame()?, self.undecoded.is_empty()) {
                (Some(frame), true) => self.undecoded = frame,
                (Some(frame), false) => self.undecoded = [&self.undecoded[..], &frame].concat().into(),
                (None, true) => return Ok(None),
                (None, false) => return Err(Error::BadFrame { what: "a scan has ended within a block".into() }),
            }
        }
    }

    fn next_frame(&mut self) -> Result<Option<Bytes>> {
        let Some(mut frames) = self.frames.take() else { return Ok(None) };
        let (frame, frames) = self.task.wait(async move { Ok((frames.try_next().await?, frames)) })?;
        self.frames = frame.is_some().then_some(frames);
        Ok(frame)
    }
}

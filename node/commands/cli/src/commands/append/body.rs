//! The body of an append: the sources in order, each spliced onto the data before it.

use std::collections::VecDeque;

use bytes::{Bytes, BytesMut};
use futures::stream::{self, BoxStream, StreamExt, TryStreamExt};
use indicatif::ProgressBar;
use shoal_types::Result;

use super::JsonCheck;
use super::row_check::RowCheck;
use super::splice::ExistingRows;
use crate::compression::HEAD_BYTES;
use crate::transfer::{Source, Upload};

/// Streams the bytes of all sources. They pass unchanged if `rows` is `None`.
pub(super) fn body(
    readings: Vec<Upload>,
    rows: Option<ExistingRows>,
    json_check: JsonCheck,
    progress: ProgressBar,
) -> BoxStream<'static, Result<Bytes>> {
    let body = Body { readings: readings.into(), rows, json_check, progress, current: None, check: None };
    stream::try_unfold(body, async |mut body| Ok(body.next().await?.map(|piece| (piece, body)))).boxed()
}

struct Body {
    readings: VecDeque<Upload>,
    rows: Option<ExistingRows>,
    json_check: JsonCheck,
    progress: ProgressBar,
    current: Option<BoxStream<'static, Result<Bytes>>>,
    check: Option<RowCheck>,
}

impl Body {
    async fn next(&mut self) -> Result<Option<Bytes>> {
        loop {
            if let Some(current) = &mut self.current {
                if let Some(piece) = current.try_next().await? {
                    if let Some(rows) = &mut self.rows {
                        rows.push(&piece);
                    }
                    self.check.iter_mut().try_for_each(|check| check.push(&piece))?;
                    return Ok(Some(piece));
                }
                self.check.take().map(RowCheck::finish).transpose()?;
                self.current = None;
            }
            let Some(reading) = self.readings.pop_front() else { return Ok(None) };
            let source = reading.source().clone();
            let mut pieces = reading.open(self.progress.clone()).await?;
            if let Some(rows) = &self.rows {
                let head = head(&mut pieces).await?;
                let joint = rows.join(&source.to_string(), &head, source == Source::Stdin)?;
                let is_stream = source == Source::Stdin;
                self.check = rows.row_check(source.to_string(), &head, is_stream, &joint, self.json_check);
                let line_break = joint.breaks_line.then(|| Ok(Bytes::from_static(b"\n")));
                let head = Some(head.slice(joint.skipped..)).filter(|head| !head.is_empty());
                // Add no line break if the source had only a header.
                let before = line_break.filter(|_| head.is_some()).into_iter().chain(head.map(Ok));
                pieces = stream::iter(before.collect::<Vec<_>>()).chain(pieces).boxed();
            }
            self.current = Some(pieces);
        }
    }
}

/// Reads at least [`HEAD_BYTES`] of a source, or all of a shorter one.
async fn head(pieces: &mut BoxStream<'static, Result<Bytes>>) -> Result<Bytes> {
    let mut head = BytesMut::new();
    while head.len() < HEAD_BYTES {
        let Some(piece) = pieces.try_next().await? else { break };
        head.extend_from_slice(&piece);
    }
    Ok(head.freeze())
}

#[cfg(test)]
mod tests {
    use shoal_types::Format;

    use super::*;

    #[tokio::test]
    async fn of_several_files_only_the_first_one_keeps_its_header() {
        let dir = tempfile::tempdir().unwrap();
        let reading = |name: &str, content: &str| {
            let path = dir.path().join(name);
            std::fs::write(&path, content).unwrap();
            Upload::new(Source::File(path))
        };
        let readings = vec![
            reading("a", "id,x\n1,a"),
            reading("b", "id,x\n2,b\n"),
            reading("c", "id,x\n"),
            reading("d", "id,x\n3,c"),
        ];
        let rows = ExistingRows::of("b/x.csv", Format::Csv, Vec::new(), Vec::new());
        let sent = async |rows| -> Vec<u8> {
            let pieces: Vec<Bytes> = body(readings.clone(), rows, |text, _| Ok(text.len()), ProgressBar::hidden())
                .try_collect()
                .await
                .unwrap();
            pieces.concat()
        };
        assert_eq!(sent(Some(rows)).await, b"id,x\n1,a\n2,b\n3,c");
        assert_eq!(sent(None).await, b"id,x\n1,aid,x\n2,b\nid,x\nid,x\n3,c");
    }
}

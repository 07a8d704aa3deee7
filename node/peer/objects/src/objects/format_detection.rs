//! Detects the format of new bytes, if the caller gives none.

use std::sync::Arc;

use bytes::Bytes;
use futures::stream::{self, BoxStream};
use futures::{StreamExt, TryStreamExt};
use shoal_ports::{Cut, Cutter, CutterMemory};
use shoal_types::{Error, Format, ObjectName, Result};

use crate::objects::Objects;

type Body = BoxStream<'static, Result<Bytes>>;

/// The given format, or the one that name and first bytes suggest; and the unchanged
/// body. Waits for [`Format::HEAD_BYTES`] only if they matter.
pub(super) async fn detect_format(name: &ObjectName, declared: Option<Format>, body: Body) -> Result<(Format, Body)> {
    let by_name = Format::of_name(name.as_str());
    if let Some(known) = declared.or((!by_name.has_magic()).then_some(by_name)) {
        return Ok((known, body));
    }
    // A short body ends here, and is read to its end again by the next reader.
    let mut body = body.fuse();
    let (mut head, mut pieces) = (Vec::with_capacity(Format::HEAD_BYTES), Vec::new());
    while head.len() < Format::HEAD_BYTES
        && let Some(piece) = body.try_next().await?
    {
        // Empty pieces are dropped, so that the number of pieces is bounded.
        if !piece.is_empty() {
            let wanted = piece.len().min(Format::HEAD_BYTES - head.len());
            head.extend_from_slice(&piece[..wanted]);
            pieces.push(Ok(piece));
        }
    }
    Ok((Format::of(name.as_str(), &head), stream::iter(pieces).chain(body).boxed()))
}

/// Cuts bytes by their format. A format that was only guessed is given up if the bytes
/// turn out not to have it.
pub(super) struct Chunker {
    cutter: Box<dyn Cutter>,
    format: Format,
    is_guess: bool,
}

impl Chunker {
    pub(super) fn new(objects: &Arc<Objects>, name: &ObjectName, declared: Option<Format>, format: Format) -> Self {
        let cutter = objects.ports.compute.cutter(name.as_str(), format);
        Self { cutter, format, is_guess: declared.unwrap_or(Format::of_name(name.as_str())) != format }
    }

    /// Gives up any format that the bytes do not have, also one that the name says.
    pub(super) fn lenient(self) -> Self {
        Self { is_guess: true, ..self }
    }

    pub(super) fn push(&mut self, piece: Bytes) -> Result<Vec<Cut>> {
        self.cutter.push(piece)
    }

    pub(super) fn memory(&self) -> CutterMemory {
        self.cutter.memory()
    }

    pub(super) fn spill(&mut self, next: &[Bytes]) -> Result<()> {
        self.cutter.spill(next)
    }

    pub(super) fn finish(&mut self) -> Result<Vec<Cut>> {
        match self.cutter.finish() {
            Err(Error::BadData { .. }) if self.is_guess && self.cutter.turn_plain() => {
                (self.format, self.is_guess) = (Format::Bytes, false);
                self.cutter.finish()
            }
            cuts => cuts,
        }
    }

    /// The format, once all bytes are cut.
    pub(super) fn format(&self) -> Format {
        self.format
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A body in pieces, which must not be asked for more once it has ended.
    fn body(pieces: &'static [&'static [u8]]) -> Body {
        stream::unfold(0, move |n| async move { Some((Ok(Bytes::from_static(pieces.get(n)?)), n + 1)) }).boxed()
    }

    async fn check(name: &str, declared: Option<Format>, pieces: &'static [&'static [u8]], expected: Format) {
        let (format, whole) = detect_format(&name.parse().unwrap(), declared, body(pieces)).await.unwrap();
        let whole: Vec<Bytes> = whole.try_collect().await.unwrap();
        assert_eq!((format, whole.concat()), (expected, pieces.concat()), "{name} {pieces:?}");
    }

    #[tokio::test]
    async fn the_body_is_whole_again_in_whatever_pieces_it_came() {
        check("b/x", None, &[], Format::Bytes).await;
        check("b/x.gz", None, &[], Format::Gzip).await;
        check("b/x", None, &[b"short"], Format::Bytes).await;
        check("b/x", None, &[b"", b"P", b"", b"AR", b"1\x15 and more", b"and more"], Format::Parquet).await;
        check("b/x.parquet", None, &[b"P", b"AR", b"2 and more", b"and more"], Format::Bytes).await;
        check("b/x.csv", None, &[b"PAR1"], Format::Csv).await;
        check("b/x", Some(Format::Bytes), &[b"PAR1 and so on"], Format::Bytes).await;
    }
}

use futures::StreamExt;
use futures::stream;
use shoal_cluster::common::fault_injection::InjectedBug;
use shoal_types::{Error, InputPin, Result};
use tokio::sync::mpsc::Sender;

use crate::jobs::Jobs;
use crate::jobs::answer::Update;

/// Outputs that are opened ahead of the one that is being read.
const OPENED_AHEAD: usize = 4;

/// How much of an answer its reader has: the number of frames, and their hash. If the
/// holder dies in the middle, the stage runs again and gives the same bits. The hash is
/// compared, and the reader gets the rest.
#[derive(Default)]
pub(crate) struct Sent {
    frames: u64,
    hash: Box<blake3::Hasher>,
}

/// Lets one stream at a time send an answer to its reader.
///
/// A slow reader keeps a stream open while lost outputs are made again. The job then
/// has its answer a second time, and the new outputs wait until that stream fails.
pub(super) enum Delivery {
    Idle(Sent),
    Streaming { newer_outputs: Option<Vec<InputPin>> },
}

impl Default for Delivery {
    fn default() -> Self {
        Self::Idle(Sent::default())
    }
}

impl Delivery {
    /// Returns the outputs to stream and the part that the reader has, or `None` while a stream runs.
    pub(super) fn start_stream(&mut self, outputs: Vec<InputPin>) -> Option<(Vec<InputPin>, Sent)> {
        match self {
            Self::Idle(sent) => {
                let sent = std::mem::take(sent);
                *self = Self::Streaming { newer_outputs: None };
                Some((outputs, sent))
            }
            Self::Streaming { newer_outputs } => {
                *newer_outputs = Some(outputs);
                None
            }
        }
    }

    /// Returns the outputs that were made while the stream ran.
    pub(super) fn stream_ended(&mut self, sent: Sent) -> Option<Vec<InputPin>> {
        match std::mem::replace(self, Self::Idle(sent)) {
            Self::Streaming { newer_outputs } => newer_outputs,
            Self::Idle(_) => None,
        }
    }
}

impl Jobs {
    /// Sends the outputs of the last stage to the reader, one after the other.
    pub(super) async fn stream_answer(
        &self,
        pins: Vec<InputPin>,
        frames: Sender<Result<Update>>,
        mut sent: Sent,
        runs_programs: bool,
    ) -> (Result<()>, Sent) {
        let mut again = Sent::default();
        if self.has_injected(InjectedBug::AnswerMixesAttempts) {
            sent = Sent::default();
        }
        let result = async {
            let mut outputs = stream::iter(pins).map(|pin| self.fetch_output(pin, 0)).buffered(OPENED_AHEAD);
            let mut is_first = true;
            while let Some(output) = outputs.next().await {
                let (mut output, mut is_schema) = (output?, true);
                while let Some(frame) = output.next().await {
                    let frame = frame?;
                    if std::mem::take(&mut is_schema) && !std::mem::take(&mut is_first) {
                        continue;
                    }
                    again.frames += 1;
                    again.hash.update(&frame);
                    if again.frames <= sent.frames {
                        if again.frames == sent.frames && again.hash.finalize() != sent.hash.finalize() {
                            let what =
                                "the answer was lost in the middle, and the same stage gave other bytes when run again";
                            return Err(match runs_programs {
                                true => Error::invalid(
                                    what,
                                    "a program gives another output each time: store it with --output",
                                ),
                                false => Error::bug(what),
                            });
                        }
                        continue;
                    }
                    sent.frames += 1;
                    sent.hash.update(&frame);
                    frames.send(Ok(Update::Frame(frame))).await.map_err(|_| Error::Cancelled)?;
                }
            }
            Ok(())
        };
        let result = result.await;
        (result, sent)
    }
}

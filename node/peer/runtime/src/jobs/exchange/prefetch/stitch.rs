//! Joins what was prefetched of some outputs with the flow that brings their rest.

use std::collections::VecDeque;

use bytes::Bytes;
use futures::{StreamExt, TryStreamExt, stream};
use shoal_ports::FrameStream;

use super::HeldFrame;

/// The prefetched frames of one output.
pub(super) struct OutputStart {
    pub(super) frames: VecDeque<HeldFrame>,
    /// If not, the flow has more of it.
    pub(super) is_whole: bool,
}

/// Returns the frames of all outputs. In the result and in `rests`, an empty frame stands between two.
pub(super) fn stitch(starts: Vec<OutputStart>, rests: FrameStream) -> FrameStream {
    let frames = stream::try_unfold((VecDeque::from(starts), rests), |(mut starts, mut rests)| async move {
        let Some(start) = starts.front_mut() else { return Ok(None) };
        let next = match start.frames.pop_front() {
            Some((frame, _memory)) => Some(frame),
            None if start.is_whole => None,
            None => rests.try_next().await?.filter(|frame| !frame.is_empty()),
        };
        let frame = next.or_else(|| starts.pop_front().filter(|_| !starts.is_empty()).map(|_| Bytes::new()));
        Ok(frame.map(|frame| (frame, (starts, rests))))
    });
    frames.boxed()
}

#[cfg(test)]
mod tests {
    use futures::executor::block_on;
    use shoal_types::Error;

    use super::*;

    /// Each letter is a frame, `|` an empty one and `!` an error. A start that ends with `+` has a rest.
    fn stitched(starts: &[&'static str], rests: &'static str) -> String {
        let start = |letters: &&'static str| {
            let held = |letter: &'static [u8]| (Bytes::from(letter), Box::new(()) as _);
            let frames = letters.trim_end_matches('+').as_bytes().chunks(1).map(held).collect();
            OutputStart { frames, is_whole: !letters.ends_with('+') }
        };
        let rests = rests.as_bytes().chunks(1).map(|letter| match letter {
            b"|" => Ok(Bytes::new()),
            b"!" => Err(Error::Cancelled),
            _ => Ok(Bytes::from(letter)),
        });
        let frames = stitch(starts.iter().map(start).collect(), stream::iter(rests).boxed());
        block_on(frames.map(|frame| frame.map_or('!', |frame| char::from(*frame.first().unwrap_or(&b'|')))).collect())
    }

    #[test]
    fn each_output_has_its_prefetched_frames_and_then_its_rest() {
        assert_eq!(stitched(&["ab", "", "c"], ""), "ab||c");
        assert_eq!(stitched(&["a+", "b", "+", "c+", "d"], "xy|z|"), "axy|b|z|c|d");
        assert_eq!(stitched(&["a", "+", "b+"], "|x"), "a||bx");
        assert_eq!(stitched(&["a+", "b"], "x!"), "ax!");
    }
}

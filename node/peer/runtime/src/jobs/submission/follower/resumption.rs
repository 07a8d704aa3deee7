//! Continues an answer that is read again from its start.

use xxhash_rust::xxh3::Xxh3Default;

/// A number of frames, and their hash. It guards against accidents, and must be faster than the loopback.
#[derive(Clone, Default)]
struct Prefix {
    frames: u64,
    hash: Box<Xxh3Default>,
}

/// Tells new frames from those that the client has. If a holder dies in the middle, the stage
/// runs again and gives the same bits: the hash is compared, and the client gets the rest.
#[derive(Default)]
pub(super) struct Resumption {
    sent: Prefix,
    /// What was read again so far; `None` once that has reached `sent`.
    again: Option<Prefix>,
    /// What comes before the present part of a streamed answer.
    earlier_parts: Prefix,
}

impl Resumption {
    /// The next frame is the answer's first.
    pub(super) fn rewind(&mut self) {
        self.earlier_parts = Prefix::default();
        self.rewind_part();
    }

    /// The next frame is the first of the present part.
    pub(super) fn rewind_part(&mut self) {
        self.again = (self.sent.frames > self.earlier_parts.frames).then(|| self.earlier_parts.clone());
    }

    pub(super) fn end_part(&mut self) {
        self.earlier_parts = self.again.as_ref().unwrap_or(&self.sent).clone();
    }

    /// `None` if the answer differs from what the client has.
    pub(super) fn is_new(&mut self, frame: &[u8]) -> Option<bool> {
        let prefix = self.again.as_mut().unwrap_or(&mut self.sent);
        prefix.frames += 1;
        prefix.hash.update(frame);
        let Some(again) = &self.again else { return Some(true) };
        if again.frames == self.sent.frames {
            let is_same = again.hash.digest128() == self.sent.hash.digest128();
            self.again = None;
            return is_same.then_some(false);
        }
        Some(false)
    }

    /// Whether all that the client has was read again.
    pub(super) fn is_caught_up(&self) -> bool {
        self.again.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn frames_that_the_client_has_are_skipped_if_they_are_the_same() {
        let mut resumption = Resumption::default();
        let mut read = |frames: &[&str]| {
            resumption.rewind();
            let news: Vec<_> = frames.iter().map(|frame| resumption.is_new(frame.as_bytes())).collect();
            (news, resumption.is_caught_up())
        };
        assert_eq!(read(&["a", "b"]), (vec![Some(true); 2], true));
        assert_eq!(read(&["a"]), (vec![Some(false)], false));
        assert_eq!(read(&["a", "b", "c"]), (vec![Some(false), Some(false), Some(true)], true));
        assert_eq!(read(&["a", "x", "c"]).0, [Some(false), Some(false), None]);
    }

    #[test]
    fn a_part_that_broke_off_may_come_again_in_shorter_ones() {
        let mut resumption = Resumption::default();
        let mut read = |frames: &[&str], is_whole| {
            resumption.rewind_part();
            let news: Vec<_> = frames.iter().map(|frame| resumption.is_new(frame.as_bytes()).unwrap()).collect();
            if is_whole {
                resumption.end_part();
            }
            news
        };
        assert_eq!([read(&["a"], true), read(&["b", "c"], false)].concat(), [true; 3]);
        assert_eq!([read(&["b"], true), read(&["c", "d"], true)].concat(), [false, false, true]);
    }
}

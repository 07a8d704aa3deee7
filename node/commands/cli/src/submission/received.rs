//! Skips the start of an answer that is sent again, after checking that it is the same.

use blake3::Hasher;
use bytes::Bytes;

use crate::failure::Failure;

/// The bytes of an answer that were passed on.
#[derive(Default)]
pub(super) struct ReceivedBytes {
    passed: Hasher,
    /// The bytes that have come again, until they are as many.
    repeated: Option<Hasher>,
}

impl ReceivedBytes {
    pub(super) fn is_empty(&self) -> bool {
        self.passed.count() == 0
    }

    /// The next frame begins the answer again.
    pub(super) fn expect_repeat(&mut self) {
        self.repeated = (!self.is_empty()).then(Hasher::new);
    }

    /// Returns the part of a frame that is new.
    pub(super) fn skip_repeated(&mut self, mut frame: Bytes) -> Result<Option<Bytes>, Failure> {
        if let Some(repeated) = &mut self.repeated {
            let missing = usize::try_from(self.passed.count() - repeated.count()).unwrap_or(usize::MAX);
            repeated.update(&frame.split_to(missing.min(frame.len())));
            if repeated.count() == self.passed.count() {
                if repeated.finalize() != self.passed.finalize() {
                    return Err(changed());
                }
                self.repeated = None;
            }
        }
        self.passed.update(&frame);
        Ok((!frame.is_empty()).then_some(frame))
    }

    /// Fails if the answer has ended before the bytes that were passed on.
    pub(super) fn finish(&self) -> Result<(), Failure> {
        if self.repeated.is_some() { Err(changed()) } else { Ok(()) }
    }
}

fn changed() -> Failure {
    Failure::mesh(
        "a peer was lost in the middle of the answer, and the answer of the next one begins differently",
        "its tables have changed, or it is random; run it again, with --detach or an output file",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    /// What is passed on of answers that each begin anew.
    fn passed(answers: &[&[&'static str]]) -> Result<String, Failure> {
        let (mut received, mut whole) = (ReceivedBytes::default(), Vec::new());
        for answer in answers {
            received.expect_repeat();
            for frame in *answer {
                whole.extend(received.skip_repeated(Bytes::from_static(frame.as_bytes()))?.unwrap_or_default());
            }
        }
        received.finish().map(|()| String::from_utf8(whole).unwrap())
    }

    #[test]
    fn each_byte_is_passed_on_once_however_the_frames_are_cut() {
        assert_eq!(passed(&[&[], &["ab", "c"], &["a"], &["a", "bcd"], &["abcd", "e"]]).unwrap(), "abcde");
        assert_eq!(passed(&[&["ab"], &["ab"]]).unwrap(), "ab");
    }

    #[test]
    fn an_answer_that_differs_or_is_shorter_is_an_error() {
        assert_eq!(passed(&[&["ab"], &["ax", "c"]]), Err(changed()));
        assert_eq!(passed(&[&["ab"], &["a"]]), Err(changed()));
    }
}

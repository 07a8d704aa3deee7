//! Tells an edit of a Python actor's code from an old script that runs again. This type is stored.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::ActorProgram;

/// The number of replaced versions of classes that an actor remembers.
const REPLACED_MAX: usize = 128;

/// The code that an actor has had.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CodeHistory {
    /// When the source files of the present code were last changed, if it has replaced other code.
    edited_ms: u64,
    /// The digests of the classes that were replaced, each with the time of that. The oldest comes first.
    replaced: VecDeque<(String, u64)>,
}

impl CodeHistory {
    /// Whether `offered` is newer than the `present` code, given when its source files were last changed.
    ///
    /// Code that the actor has had is newer only if a file has changed since, as by a revert.
    pub fn admits(&self, present: &ActorProgram, offered: &ActorProgram, edited_ms: u64) -> bool {
        let mut changed = offered.digests().enumerate().filter(|(_, digest)| !present.has_digest(digest)).peekable();
        let Some(&(first, _)) = changed.peek() else { return false };
        // A class that came in an argument has no history, so an old script must not pass for an edit of it.
        let since_ms = if first == 0 { 0 } else { self.edited_ms };
        let replaced_ms = |(_, digest)| self.replaced.iter().find(|(old, _)| old == digest).map(|(_, at_ms)| *at_ms);
        edited_ms >= changed.filter_map(replaced_ms).fold(since_ms, u64::max)
    }

    pub(crate) fn record(&mut self, old: &ActorProgram, new: &ActorProgram, edited_ms: u64, now_ms: u64) {
        self.edited_ms = edited_ms;
        self.replaced.retain(|(digest, _)| !new.has_digest(digest));
        let replaced = old.digests().filter(|digest| !new.has_digest(digest));
        self.replaced.extend(replaced.map(|digest| (digest.to_owned(), now_ms)));
        self.replaced.drain(..self.replaced.len().saturating_sub(REPLACED_MAX));
    }
}

impl ActorProgram {
    /// Returns this code with the options of `other`.
    #[must_use]
    pub fn with_options_of(&self, other: &Self) -> Self {
        // An environment of packages has its own interpreter.
        let has_same_kind = self.needs.packages.is_some() == other.needs.packages.is_some();
        let command = if has_same_kind { &self.command } else { &other.command }.clone();
        Self { file: self.file.clone(), digest: self.digest.clone(), command, ..other.clone() }
    }

    fn digests(&self) -> impl Iterator<Item = &str> {
        self.digest.split(' ')
    }

    fn has_digest(&self, digest: &str) -> bool {
        self.digests().any(|own| own == digest)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn program(digest: &str) -> ActorProgram {
        let (file, command, needs) = (String::new(), String::new(), shoal_types::ProgramNeeds::default());
        ActorProgram { file, command, memory_bytes_max: 0, needs, timeout_ms: 0, digest: digest.into() }
    }

    #[test]
    fn new_code_and_a_revert_are_taken_and_an_old_script_is_not() {
        let (mut history, present) = (CodeHistory::default(), program("cart2 line2"));
        history.record(&program("cart1"), &present, 10, 20);
        let cases = [
            ("cart2 line2", 30, false),
            ("cart2", 30, false),
            ("cart3 line2", 5, true),
            ("cart1 line1", 5, false),
            ("cart1 line1", 15, false),
            ("cart1 line1", 25, true),
            ("cart2 line1", 5, false),
            ("cart2 line3", 15, true),
        ];
        for (digests, edited_ms, expected) in cases {
            assert_eq!(history.admits(&present, &program(digests), edited_ms), expected, "{digests} at {edited_ms}");
        }
    }
}

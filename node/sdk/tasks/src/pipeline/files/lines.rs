//! Reads the lines of a split.

use shoal_types::Result;

use super::input_file::ReadChunk;
use super::splits::Split;
use super::text::{InvalidBytes, Text};
use super::{FileRows, TextOptions};

pub(super) struct Lines(Text);

impl Lines {
    pub(super) fn open(split: &Split, read: &ReadChunk, options: &TextOptions) -> Result<Self> {
        Text::open(split, read, options, InvalidBytes::Replace).map(Self)
    }
}

impl FileRows for Lines {
    fn last_line(&self) -> Option<(usize, u64)> {
        Some(self.0.last_line())
    }
}

impl Iterator for Lines {
    type Item = Result<String>;

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            let rest = self.0.rest();
            let (line, bytes) = match memchr::memchr(b'\n', rest.as_bytes()) {
                Some(end) => (rest[..end].strip_suffix('\r').unwrap_or(&rest[..end]), end + 1),
                None if !self.0.is_complete() => match self.0.fill() {
                    Ok(()) => continue,
                    Err(error) => return Some(Err(error)),
                },
                None if rest.is_empty() => return None,
                None => (rest, rest.len()),
            };
            let line = self.0.reject_flawed(|| 0..bytes).map(|is_flawed| (!is_flawed).then(|| line.to_owned()));
            self.0.consume(bytes);
            if let Some(line) = line.transpose() {
                return Some(line);
            }
        }
    }
}

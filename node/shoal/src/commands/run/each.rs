//! Reads the lines of `--each`.

use std::io::Read;
use std::path::Path;

use shoal_cli::failure::Failure;

/// The lines of a file, without their line ends.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct EachLines {
    pub(super) lines: Vec<String>,
    /// Whether each character stands for one byte, because the file is not UTF-8.
    pub(super) is_latin1: bool,
}

impl EachLines {
    /// Reads a file, or stdin for `-`.
    pub(super) fn read(path: &Path) -> Result<Self, Failure> {
        let mut bytes = Vec::new();
        let read = match path.as_os_str() == "-" {
            true => std::io::stdin().read_to_end(&mut bytes),
            false => std::fs::File::open(path).and_then(|mut file| file.read_to_end(&mut bytes)),
        };
        read.map_err(|error| Failure::file("read", path, &error))?;
        match bytes.is_empty() {
            true => Err(Failure::usage(format!("'{}' has no lines", path.display()), "each line is a process")),
            false => Ok(Self::of(bytes)),
        }
    }

    fn of(bytes: Vec<u8>) -> Self {
        let (text, is_latin1) = match String::from_utf8(bytes) {
            Ok(text) => (text, false),
            Err(other) => (other.into_bytes().into_iter().map(char::from).collect(), true),
        };
        Self { lines: text.lines().map(ToOwned::to_owned).collect(), is_latin1 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_that_are_not_utf8_keep_their_bytes() {
        let lines =
            |lines: &[&str], is_latin1| EachLines { lines: lines.iter().map(|&line| line.into()).collect(), is_latin1 };
        assert_eq!(EachLines::of("é\r\n\nb".into()), lines(&["é", "", "b"], false));
        assert_eq!(EachLines::of(b"\xe9\n\xc3\xa9\n".into()), lines(&["é", "Ã©"], true));
    }
}

//! Reads the lines of `--each`.

use std::io::Read;
use std::path::Path;

use shoal_cli::failure::Failure;
use shoal_text::encoding::{Encoding, mark_bytes};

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
        let each = Self::of(bytes);
        match each.lines.is_empty() {
            true => Err(Failure::usage(format!("'{}' has no lines", path.display()), "each line is a process")),
            false => Ok(each),
        }
    }

    fn of(bytes: Vec<u8>) -> Self {
        let (text, is_latin1) = match String::from_utf8(without_byte_order_mark(bytes)) {
            Ok(text) => (text, false),
            Err(other) => (other.into_bytes().into_iter().map(char::from).collect(), true),
        };
        // Some spreadsheets end lines with a carriage return alone.
        let text = if text.contains('\n') { text } else { text.replace('\r', "\n") };
        Self { lines: text.lines().map(ToOwned::to_owned).collect(), is_latin1 }
    }
}

/// Strips a byte order mark. Valid UTF-16 after one, as PowerShell writes it, becomes UTF-8.
fn without_byte_order_mark(bytes: Vec<u8>) -> Vec<u8> {
    let Some((encoding, mark)) = Encoding::for_bom(&bytes) else { return bytes };
    let text = encoding.decode_without_bom_handling_and_without_replacement(&bytes[mark..]);
    text.as_deref().map_or(&bytes[mark_bytes(&bytes)..], str::as_bytes).to_vec()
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

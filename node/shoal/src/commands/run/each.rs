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
    let unit_of: fn([u8; 2]) -> u16 = match bytes.as_slice() {
        [0xff, 0xfe, ..] => u16::from_le_bytes,
        [0xfe, 0xff, ..] => u16::from_be_bytes,
        other => return other[shoal_formats::encoding::mark_bytes(other)..].to_vec(),
    };
    let units: Option<Vec<u16>> =
        bytes[2..].chunks(2).map(|pair| <[u8; 2]>::try_from(pair).ok().map(unit_of)).collect();
    units.and_then(|units| String::from_utf16(&units).ok()).map_or(bytes, String::into_bytes)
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

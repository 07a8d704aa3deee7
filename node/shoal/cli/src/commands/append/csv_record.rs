//! Parses single CSV records, to compare columns and to detect torn rows.
//!
//! `csv-core` does not fit here: it accepts misplaced and unclosed quotes silently, and skips blank lines.

/// A parsed CSV record.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) cells: Vec<String>,
    /// The offset just past the record and its line break.
    pub(super) end: usize,
    /// Whether the record ends in a line break.
    pub(super) is_ended: bool,
    /// Whether the record has a misplaced or unclosed quote, and so is a fragment of a record.
    pub(super) is_torn: bool,
}

impl Record {
    /// Whether both records have the same column names, ignoring case, quotes and surrounding spaces.
    pub(super) fn is_same_header(&self, other: &Self) -> bool {
        let same = |(one, other): (&String, &String)| one.trim().eq_ignore_ascii_case(other.trim());
        let is_named = self.cells.iter().any(|cell| !is_number(cell) && !cell.trim().is_empty());
        is_named && self.cells.len() == other.cells.len() && self.cells.iter().zip(&other.cells).all(same)
    }
}

/// Parses the first record in `bytes`. A quote opens only at the start of a cell.
pub(super) fn parse_record(bytes: &[u8], separator: u8) -> Record {
    let mut found = Record { cells: Vec::new(), end: bytes.len(), is_ended: false, is_torn: false };
    let (mut cell, mut is_quoted, mut was_quoted) = (Vec::new(), false, false);
    let mut at = 0;
    while at < bytes.len() {
        let byte = bytes[at];
        at += 1;
        match byte {
            b'"' if is_quoted && bytes.get(at) == Some(&b'"') => {
                cell.push(b'"');
                at += 1;
            }
            b'"' if is_quoted => (is_quoted, was_quoted) = (false, true),
            byte if is_quoted => cell.push(byte),
            b'"' if cell.is_empty() && !was_quoted => is_quoted = true,
            b'"' => found.is_torn = true,
            b'\n' | b'\r' => {
                found.is_ended = true;
                found.end = if byte == b'\r' && bytes.get(at) == Some(&b'\n') { at + 1 } else { at };
                break;
            }
            byte if byte == separator => {
                found.cells.push(String::from_utf8_lossy(&std::mem::take(&mut cell)).into_owned());
                was_quoted = false;
            }
            byte => {
                found.is_torn |= was_quoted;
                cell.push(byte);
            }
        }
    }
    found.is_torn |= is_quoted;
    found.cells.push(String::from_utf8_lossy(&cell).into_owned());
    found
}

/// Parses the last record of a CSV's tail, or of the whole file if `is_whole`.
///
/// A tail may start inside a quoted cell, where a line break ends no record. If parsing from the
/// first line break gives torn records, it restarts after the first closing quote.
pub(super) fn last_record(bytes: &[u8], separator: u8, is_whole: bool) -> Record {
    let behind = |found: Option<usize>| found.map_or(bytes.len(), |at| at + 1);
    let line = behind(bytes.iter().position(|byte| *byte == b'\n'));
    let is_end = |pair: &[u8]| pair[0] == b'"' && (pair[1] == separator || matches!(pair[1], b'\n' | b'\r'));
    let text = behind(bytes.windows(2).position(is_end));
    let starts = if is_whole { [0, 0] } else { [line, text] };
    let from = |start: usize| {
        let mut at = start;
        loop {
            let found = parse_record(&bytes[at..], separator);
            let is_last = at + found.end >= bytes.len();
            if is_last || found.is_torn {
                return (is_last, found);
            }
            at += found.end;
        }
    };
    let (is_last, found) = from(starts[0]);
    if is_last { found } else { from(starts[1]).1 }
}

/// Guesses the separator: a tab for `.tsv`, or else the one that is most frequent in the first line.
pub(super) fn guess_separator(name: &str, head: &[u8]) -> u8 {
    if name.to_ascii_lowercase().ends_with(".tsv") {
        return b'\t';
    }
    let found = [b',', b';', b'\t', b'|'].map(|separator| (parse_record(head, separator).cells.len(), separator));
    // On a tie, the first candidate wins.
    found.into_iter().rev().max_by_key(|(cells, _)| *cells).map_or(b',', |(_, separator)| separator)
}

/// Whether a cell is a number, a date or a time.
pub(super) fn is_number(cell: &str) -> bool {
    let cell = cell.trim();
    cell.contains(|c: char| c.is_ascii_digit())
        && cell
            .chars()
            .all(|c| c.is_ascii_digit() || matches!(c, '+' | '-' | '.' | ',' | ':' | '/' | ' ' | 'T' | 'Z' | 'e' | 'E'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_ends_where_its_line_does_outside_of_quotes() {
        let found = parse_record(b"a,\"b\n\"\"c\"\"\",\r\nnext", b',');
        assert_eq!(found.cells, ["a", "b\n\"c\"", ""]);
        assert_eq!((found.end, found.is_ended, found.is_torn), (14, true, false));
        assert!(parse_record(b"a,\"b", b',').is_torn && parse_record(b"a\",b\n", b',').is_torn);
    }

    #[test]
    fn the_last_record_is_found_from_within_a_text_too() {
        let last = |bytes: &str, is_whole| last_record(bytes.as_bytes(), b',', is_whole);
        assert_eq!(last("a,b\n1,\"x\ny,z", true).cells, ["1", "x\ny,z"]);
        assert!(last("a,b\n1,\"x\ny,z", true).is_torn);
        // This tail starts inside a quoted cell that has a line break.
        assert_eq!(last("one\ntwo, three\",4\n5,\"six\nseven\"", false).cells, ["5", "six\nseven"]);
    }

    #[test]
    fn the_separator_is_what_the_first_line_has_most_of() {
        for (name, head, expected) in [
            ("x.csv", "a,b\n", b','),
            ("x.csv", "a;b,c;d\n", b';'),
            ("x.csv", "a\n1,2\n", b','),
            ("x.tsv", "a,b\n", b'\t'),
            ("x.csv", "\"a,b,c\"|d\n", b'|'),
        ] {
            assert_eq!(guess_separator(name, head.as_bytes()), expected, "{head}");
        }
    }
}

//! Where the header and the records of a growing text file end.

const BYTE_ORDER_MARK: &[u8] = b"\xef\xbb\xbf";

/// The first byte that is neither white space nor of a byte order mark.
pub(super) fn first_byte(text: &[u8]) -> Option<u8> {
    text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text).trim_ascii_start().first().copied()
}

pub(super) const fn is_line_break(byte: &u8) -> bool {
    matches!(byte, b'\r' | b'\n')
}

/// The length of the lines that have their break.
pub(super) fn whole_lines(text: &[u8]) -> usize {
    text.iter().rposition(is_line_break).map_or(0, |at| at + 1)
}

/// The number of the last line.
pub(super) fn count_lines(text: &[u8]) -> u64 {
    text.split(|byte| *byte == b'\n').count() as u64
}

pub(super) fn has_open_quote(record: &[u8]) -> bool {
    record.iter().fold(false, |is_open, byte| is_open != (*byte == b'"'))
}

/// The lengths that the header of a CSV file may have, the likeliest first.
///
/// It is the first line behind comments, empty rows and `sep=;`. It may go on within quotes, or be the last comment.
pub(super) fn header_lengths(text: &[u8]) -> [usize; 3] {
    let is_preamble = |line: &&[u8]| {
        let line = line.strip_prefix(BYTE_ORDER_MARK).unwrap_or(line);
        line.starts_with(b"#")
            || line.get(..4).is_some_and(|word| word.eq_ignore_ascii_case(b"sep="))
            || line.iter().all(|byte| b" \t,;|\r\n".contains(byte))
    };
    let preamble = text.split_inclusive(is_line_break).take_while(is_preamble).map(<[u8]>::len).sum();
    let (rest, mut is_quoted) = (&text[preamble..], false);
    let record = rest.iter().position(|byte| {
        is_quoted ^= *byte == b'"';
        !is_quoted && is_line_break(byte)
    });
    let length = |end: Option<usize>| end.map_or(text.len(), |at| preamble + at + 1);
    [length(record), length(rest.iter().position(is_line_break)), preamble]
}

//! Tells the format of rows that come without a file's name.

use shoal_types::Format;

/// Returns the format by the first bytes. A text is JSON if it begins like an object or an array, and else CSV.
pub fn format_of_head(head: &[u8]) -> Format {
    // These are the byte order marks, and the other half of a character in UTF-16.
    let is_passed = |byte: &u8| byte.is_ascii_whitespace() || matches!(byte, 0 | 0xef | 0xbb | 0xbf | 0xfe | 0xff);
    match (Format::of("rows.arrow", head), head.iter().find(|byte| !is_passed(byte))) {
        (Format::Bytes, Some(b'{' | b'[')) => Format::Json,
        (Format::Bytes, _) => Format::Csv,
        (format, _) => format,
    }
}

/// Names a kind of file that only a query opens, by its first bytes.
pub fn container_of_head(head: &[u8]) -> Option<&'static str> {
    match head {
        [b'P', b'K', 3, 4, ..] => Some("a workbook or a zip archive"),
        [0xd0, 0xcf, 0x11, 0xe0, ..] => Some("a workbook"),
        [0xfd, b'7', b'z', b'X', b'Z', 0, ..] => Some("xz"),
        _ => (Format::of("", head) == Format::Bzip2).then_some("bzip2"),
    }
}

/// Advises the command that appends the rows of a `query` to a table or a source.
pub fn append_by_query(query: &str, name: &str) -> String {
    format!("shoal sql --local \"{query}\" --format arrow | shoal append {name}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_bytes_tell_the_format() {
        let heads: [&[u8]; 5] = [b"\xef\xbb\xbf {", b"a,b\n", b"PAR1", b"\xff\xff\xff\xff", b"\x1f\x8b\x08"];
        let formats = [Format::Json, Format::Csv, Format::Parquet, Format::Arrow, Format::Gzip];
        assert_eq!(heads.map(format_of_head), formats);
    }
}

//! Splices a file's rows onto an object: drops a repeated header and adds a missing line break.

use shoal_formats::csv::{CsvOptions, SniffedHeader};
use shoal_formats::detection::container_of_head;
use shoal_formats::encoding::{Encoding, mark_bytes};
use shoal_types::{Error, Format, Result};

use super::row_check::RowCheck;
use super::{EngineParsers, JsonCheck};
use crate::compression::{HEAD_BYTES, decompress_head, detect_format};

const UTF_8: &str = "UTF-8";
const UTF_16: &str = "UTF-16";

pub(super) const AS_IS_HINT: &str = "or put it beside the object, under one prefix: a query reads them together; --as-is appends the bytes \
                     whatever they are";

/// The adjustments between an object and the source that follows it.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Splice {
    /// Leading bytes of the source to skip: all that stands above its rows.
    pub(super) skipped: usize,
    /// Whether to insert a line break before the source.
    pub(super) breaks_line: bool,
}

/// The start and end of the rows that the object has so far.
#[derive(Debug, Clone)]
pub(super) struct ExistingRows {
    pub(super) name: String,
    format: Format,
    /// The first and the last bytes, up to [`HEAD_BYTES`] each.
    pub(super) head: Vec<u8>,
    pub(super) tail: Vec<u8>,
    /// The options that were stored with a CSV.
    pub(super) options: CsvOptions,
    /// Whether options were stored with it, in any format.
    has_options: bool,
}

impl ExistingRows {
    /// Describes the object `name` by its first and last bytes.
    pub(super) fn of(name: &str, format: Format, head: Vec<u8>, tail: Vec<u8>) -> Self {
        Self { name: name.to_owned(), format, head, tail, options: CsvOptions::default(), has_options: false }
    }

    /// Applies the read options that were stored with the object.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the options skip leading lines, which an appended file would also have.
    pub(super) fn read_as(mut self, reading: Option<&str>, parsers: EngineParsers) -> Result<Self> {
        self.has_options = reading.is_some();
        let Some(reading) = reading.filter(|_| self.format == Format::Csv) else { return Ok(self) };
        self.options = (parsers.csv_options)(reading)?;
        let lines = self.options.skipped_lines;
        if lines > 0 && !self.head.is_empty() {
            return Err(Error::invalid(
                format!("'{}' is read without its first {lines} lines, which another file would bring too", self.name),
                "append the rows alone: tail -n +N FILE | shoal append --as-is NAME",
            ));
        }
        // Without a header, every line is a row.
        if self.options.header == Some(false) {
            self.format = Format::Text;
        }
        Ok(self)
    }

    /// Whether the object has a header and ends in a line break. Concurrent appends then cannot
    /// affect the splice.
    pub(super) fn ends_cleanly(&self) -> bool {
        !self.head.is_empty() && !self.lacks_final_newline()
    }

    pub(super) fn lacks_final_newline(&self) -> bool {
        self.tail.last().is_some_and(|last| !matches!(last, b'\n' | b'\r'))
    }

    /// Records appended bytes.
    pub(super) fn push(&mut self, bytes: &[u8]) {
        if self.head.len() < HEAD_BYTES {
            self.head.extend_from_slice(&bytes[..bytes.len().min(HEAD_BYTES - self.head.len())]);
        }
        self.tail.extend_from_slice(&bytes[bytes.len().saturating_sub(HEAD_BYTES)..]);
        self.tail.drain(..self.tail.len().saturating_sub(HEAD_BYTES));
    }

    /// Decides how to splice a source that starts with `head`.
    ///
    /// A pipe (`is_stream`) may continue a row. It is taken to do so if it cannot start a new one.
    ///
    /// # Errors
    /// [`Error::Invalid`] if the source has other columns, or another format, dialect or encoding.
    pub(super) fn join(&self, source: &str, head: &[u8], is_stream: bool) -> Result<Splice> {
        let found = detect_format(head);
        if self.is_compressed() {
            return self.join_compressed(source, head, found, is_stream);
        }
        if let Some(found) = found {
            return Err(Error::invalid(
                format!("{source} is {}, and '{}' is {}", found.as_str(), self.name, self.format.as_str()),
                match found {
                    Format::Gzip => "unpack it on the way: gunzip -c FILE | shoal append - NAME".into(),
                    Format::Zstd => "unpack it on the way: zstd -dc FILE | shoal append - NAME".into(),
                    _ => format!("write its rows as {} first, with shoal sql -o; {AS_IS_HINT}", self.format.as_str()),
                },
            ));
        }
        if self.head.is_empty() {
            return Ok(Splice::default());
        }
        if matches!(self.format, Format::Csv | Format::Json) {
            if let Some(container) = container_of_head(head).filter(|_| container_of_head(&self.head).is_none()) {
                let (name, format) = (&self.name, self.format.as_str());
                let hint = format!("write its rows as {format} first, with shoal sql -o; {AS_IS_HINT}");
                return Err(Error::invalid(format!("{source} is {container}, and '{name}' is {format}"), hint));
            }
            // A further piece of UTF-16 has no byte order mark.
            if is_stream
                && self.head.contains(&0)
                && !matches!(head, [0xff, 0xfe, ..] | [0xfe, 0xff, ..])
                && head.contains(&0)
            {
                return Ok(Splice::default());
            }
            self.check_encoding(source, head)?;
        }
        match self.format {
            Format::Csv => self.join_csv(source, head, is_stream),
            Format::Json => self.join_json(source, head, is_stream),
            _ => Ok(Splice { skipped: 0, breaks_line: self.lacks_final_newline() && !is_stream }),
        }
    }

    /// Returns the check of a source that has been joined. There is none if it continues a row, or if the object does
    /// not tell what a row is.
    pub(super) fn row_check(
        &self,
        source: String,
        head: &[u8],
        is_stream: bool,
        splice: &Splice,
        json_check: JsonCheck,
    ) -> Option<RowCheck> {
        let (encoding, may_continue) =
            (encoding_of(&self.head).or(encoding_of(&self.tail)), is_stream && *splice == Splice::default());
        match self.format {
            _ if self.head.is_empty() || encoding == Some(UTF_16) => None,
            Format::Csv if !self.options.drops => {
                let ours =
                    SniffedHeader::of_head(&self.name, &self.head, &self.options).ok().filter(|it| it.width > 0)?;
                let continues = may_continue && (self.lacks_final_newline() || self.last_width(&ours).is_none());
                (!continues).then(|| RowCheck::of_csv(source, is_stream, ours, &self.options, encoding == Some(UTF_8)))
            }
            Format::Json if !self.has_options && encoding.or(encoding_of(head)).is_none_or(|it| it == UTF_8) => {
                let begins_row =
                    self.tail.trim_ascii_end().ends_with(b"}") && head.trim_ascii_start().starts_with(b"{");
                (!may_continue || begins_row).then(|| RowCheck::of_json(source, is_stream, json_check))
            }
            _ => None,
        }
    }

    fn is_compressed(&self) -> bool {
        matches!(self.format, Format::Gzip | Format::Zstd | Format::Bzip2)
    }

    /// Only compressed files can follow a compressed object, and their headers cannot be dropped.
    fn join_compressed(&self, source: &str, head: &[u8], found: Option<Format>, is_stream: bool) -> Result<Splice> {
        if is_stream || head.is_empty() {
            return Ok(Splice::default());
        }
        if found != Some(self.format) {
            let what = format!("'{}' is {}, and {source} is not", self.name, self.format.as_str());
            return Err(Error::invalid(what, format!("compress it first; {AS_IS_HINT}")));
        }
        let inner = self.name.rsplit_once('.').map_or("", |(inner, _)| inner);
        if self.head.is_empty() || Format::of_name(inner) != Format::Csv {
            return Ok(Splice::default());
        }
        let ours = Self::of(inner, Format::Csv, decompress_head(found, &self.head), Vec::new());
        if ours.join(source, &decompress_head(found, head), false)?.skipped > 0 {
            let what = format!("{source} has a header, which would stand among the rows of '{}'", self.name);
            return Err(Error::invalid(what, format!("compress it without the header; {AS_IS_HINT}")));
        }
        Ok(Splice::default())
    }

    /// Refuses a source whose characters would be read in the encoding of the object, and be others there.
    fn check_encoding(&self, source: &str, head: &[u8]) -> Result<()> {
        let (ours, theirs) =
            (encoding_of(&self.head).or(encoding_of(&self.tail)), encoding_of(&head[mark_bytes(head)..]));
        let what = match (ours, theirs) {
            (Some(UTF_16), _) => format!("'{}' is UTF-16, whose rows cannot be joined", self.name),
            (_, Some(UTF_16)) => format!("{source} is UTF-16, and '{}' is not", self.name),
            (Some(ours), Some(theirs)) if ours != theirs => {
                format!("{source} is {theirs}, and '{}' is {ours}", self.name)
            }
            _ => return Ok(()),
        };
        Err(Error::invalid(what, format!("convert it, for example with iconv; {AS_IS_HINT}")))
    }

    fn join_json(&self, source: &str, head: &[u8], is_stream: bool) -> Result<Splice> {
        let first = |bytes: &[u8]| bytes[mark_bytes(bytes)..].iter().copied().find(|byte| !byte.is_ascii_whitespace());
        let last = self.tail.iter().copied().rfind(|byte| !byte.is_ascii_whitespace());
        if is_stream && (last != Some(b'}') || first(head) != Some(b'{')) {
            return Ok(Splice::default());
        }
        for (bytes, name) in [(&self.head[..], format!("'{}'", self.name)), (head, source.to_owned())] {
            if first(bytes) == Some(b'[') {
                let what = format!("{name} is one JSON array, behind which nothing can follow");
                let hint = format!("write it as lines: shoal sql --local \"FROM '…'\" -o lines.jsonl; {AS_IS_HINT}");
                return Err(Error::invalid(what, hint));
            }
        }
        if first(head).is_some_and(|byte| byte != b'{') {
            let what = format!("{source} does not begin with a JSON object, as the rows of '{}' do", self.name);
            let hint = format!("write it as lines: shoal sql --local \"FROM '…'\" -o lines.jsonl; {AS_IS_HINT}");
            return Err(Error::invalid(what, hint));
        }
        Ok(Splice { skipped: mark_bytes(head), breaks_line: self.lacks_final_newline() })
    }
}

/// Names the encoding of a piece of text, which may begin and end within a character. ASCII fits most, and has none.
fn encoding_of(piece: &[u8]) -> Option<&'static str> {
    if Encoding::of_bytes(piece).is_utf_16() {
        return Some(UTF_16);
    }
    let text = &piece[piece.iter().take(3).take_while(|byte| matches!(byte, 0x80..0xc0)).count()..];
    match std::str::from_utf8(text) {
        Err(error) if text[..error.valid_up_to()].is_ascii() => error.error_len().map(|_| "in a code page"),
        _ => (!text.is_ascii()).then_some(UTF_8),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(name: &str, content: &str) -> ExistingRows {
        let mut rows = ExistingRows::of(name, Format::of_name(name), Vec::new(), Vec::new());
        rows.push(content.as_bytes());
        rows
    }

    /// The object's content after appending a file or a pipe.
    fn joined(name: &str, content: &str, more: &str, is_stream: bool) -> Option<String> {
        let joint = rows(name, content).join("'more'", more.as_bytes(), is_stream).ok()?;
        Some(format!("{content}{}{}", if joint.breaks_line { "\n" } else { "" }, &more[joint.skipped..]))
    }

    fn check(content: &str, more: &str, is_stream: bool, expected: Option<&str>) {
        assert_eq!(joined("b/x.csv", content, more, is_stream).as_deref(), expected, "{content:?} {more:?}");
    }

    // Regression: the header landed among the rows, and two rows merged.
    #[test]
    fn a_csv_is_appended_without_its_header_and_on_a_line_of_its_own() {
        for is_stream in [false, true] {
            check("id,city\n1,Bern\n", "id,city\n2,Biel\n", is_stream, Some("id,city\n1,Bern\n2,Biel\n"));
            check("id,city\n1,Bern", "ID,\"City\"\r\n2,Biel", is_stream, Some("id,city\n1,Bern\n2,Biel"));
            check("id,city\n1,Bern", "2,Biel\n", is_stream, Some("id,city\n1,Bern\n2,Biel\n"));
            check("id;km\n1;2,5\n", "\u{feff}id;km\n2;3,5\n", is_stream, Some("id;km\n1;2,5\n2;3,5\n"));
            check("", "id,city\n2,Biel\n", is_stream, Some("id,city\n2,Biel\n"));
            check("id,city\n", "", is_stream, Some("id,city\n"));
        }
        check("id\n1", "2\n", false, Some("id\n1\n2\n"));
    }

    #[test]
    fn other_columns_are_refused() {
        for is_stream in [false, true] {
            check("id,city\n1,Bern\n", "city,id\nBiel,2\n", is_stream, None);
            check("id,city\n1,Bern\n", "id,city,km\n2,Biel,3\n", is_stream, None);
            check("id,city\n1,Bern\n", "number,place\n2,Biel\n", is_stream, None);
            check("id,city\n1,Bern\n", "3\n", is_stream, None);
        }
        let told = rows("b/x.csv", "id,city\n").join("'more'", b"city,id\n", false).unwrap_err().to_string();
        assert!(told.contains("city, id") && told.contains("id, city"), "{told}");
    }

    #[test]
    fn a_file_of_another_dialect_or_encoding_is_refused_by_what_differs() {
        for (content, more, said) in [
            ("id,x\n1,a\n", &b"id;x\n2;b\n"[..], "separator"),
            ("id,x\n1,a\n", b"id, x\n2, b\n", "space"),
            ("id, x\n1, a\n", b"2,b\n", "space"),
            ("id;x\n1;2,5\n", b"id;x\n2;3.5\n", "decimal"),
            ("id,x\n1,a\n", b"Sales,\nid,x\n2,b\n", "above"),
            ("id,x\n1,ü\n", b"id,x\n2,\xfc\n", "code page"),
            ("id,x\n1,a\n", b"\xff\xfei\0d\0,\0x\0\n\0", "UTF-16"),
        ] {
            let error = rows("b/x.csv", content).join("'more'", more, false).unwrap_err().to_string();
            assert!(error.contains(said), "{error}");
        }
    }

    #[test]
    fn only_what_a_query_takes_for_no_row_is_dropped() {
        check("id,x\n1,a\n", "# note\n\nid,x,\n2,b,\n", false, Some("id,x\n1,a\n2,b,\n"));
        check("sep=;\nid;x\n1;a\n", "sep=;\nid;x\n2;b\n", false, Some("sep=;\nid;x\n1;a\n2;b\n"));
        check("Ada,30\nIvo,25\n", "Ada,30\n", false, Some("Ada,30\nIvo,25\nAda,30\n"));
    }

    #[test]
    fn a_header_with_a_broken_quote_drops_no_rows() {
        for broken in ["id,\"c\n1,x\n", "\"id,c\n1,x\n", "id,\"c\n1,x\n2,\"y\"\n3,z\n", "id,\"c\n"] {
            for (content, is_stream) in [(broken, false), ("id,c\n0,w\n", false), ("id,c\n0,w\n", true)] {
                let error = rows("b/x.csv", content).join("'more'", broken.as_bytes(), is_stream).unwrap_err();
                assert!(error.to_string().contains(SniffedHeader::BROKEN_QUOTE), "{content:?} {broken:?}: {error}");
            }
            check(broken, broken, true, Some(broken.repeat(2).as_str()));
        }
        check("id,\"first", " name\"\n1,x\n", true, Some("id,\"first name\"\n1,x\n"));
    }

    #[test]
    fn a_stream_may_go_on_in_the_middle_of_a_row() {
        let whole = "id,note\n57,\"line one\nof 57, quoted\"\n58,\"a, \"\"b\"\"\"\n";
        for at in 1..whole.len() {
            check(&whole[..at], &whole[at..], true, Some(whole));
        }
    }

    // A property test over tables from a seeded generator.
    #[test]
    fn wherever_a_stream_is_torn_it_is_whole_again() {
        let mut state = 0x2545_f491_4f6c_dd1d_u64;
        let mut random = move |below: usize| {
            state ^= state << 13;
            state ^= state >> 7;
            state ^= state << 17;
            (state % below as u64) as usize
        };
        const CELLS: [&str; 8] =
            ["word", "\"a, b\"", "\"one\ntwo\"", "\"c,d\ne,f\ng\"", "\"say \"\"no\"\"\"", "", "7", "\"\n\""];
        for _ in 0..if std::env::var_os("SHOAL_SEEDS").is_some() { 60 } else { 8 } {
            let columns = 2 + random(3);
            let mut table = (0..columns).map(|n| format!("column{n}")).collect::<Vec<_>>().join(",") + "\n";
            for _ in 0..1 + random(5) {
                let cells: Vec<&str> = (0..columns).map(|_| CELLS[random(CELLS.len())]).collect();
                table += &(cells.join(",") + "\n");
            }
            for at in 1..table.len() {
                // Text above numbers may be a header, and is then refused.
                if let Some(joined) = joined("b/x.csv", &table[..at], &table[at..], true) {
                    assert_eq!(joined, table, "torn at {at}");
                }
            }
        }
    }

    #[test]
    fn json_lines_and_lines_follow_on_lines_of_their_own() {
        let json = |content: &str, more: &str| joined("b/x.jsonl", content, more, false);
        assert_eq!(json("{\"a\":1}", "{\"a\":2}\n").as_deref(), Some("{\"a\":1}\n{\"a\":2}\n"));
        assert_eq!(json("{\"a\":1}\n", "[{\"a\":2}]"), None);
        assert_eq!(json("{\"a\":1}\n", "a\n2\n"), None);
        check("a,b\n1,2\n", "{\"a\": 3, \"b\": 4}\n", false, None);
        assert_eq!(json("[{\"a\":1}]", "{\"a\":2}"), None);
        assert_eq!(joined("b/x.jsonl", "{\"a\":1", ",\"b\":2}\n", true).as_deref(), Some("{\"a\":1,\"b\":2}\n"));
        assert_eq!(joined("b/x.txt", "one", "two", false).as_deref(), Some("one\ntwo"));
        assert_eq!(joined("b/x.txt", "one", " and more", true).as_deref(), Some("one and more"));
    }

    #[test]
    fn what_is_compressed_does_not_become_text() {
        let gzip = [0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3];
        assert!(rows("b/x.csv", "a\n1\n").join("'more'", &gzip, false).is_err());
        assert!(rows("b/x.csv", "").join("'more'", b"PAR1\x15\x04\x15", false).is_err());
        assert!(rows("b/x.txt.gz", "").join("'more'", b"plain\n", false).is_err());
        assert_eq!(rows("b/x.txt.gz", "").join("'more'", &gzip, false), Ok(Splice::default()));
    }
}

//! Splices a CSV onto another. Both are sniffed and parsed as a query does it.

use shoal_formats::csv::values::DecimalMark;
use shoal_formats::csv::{CsvDialect, CsvOptions, RecordFit, RecordParser, SniffedHeader, first_records};
use shoal_formats::encoding::mark_bytes;
use shoal_types::{Error, Result};

use super::splice::{AS_IS_HINT, ExistingRows, Splice};

impl ExistingRows {
    pub(super) fn join_csv(&self, source: &str, head: &[u8], is_stream: bool) -> Result<Splice> {
        let (name, breaks_line) = (&self.name, self.lacks_final_newline());
        let ours = match SniffedHeader::of_head(name, &self.head, &self.options) {
            // A pipe may complete a quoted name.
            Ok(ours) if ours.has_broken_quote && is_stream => return Ok(Splice::default()),
            Ok(ours) if ours.has_broken_quote => {
                let what = format!("'{name}' takes no rows: {}", SniffedHeader::BROKEN_QUOTE);
                return Err(Error::invalid(what, format!("put it again with a correct header, {AS_IS_HINT}")));
            }
            Ok(ours) if ours.width > 0 => ours,
            Ok(_) => return Ok(Splice { skipped: 0, breaks_line: breaks_line && !is_stream }),
            Err(_) if is_stream && breaks_line => return Ok(Splice::default()),
            Err(error) => return Err(Error::invalid(format!("'{name}' takes no rows: {}", error.what), AS_IS_HINT)),
        };
        let theirs = SniffedHeader::with_header(name, head, &self.options);
        let has_broken_quote = theirs.as_ref().is_some_and(|theirs| theirs.has_broken_quote);
        if let Some(theirs) = theirs.filter(|theirs| !has_broken_quote && is_header(&ours, &theirs.names)) {
            let skipped = theirs.dialect.skipped_bytes as usize;
            self.check_dialect(source, &ours, &theirs, head[skipped..].trim_ascii())?;
            return Ok(Splice { skipped, breaks_line });
        }
        let text = &head[mark_bytes(head)..];
        let (ended, all) = (first_records(&ours.dialect, text, false), first_records(&ours.dialect, text, true));
        let last_width = self.last_width(&ours);
        if is_stream && (breaks_line || last_width.is_none()) {
            // Each half of a torn row has fewer fields than a row, or the second has one. If the header itself may be
            // torn, the next row gives the number of columns.
            let is_row = |records: &RecordParser, at| records.width(at) == ours.width;
            let is_alike = self.head.contains(&b'\n') || ended.len() < 2 || is_row(&ended, 1);
            let begins_row = !matches!(head, [b'\n' | b'\r', ..]) && !all.is_empty() && is_row(&all, 0) && is_alike;
            return Ok(Splice {
                skipped: 0,
                breaks_line: ours.width > 1 && last_width == Some(ours.width) && begins_row,
            });
        }
        let line = text.split(|byte| *byte == b'\n').next().unwrap_or_default().trim_ascii();
        if has_broken_quote && is_header(&ours, &cells_without_quotes(&ours.dialect, line)) {
            let what = format!("{source}: {}", SniffedHeader::BROKEN_QUOTE);
            return Err(Error::invalid(what, format!("close or remove that quote, {AS_IS_HINT}")));
        }
        if all.is_empty() || is_stream && ended.is_empty() {
            return Ok(Splice::default());
        }
        if ours.dialect.delimiter == b',' && line.starts_with(b"{\"") && line.ends_with(b"}") {
            return Err(Error::invalid(format!("{source} is JSON, and '{name}' is CSV"), rewrite_hint(&ours)));
        }
        if (1..all.len()).any(|at| is_header(&ours, &cells(&all, at))) {
            let what = format!("{source} has other lines above the one that names the columns of '{name}'");
            return Err(Error::invalid(
                what,
                format!("leave them out: tail -n +N FILE | shoal append NAME; {AS_IS_HINT}"),
            ));
        }
        let is_ragged = all.fit(0, ours.names.len(), ours.dialect.pads) == RecordFit::Ragged;
        if is_ragged || looks_like_header(&ours, &cells(&all, 0), &ended) {
            let (theirs, its) = (cells(&all, 0).join(", "), self.first_cells(&ours).join(", "));
            // An open quote makes one cell of many lines.
            let theirs = theirs.lines().next().unwrap_or_default();
            let what = format!("{source} has other columns than '{name}': {theirs}; there they are: {its}");
            return Err(Error::invalid(what, rewrite_hint(&ours)));
        }
        let told = CsvOptions { header: Some(false), delimiter: Some(ours.dialect.delimiter), ..self.options.clone() };
        if let Ok(mut theirs) = SniffedHeader::of_head(name, head, &told) {
            // Bare rows are in the object's dialect, in which a value may begin with a space.
            theirs.dialect.is_spaced &= ours.dialect.is_spaced;
            self.check_dialect(source, &ours, &theirs, text)?;
        }
        Ok(Splice { skipped: mark_bytes(head), breaks_line })
    }

    /// Refuses `rows` that would mean something else among those of the object, or change what these mean.
    fn check_dialect(&self, source: &str, ours: &SniffedHeader, theirs: &SniffedHeader, rows: &[u8]) -> Result<()> {
        let (hint, ours, theirs) = (rewrite_hint(ours), &ours.dialect, &theirs.dialect);
        let has_rows = !self.head[ours.skipped_bytes as usize..].trim_ascii().is_empty();
        let marks = [ours.evident_decimal(), theirs.evident_decimal()];
        let difference = match () {
            () if rows.is_empty() => return Ok(()),
            () if ours.delimiter != theirs.delimiter => {
                format!("their separators are {:?} and {:?}", char::from(theirs.delimiter), char::from(ours.delimiter))
            }
            () if has_rows && ours.is_spaced != theirs.is_spaced => "one has a space after each separator".into(),
            () if marks.contains(&Some(DecimalMark::Point)) && marks.contains(&Some(DecimalMark::Comma)) => {
                "one has decimal points, and one decimal commas".into()
            }
            () => return Ok(()),
        };
        Err(Error::invalid(format!("{source} is written otherwise than '{}': {difference}", self.name), hint))
    }

    /// Returns the object's header, or else its first row.
    fn first_cells(&self, ours: &SniffedHeader) -> Vec<String> {
        let rows = || first_records(&ours.dialect, &self.head[ours.dialect.skipped_bytes as usize..], true);
        if ours.has_header { ours.names.clone() } else { cells(&rows(), 0) }
    }

    /// Returns the number of fields on the object's last line, or `None` if it ends inside quotes.
    pub(super) fn last_width(&self, ours: &SniffedHeader) -> Option<usize> {
        let parse = |start: &[u8]| parse_all(&ours.dialect, &[start, &self.tail].concat());
        let is_regular = |(records, _): &(RecordParser, bool)| {
            (1..records.len().saturating_sub(1)).all(|at| !records.fit(at, ours.names.len(), false).is_malformed())
        };
        // The tail of a long object may begin inside quotes.
        let outside = parse(b"");
        let inside = (self.head != self.tail && !is_regular(&outside)).then(|| parse(b"\""));
        let (records, is_closed) = inside.filter(|inside| inside.0.len() > 1 && is_regular(inside)).unwrap_or(outside);
        is_closed.then(|| records.width(records.len() - 1))
    }
}

/// Advises the statement that writes a file like the object, if there is one.
fn rewrite_hint(ours: &SniffedHeader) -> String {
    let CsvDialect { delimiter, is_spaced, spelling, .. } = &ours.dialect;
    if !ours.has_header || *is_spaced || spelling.decimal == DecimalMark::Comma {
        return format!("write it like the object, {AS_IS_HINT}");
    }
    let columns: Vec<_> = ours.names.iter().map(|name| format!("\\\"{}\\\"", name.replace('"', "\\\"\\\""))).collect();
    let (columns, delimiter) = (columns.join(", "), char::from(*delimiter).escape_default());
    format!(
        "write it like the object: shoal sql --local \"COPY (SELECT {columns} FROM '…') TO 'same.csv' (DELIMITER \
         '{delimiter}')\"; {AS_IS_HINT}"
    )
}

/// Parses a text as if a letter and a line break followed. Also returns whether these ended a record.
fn parse_all(dialect: &CsvDialect, text: &[u8]) -> (RecordParser, bool) {
    let mut records = RecordParser::new(dialect);
    records.push(&text[mark_bytes(text)..], usize::MAX);
    let before = records.len();
    records.push(b"x\n", usize::MAX);
    let is_closed = records.len() > before;
    (records, is_closed)
}

fn cells(records: &RecordParser, at: usize) -> Vec<String> {
    records.fields(at).map(|field| String::from_utf8_lossy(field).trim().to_owned()).collect()
}

/// Splits a line at each delimiter, as if it had no quotes.
fn cells_without_quotes(dialect: &CsvDialect, line: &[u8]) -> Vec<String> {
    let line: Vec<u8> = line.iter().copied().filter(|byte| Some(*byte) != dialect.quote).collect();
    String::from_utf8_lossy(&line).split(char::from(dialect.delimiter)).map(|cell| cell.trim().to_owned()).collect()
}

/// Whether the cells are the object's column names, in any capitals.
fn is_header(ours: &SniffedHeader, cells: &[String]) -> bool {
    let is_same =
        cells.len() == ours.names.len() && cells.iter().zip(&ours.names).all(|(a, b)| a.eq_ignore_ascii_case(b));
    is_same && cells.iter().any(|cell| !cell.is_empty() && !is_number(cell))
}

/// Whether the `first` of the records looks like a header: a cell names a column, or is text above numbers.
fn looks_like_header(ours: &SniffedHeader, first: &[String], records: &RecordParser) -> bool {
    let rows: Vec<_> = (1..records.len()).map(|at| cells(records, at)).filter(|row| row.len() == first.len()).collect();
    first.iter().enumerate().any(|(at, cell)| {
        let missing = ["", "na", "n/a", "null", "none", "nan", "-", "inf"];
        let mut below = rows.iter().map(|row| row[at].as_str()).filter(|cell| !cell.is_empty()).peekable();
        let is_name = ours.names.iter().any(|name| name.eq_ignore_ascii_case(cell));
        !is_number(cell)
            && !missing.contains(&cell.to_ascii_lowercase().as_str())
            && (is_name || below.peek().is_some() && below.all(is_number))
    })
}

/// Whether a cell is a number, a date or a time, in any spelling.
fn is_number(cell: &str) -> bool {
    cell.contains(|c: char| c.is_ascii_digit()) && cell.chars().all(|c| c.is_ascii_digit() || "+-.,:/ TZeE".contains(c))
}

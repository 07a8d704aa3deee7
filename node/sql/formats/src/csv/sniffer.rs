//! Sniffs a CSV file's dialect and header from its first bytes.

use std::collections::HashSet;

use arrow::datatypes::DataType;
use shoal_text::csv::delimiter::{
    HEAD_BYTES, Preamble, common_width, first_records, guess_delimiter, is_spaced, separator,
};
use shoal_types::Format;

use super::Quotes;
use super::header::{Cells, FirstRecord, judge_first_record};
use super::preamble::{first_record_offset, first_row_offset};
use super::units::UnitLines;
use super::values::{DecimalMark, float, holds, may_be_thousands, widen_to_hold};
use super::{CsvDialect, CsvOptions, QUOTE_HINT, RecordParser, ValueFormats, shorten_value};
use crate::spelling::{is_date, is_number};

/// A file's sniffed dialect and column names.
#[derive(Debug, Clone)]
pub struct SniffedHeader {
    pub dialect: CsvDialect,
    /// The names as written. They are empty strings if the file has no header.
    pub names: Vec<String>,
    pub has_header: bool,
    /// The number of fields in the first record, with those that trailing delimiters make.
    pub width: usize,
    /// Nothing but convention makes the first record the header. Other files of a table may show that it is a row.
    pub is_presumed: bool,
    /// A stray or unclosed quote makes the header swallow rows. `doubt` is then set too.
    pub has_broken_quote: bool,
    /// Set if this reading may drop a row or add one. A query then refuses the file.
    pub doubt: Option<SniffError>,
}

/// The reason why sniffing failed, and the remedy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SniffError {
    pub what: String,
    pub hint: String,
}

impl SniffedHeader {
    pub const BROKEN_QUOTE: &str = "a quote opens in the header, and no quote closes that name";

    /// Sniffs the file `name` by its first bytes. Fewer than [`HEAD_BYTES`] are all of it.
    pub fn of_head(name: &str, head: &[u8], told: &CsvOptions) -> Result<Self, SniffError> {
        let is_whole = head.len() < HEAD_BYTES;
        let separator = told.delimiter.unwrap_or_else(|| separator(name, head, is_whole));
        let end = Quotes::new(separator).advance(&head[..head.len().min(8 * HEAD_BYTES)]).filter(|_| !is_whole);
        Self::of(&head[..end.unwrap_or(head.len())], separator, told)
    }

    /// Like [`Self::of_head`], for a file that must have a header. Returns `None` if it has no records.
    pub fn with_header(name: &str, head: &[u8], told: &CsvOptions) -> Option<Self> {
        let mut told = CsvOptions { header: Some(true), ..told.clone() };
        let mut found = Self::of_head(name, head, &told).ok()?;
        if found.width == 1 && told.delimiter.is_none() {
            // Only the values of the one column have that delimiter.
            told.delimiter = Some(Format::delimiter_of_name(name));
            found = Self::of_head(name, head, &told).ok()?;
        }
        found.has_header.then_some(found)
    }

    /// Sniffs the file whose first (or only) records are `text`. Uses `separator` unless the query gives another.
    pub fn of(text: &[u8], separator: u8, told: &CsvOptions) -> Result<Self, SniffError> {
        if told.comment.is_some() && text.contains(&b'\r') && !text.contains(&b'\n') {
            // The parser ends a comment only at a newline, so it would drop all rows after one.
            return Err(SniffError {
                what: "its lines end in carriage returns alone, which does not go with 'comment'".into(),
                hint: "leave the option out, or give the file newlines: tr '\\r' '\\n' < FILE".into(),
            });
        }
        let mut dialect = told.dialect(separator);
        let comment = dialect.comment.or((!told.is_verbatim).then_some(b'#'));
        let above = Preamble::of(text, told.skipped_lines, comment, told.is_verbatim);
        if told.delimiter.is_none() && told.skipped_lines > 0 {
            // The delimiter was sniffed from lines that are skipped, so sniff it again.
            let rest = &text[above.bytes..];
            dialect.delimiter = above.separator.unwrap_or_else(|| guess_delimiter(separator, rest, true));
        }
        if let Some(last) = above.last_comment.filter(|_| told.delimiter.is_none() && above.bytes == text.len()) {
            // Every line begins with `#`.
            dialect.delimiter = above.separator.unwrap_or_else(|| guess_delimiter(separator, &text[last..], true));
        }
        let (mut begin, mut doubt) = match first_record_offset(text, &above, &dialect, told) {
            Ok(begin) => (begin, None),
            Err(doubt) => (above.bytes, Some(doubt)),
        };
        let records = read(&dialect, &text[begin..]);
        dialect.spelling.decimal = told.decimal.unwrap_or_else(|| decimal(&records, dialect.delimiter));
        dialect.is_spaced = !told.is_verbatim && is_spaced(&records, dialect.delimiter);
        if records.is_empty() {
            dialect.skipped_bytes = begin as u64;
            let (has_header, is_presumed, has_broken_quote) = Default::default();
            return Ok(Self { dialect, names: Vec::new(), has_header, width: 0, is_presumed, has_broken_quote, doubt });
        }
        let first = match told.header {
            Some(true) => FirstRecord::Header,
            Some(false) => FirstRecord::Row,
            None => judge_first_record(&records, &dialect.spelling),
        };
        let (has_header, mut width) = (first != FirstRecord::Row, records.width(0));
        let is_presumed = matches!(first, FirstRecord::PresumedHeader | FirstRecord::Ambiguous);
        let mut names = if has_header { header_names(&records) } else { vec![String::new(); common_width(&records)] };
        let is_unclosed = records.len() == 1 && records.is_open();
        let has_broken_quote = has_header && (is_unclosed || records.stray_quote(0).is_some());
        if has_broken_quote {
            doubt = Some(SniffError { what: Self::BROKEN_QUOTE.into(), hint: QUOTE_HINT.into() });
        }
        if has_header {
            let row_width = common_width(&records);
            if told.names.len() == row_width && row_width > width || has_row_names(&records, &text[begin..], &dialect) {
                names.splice(..0, vec![String::new(); row_width - names.len()]);
                width = row_width;
            } else if told.header.is_none() && told.skipped_lines == 0 {
                reject_title(&records, row_width, text, begin, &dialect)?;
            }
            // Names are often given because a file has none.
            let is_given = |name: &String| told.names.iter().any(|given| given.eq_ignore_ascii_case(name));
            let is_renamed = is_presumed && !told.names.is_empty() && !names.iter().any(is_given);
            let is_doubted = is_presumed && names.iter().any(|name| told.doubted_names.contains(name));
            if first == FirstRecord::Ambiguous || is_renamed || is_doubted {
                doubt.get_or_insert_with(|| SniffError {
                    what: format!("the first line may be a header or a row: {}", shorten_value(&names.join(", "))),
                    hint: "say which: read_csv('…', header => true) or read_csv('…', header => false)".into(),
                });
            }
            let unit_lines = unit_lines(&records, &dialect, told).unwrap_or_else(|of_units| {
                doubt.get_or_insert(of_units);
                0
            });
            begin += record_bytes(&dialect, &text[begin..], 1 + unit_lines);
        } else {
            begin = first_row_offset(text, begin, names.len(), dialect.delimiter, told);
        }
        dialect.skipped_bytes = begin as u64;
        dialect.has_blank_rows = names.len() == 1;
        Ok(Self { dialect, names, has_header, width, is_presumed, has_broken_quote, doubt })
    }
}

fn header_names(records: &RecordParser) -> Vec<String> {
    let mut names: Vec<String> = records.fields(0).map(|name| String::from_utf8_lossy(name).trim().into()).collect();
    // Trailing delimiters do not make columns that have neither a name nor values.
    let is_nothing = |at: usize| (1..records.len()).all(|record| records.field(record, at).trim_ascii().is_empty());
    while names.len() > 1 && names.last().is_some_and(String::is_empty) && is_nothing(names.len() - 1) {
        names.pop();
    }
    names
}

/// Whether each row begins with a name for which the header has no column, as R's `write.table` writes it.
///
/// An unquoted delimiter in a value adds a field too, so the names must be quoted or separated by tabs.
fn has_row_names(records: &RecordParser, text: &[u8], dialect: &CsvDialect) -> bool {
    let (width, mut rows, mut seen) = (records.width(0), 1..records.len(), HashSet::new());
    let is_named = |row: usize| !records.field(row, 0).is_empty() && seen.insert(records.field(row, 0));
    if !rows.clone().all(|row| records.width(row) == width + 1) || !rows.clone().all(is_named) {
        return false;
    }
    let cells = Cells { records, spelling: &dialect.spelling };
    let is_quoted = |at: usize| dialect.quote.is_some() && text.get(at).copied() == dialect.quote;
    let are_quoted = is_quoted(0) && is_quoted(record_bytes(dialect, text, 1));
    let are_words = dialect.delimiter == b'\t' && rows.clone().all(|row| !cells.is_value(cells.get(row, 0)));
    // Below a title, the second record is the header.
    let has_value = || records.fields(1).skip(1).any(|field| cells.is_value(str_of(field)));
    rows.any(|row| !cells.get(row, width).is_empty()) && (are_quoted || are_words) && has_value()
}

/// Returns the number of records after the header that are skipped as units.
///
/// # Errors
/// If they look like units, and the query does not say whether they are.
fn unit_lines(records: &RecordParser, dialect: &CsvDialect, told: &CsvOptions) -> Result<usize, SniffError> {
    if told.has_units == Some(false) || told.has_units.is_none() && told.is_all_text {
        return Ok(0);
    }
    let (lines, cells) = (UnitLines::of(records, dialect), Cells { records, spelling: &dialect.spelling });
    if told.has_units == Some(true) {
        // Some files of a table may have no units, or no rows.
        let has_no_value = records.len() > 1 && !records.fields(1).any(|field| cells.is_value(str_of(field).trim()));
        return Ok(lines.count.max(usize::from(has_no_value)));
    }
    if !lines.are_likely() {
        return Ok(0);
    }
    Err(SniffError {
        what: format!("the line below the header seems to hold units: {}", shorten_value(&lines.words.join(", "))),
        hint: "leave it out with read_csv('…', units => true), or read it as a row with units => false".into(),
    })
}

/// Parses the first records of a text that ends at a record boundary.
pub(super) fn read(dialect: &CsvDialect, text: &[u8]) -> RecordParser {
    first_records(dialect, text, true)
}

/// Returns the length of the first `records` of a text.
fn record_bytes(dialect: &CsvDialect, text: &[u8], records: usize) -> usize {
    let taken = RecordParser::new(dialect).push(text, records);
    // The `\r` of a `\r\n` has ended the record, so count the `\n` too.
    taken + usize::from(text[..taken].ends_with(b"\r") && text.get(taken) == Some(&b'\n'))
}

pub(super) fn str_of(field: &[u8]) -> &str {
    std::str::from_utf8(field).unwrap_or("\u{fffd}")
}

/// Infers each column's type from the records starting at `from`.
pub(super) fn types(records: &RecordParser, from: usize, width: usize, spelling: &ValueFormats) -> Vec<DataType> {
    let mut types = vec![DataType::Null; width];
    for record in from..records.len() {
        for (known, field) in types.iter_mut().zip(records.fields(record)) {
            let field = str_of(field);
            if !field.is_empty() && !holds(known, field, spelling) {
                *known = widen_to_hold(known, field, spelling);
            }
        }
    }
    types
}

/// Sniffs the decimal separator.
fn decimal(records: &RecordParser, delimiter: u8) -> DecimalMark {
    if delimiter == b',' {
        return DecimalMark::Point;
    }
    let has = |decimal: DecimalMark, mark: char| {
        let is_such = |field: &[u8]| {
            let field = str_of(field);
            field.contains(mark) && !may_be_thousands(field, mark) && float(field, decimal).is_some()
        };
        (0..records.len()).any(|record| records.fields(record).any(is_such))
    };
    if has(DecimalMark::Comma, ',') {
        DecimalMark::Comma
    } else if delimiter != b';' || has(DecimalMark::Point, '.') {
        DecimalMark::Point
    } else {
        DecimalMark::CommaUnlessThousands
    }
}

/// Fails if a title line precedes the header and would be mistaken for it.
fn reject_title(
    records: &RecordParser,
    width: usize,
    text: &[u8],
    begin: usize,
    dialect: &CsvDialect,
) -> Result<(), SniffError> {
    let named = |record: usize| records.fields(record).filter(|name| !name.trim_ascii().is_empty()).count();
    let is_narrow = records.width(0) < width && records.width(0) == 1;
    // As `Source,Yearly figures`.
    let is_labelled = records.width(0) < width && named(0) <= 2;
    let is_alone = records.width(0) == width && named(0) < width && records.len() > 2;
    if !is_narrow && !is_alone && !is_labelled {
        return Ok(());
    }
    let columns = (1..records.len()).filter(|it| records.width(*it) == width).map(named).max().unwrap_or(width);
    let names_all = |record: &usize| named(*record) == if is_labelled && !is_narrow { columns } else { width };
    let Some(header) = (1..records.len()).filter(|record| records.width(*record) == width).find(names_all) else {
        return Ok(());
    };
    // Rows that are wider than their header have values like the narrow ones before them, or none at all.
    let has_value = |record: usize, column| is_number(str_of(records.field(record, column)));
    let has_values = |record: usize| records.fields(record).map(str_of).any(|field| is_number(field) || is_date(field));
    let is_row = header == 1 && has_values(header)
        || (0..records.width(header - 1).min(width)).any(|at| has_value(header, at) && has_value(header - 1, at))
        || !(header..records.len()).any(has_values);
    if !is_narrow && is_labelled && (named(header) <= records.width(0) || is_row) {
        return Ok(());
    }
    if is_alone {
        // The candidate must look like a header: one of its fields does not fit the type of the rows below.
        let below = types(records, header + 1, width, &dialect.spelling);
        let names = records.fields(header).map(str_of);
        let is_header = names.zip(&below).any(|(name, known)| {
            !matches!(known, DataType::Null | DataType::Utf8View) && !holds(known, name, &dialect.spelling)
        });
        if !is_header {
            return Ok(());
        }
    }
    let mut above = begin + RecordParser::new(dialect).push(&text[begin..], header);
    above += text[above..].iter().take_while(|byte| matches!(byte, b'\n' | b'\r')).count();
    let newlines = memchr::memchr_iter(b'\n', &text[..above]).count();
    let lines = if newlines == 0 { memchr::memchr_iter(b'\r', &text[..above]).count() } else { newlines };
    let title = String::from_utf8_lossy(records.field(0, 0)).trim().to_owned();
    Err(SniffError {
        what: format!("it begins with '{title}', which looks like a title above the line that names the columns"),
        hint: format!("say how many lines to skip: read_csv('…', skip => {lines})"),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(text: &str) -> Result<SniffedHeader, SniffError> {
        SniffedHeader::of(text.as_bytes(), separator("x.csv", text.as_bytes(), true), &CsvOptions::default())
    }

    fn check(text: &str, delimiter: char, names: &[&str], rest: &str) {
        let head = of(text).unwrap();
        assert_eq!(char::from(head.dialect.delimiter), delimiter, "{text:?}");
        assert_eq!(head.names, names, "{text:?}");
        assert_eq!(&text[head.dialect.skipped_bytes as usize..], rest, "{text:?}");
    }

    #[test]
    fn the_separator_is_found_by_the_fields_that_it_makes() {
        check("a,b\n1,2\n", ',', &["a", "b"], "1,2\n");
        check("day;rate\r\n2026-01-05;4,2875\r\n", ';', &["day", "rate"], "2026-01-05;4,2875\r\n");
        check("id|city\n1|Oslo, N\n2|Rome\n", '|', &["id", "city"], "1|Oslo, N\n2|Rome\n");
        check("a\tb\n1\t2,5\n", '\t', &["a", "b"], "1\t2,5\n");
        check("a,b\n1;2,3\n4,5\n", ',', &["a", "b"], "1;2,3\n4,5\n");
        check("name,note\nx,\"a;b\"\ny,\"c;d\"\n", ',', &["name", "note"], "x,\"a;b\"\ny,\"c;d\"\n");
        check("1,5;2,5\n3,5;4,5\n", ';', &["", ""], "1,5;2,5\n3,5;4,5\n");
        check("only\nx\n", ',', &["only"], "x\n");
    }

    #[test]
    fn what_stands_above_the_header_is_passed_over() {
        check("\n\r\na,b\n1,2\n", ',', &["a", "b"], "1,2\n");
        check("sep=;\na;b\n1;2\n", ';', &["a", "b"], "1;2\n");
        check("# by station 7\n# in mm\nx,y\n1,2\n", ',', &["x", "y"], "1,2\n");
        check("#x,y\n1,2\n3,4\n", ',', &["#x", "y"], "1,2\n3,4\n");
        check("#,y\n1,a\n", ',', &["#", "y"], "1,a\n");
        check("a,b,c,\n1,2,3\n4,5,6\n", ',', &["a", "b", "c"], "1,2,3\n4,5,6\n");
        check("a,b,\n1,2,\n4,5,\n", ',', &["a", "b"], "1,2,\n4,5,\n");
        check("a,\"b\nc\"\n1,2\n", ',', &["a", "b\nc"], "1,2\n");
        check("id,state\r1,open\r2,shut\r", ',', &["id", "state"], "1,open\r2,shut\r");
    }

    #[test]
    fn comments_are_refused_where_they_would_take_the_rows_behind_them() {
        let told = CsvOptions { comment: Some(b'#'), ..CsvOptions::default() };
        assert!(SniffedHeader::of(b"a,b\r1,2\r#x\r3,4\r", b',', &told).unwrap_err().what.contains("carriage returns"));
        assert!(SniffedHeader::of(b"a,b\r\n1,2\r\n#x\r\n3,4\r\n", b',', &told).is_ok());
    }

    #[test]
    fn a_first_row_of_values_is_no_header() {
        for (text, has_header) in [
            ("1,20.5,2026-01-01\n2,30.5,2026-01-02\n", false),
            ("1,2\n3,4\n", false),
            ("Ada,30\nIvo,25\n", false),
            ("2026-01-15,ann,7.5\n2026-01-16,bo,8\n", false),
            ("2026-01-15,ann,sick\n2026-01-16,bo,8\n", false),
            ("2026-01-15 08:00:00,ann\n2026-01-16,bo\n", false),
            ("7,ann,NA\n9,bo,8\n", false),
            ("7.5\n8\n6\n", false),
            ("1,ann,01234\n2,bo,53111\n", false),
            ("1,ann,1e3\n2,bo,5\n", false),
            ("region,01,04,07,10\nNord,5,6,7,8\n", true),
            ("name,0.5,0.9\nann,1,2\n", true),
            ("name,age\nIvo,25\n", true),
            ("name,city\nIvo,Oslo\n", true),
            ("region,2024,2025\nNord,5,6\n", true),
            ("2024,2025\n5,6\n", true),
            ("2024,5\n2025,6\n", false),
            ("region,1,2,3\nNord,5,6,7\n", true),
            ("1,2,3\n", false),
            ("region,2024,2025\n", true),
            ("ann,30,01234\nbob,41,56789\n", false),
            ("ann,01234\nbob,02345\n", false),
            ("ann,true\nbob,false\n", false),
            ("ann,7.5\nbob,8\n", false),
            ("id,1.5\n7,2.5\n", true),
            ("01/15/2026,Salary,\"2,400.00\"\n01/16/2026,Rent,\"-1,200.00\"\n", false),
            ("Salary,\"2,400.00\"\nTea,-3.00\n", false),
            ("2026-01-05T08:00:00Z,in\n2026-01-05T09:00:00Z,out\n", false),
            ("day,amount\n01/16/2026,\"-1,200.00\"\n", true),
            ("size,10%,50%\nS,1.5,2.5\n", true),
            ("item,\"1,000\",$5\nbolt,0.5,4\n", true),
            ("region,2025.1\nn,12.5\ns,NA\n", true),
            ("day,7\n01/16/2026,8\n", true),
            ("region,2024\nNord,\"1,200\"\n", true),
        ] {
            assert_eq!(of(text).unwrap().has_header, has_header, "{text:?}");
        }
    }

    #[test]
    fn a_title_above_the_header_is_told_with_the_lines_to_skip() {
        for (text, lines) in [
            ("Sales 2024\nregion,amount\nNord,5\nOst,6\n", 1),
            ("Sales 2024\n\nregion,amount\nNord,5\nOst,6\n", 2),
            ("\nSales 2024,,\n,,\nregion,amount,day\nNord,5,6\nOst,6,7\n", 3),
            ("Sales 2024,by land,\n\nUpdated,today,\n\nland,code,2024,2025,\na,b,1.5,2,\nc,d,3,4,\n", 4),
            ("Sales 2024,,Costs\nregion,amount,day\nNord,5,6\nOst,6,7\n", 1),
        ] {
            let complaint = of(text).unwrap_err();
            assert!(complaint.what.contains("'Sales 2024'"), "{complaint:?}");
            assert!(complaint.hint.contains(&format!("skip => {lines})")), "{text:?}: {complaint:?}");
        }
        check(",a\n1,2\n3,4\n", ',', &["", "a"], "1,2\n3,4\n");
    }

    #[test]
    fn the_decimal_mark_is_that_of_numbers_that_leave_no_doubt() {
        for (text, decimal) in [
            ("a;b\n1,5;x\n", DecimalMark::Comma),
            ("a;b\n1.5;x\n", DecimalMark::Point),
            ("a;b\n1,234;x\n", DecimalMark::CommaUnlessThousands),
            ("a;b\n1.234;x\n", DecimalMark::CommaUnlessThousands),
            ("a,b\n1.234,x\n", DecimalMark::Point),
        ] {
            assert_eq!(of(text).unwrap().dialect.spelling.decimal, decimal, "{text:?}");
        }
    }
}

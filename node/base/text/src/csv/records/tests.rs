use csv_core::ReadFieldResult;
use proptest::prelude::*;

use super::*;
use crate::csv::Quotes;

/// A record's position, its fields with their quoting, and its stray quote.
type Parsed = (u64, Vec<(String, bool)>, Option<u64>);

fn parse(mut records: RecordParser, text: &str, piece: usize, at_once: usize) -> Vec<Parsed> {
    let mut all = Vec::new();
    let mut take = |records: &mut RecordParser| {
        let texts = records.texts().unwrap();
        for record in 0..records.len() {
            let fields = (0..records.width(record)).map(|at| texts.field_and_quoting(record, at));
            let fields = fields.map(|(text, is_quoted)| (text.to_owned(), is_quoted)).collect();
            all.push((records.position_of(record), fields, records.stray_quote(record)));
        }
        records.clear();
    };
    for mut piece in text.as_bytes().chunks(piece) {
        while !piece.is_empty() {
            piece = &piece[records.push(piece, at_once)..];
            if records.len() == at_once || piece.len() % 2 == 0 {
                take(&mut records);
            }
        }
    }
    records.finish();
    take(&mut records);
    all
}

fn read(text: &str, piece: usize, at_once: usize, syntax: Syntax) -> Vec<Vec<String>> {
    let texts = |(_, fields, _): Parsed| fields.into_iter().map(|(text, _)| text).collect();
    parse(RecordParser::new(syntax), text, piece, at_once).into_iter().map(texts).collect()
}

fn read_with_csv_core(reader: &mut csv_core::Reader, mut text: &[u8]) -> Vec<Vec<String>> {
    reader.reset();
    let (mut records, mut fields, mut field) = (Vec::new(), Vec::new(), Vec::new());
    loop {
        let mut output = [0; 16];
        let (result, read, written) = reader.read_field(text, &mut output);
        text = &text[read..];
        field.extend_from_slice(&output[..written]);
        match result {
            ReadFieldResult::Field { record_end } => {
                fields.push(String::from_utf8(std::mem::take(&mut field)).unwrap());
                records.extend(record_end.then(|| std::mem::take(&mut fields)));
            }
            ReadFieldResult::End => return records,
            ReadFieldResult::InputEmpty | ReadFieldResult::OutputFull => {}
        }
    }
}

/// Returns all texts of six of these characters.
fn short_texts(letters: &[char]) -> impl Iterator<Item = String> {
    let base = letters.len();
    (0..base.pow(6)).map(move |number| (0..6).map(|at| letters[number / base.pow(at) % base]).collect())
}

#[test]
fn every_short_text_has_the_fields_that_csv_core_finds() {
    let mut reader = csv_core::Reader::new();
    for text in short_texts(&['é', ',', '"', '\r', '\n']) {
        assert_eq!(read(&text, 99, 9, Syntax::new(b',')), read_with_csv_core(&mut reader, text.as_bytes()), "{text:?}");
        let (mut quotes, mut records) = (Quotes::new(b','), RecordParser::new(Syntax::new(b',')));
        quotes.advance(text.as_bytes());
        records.push(text.as_bytes(), usize::MAX);
        records.finish();
        assert_eq!(records.is_open(), quotes.is_open(), "{text:?}");
    }
    let syntax = Syntax { escape: Some(b'\\'), comment: Some(b'#'), ..Syntax::new(b',') };
    let mut reader = csv_core::ReaderBuilder::new().escape(syntax.escape).comment(syntax.comment).build();
    for text in short_texts(&['#', ',', '"', '\\', '\n']).map(|text| text + "\n") {
        assert_eq!(read(&text, 2, 9, syntax), read_with_csv_core(&mut reader, text.as_bytes()), "{text:?}");
    }
}

#[test]
fn records_are_the_same_however_the_bytes_are_cut() {
    let text = "a,b\r\n\r\n\"x\ny\",\"5\"\"\"\r# no, record\n1,,\n\n\"\"\nlast";
    let syntax = Syntax { comment: Some(b'#'), ..Syntax::new(b',') };
    let wanted: [&[&str]; 5] = [&["a", "b"], &["x\ny", "5\""], &["1", "", ""], &[""], &["last"]];
    for piece in 1..=text.len() {
        for at_once in [1, 2, 9] {
            assert_eq!(read(text, piece, at_once, syntax), wanted, "in pieces of {piece}");
        }
    }
}

#[test]
fn blank_lines_before_a_record_are_rows_of_a_single_column() {
    for (text, comment) in
        [("\n1\r\n\r\n\n\"x\n\ny\"\r\r2\n\r\n", None), ("\n1\n\n#\r\n\n\"x\n\ny\"\n\n2\n\n#", Some(b'#'))]
    {
        let syntax = Syntax { comment, has_blank_rows: true, ..Syntax::new(b',') };
        for (piece, at_once) in (1..=text.len()).flat_map(|piece| [(piece, 1), (piece, 9)]) {
            assert_eq!(read(text, piece, at_once, syntax).concat(), ["", "1", "", "", "x\n\ny", "", "2"]);
        }
    }
}

#[test]
fn quotes_and_escapes_are_those_of_the_dialect() {
    let syntax = Syntax { quote: Some(b'\''), escape: Some(b'\\'), ..Syntax::new(b';') };
    assert_eq!(read(r"'a;\'b';'c''d';", 3, 9, syntax), [["a;'b", "c'd", ""]]);
    assert_eq!(read("\"a,b\"", 2, 9, Syntax { quote: None, ..Syntax::new(b',') }), [["\"a", "b\""]]);
}

#[test]
fn records_have_their_positions_quoting_and_stray_quotes() {
    let text = "\"\",\r\n\n\"a\"x,\"b\nc\" \n1,\"d\n2,\"e\"\n";
    let field = |text: &str, is_quoted| (text.to_owned(), is_quoted);
    let wanted = [
        (0, vec![field("", true), field("", false)], None),
        (6, vec![field("ax", true), field("b\nc ", true)], None),
        (18, vec![field("1", false), field("d\n2,e\"", true)], Some(20)),
    ];
    for piece in 1..=text.len() {
        assert_eq!(parse(RecordParser::new(Syntax::new(b',')), text, piece, 2), wanted, "in pieces of {piece}");
    }
}

#[test]
fn the_first_record_that_is_not_utf_8_is_named() {
    let mut records = RecordParser::new(Syntax::new(b','));
    records.push(b"a\n\n\"\"\"\"\n\"\"\"\xc3\",\xa9\n\xff\n", usize::MAX);
    assert_eq!(records.texts().err(), Some(2));
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

    #[test]
    fn simple_records_are_read_as_the_state_machine_reads_them(
        text in "(a|é|bcdefghijk|,|,|\n|\r\n|\r|\"|,\"\"|,\"x,\ny\"|\n\"z\",){0,90}",
        piece in prop::sample::select(vec![3, 70, 9999]),
        at_once in 1usize..9,
        has_quotes in prop::bool::weighted(0.8),
        has_blank_rows: bool,
    ) {
        let syntax = Syntax { quote: has_quotes.then_some(b'"'), has_blank_rows, ..Syntax::new(b',') };
        let general = RecordParser { simple: None, ..RecordParser::new(syntax) };
        prop_assert_eq!(parse(RecordParser::new(syntax), &text, piece, at_once), parse(general, &text, 1, 1));
    }

    #[test]
    fn what_is_quoted_is_read_back(rows in prop::collection::vec(prop::collection::vec("[a,\"\r\n]{0,4}", 2..4), 0..6), piece in 1usize..9) {
        let quoted = |field: &String| format!("\"{}\"", field.replace('"', "\"\""));
        let line = |row: &Vec<String>| row.iter().map(quoted).collect::<Vec<_>>().join(",") + "\n";
        let text: String = rows.iter().map(line).collect();
        prop_assert_eq!(read(&text, piece, 2, Syntax::new(b',')), rows);
    }
}

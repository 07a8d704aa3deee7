//! Generated files give their rows back, however they are saved, named, cut and divided.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::select;
use proptest::test_runner::RngSeed;

use super::*;

const NAMES: &[&str] = &["b/a.csv", "b/a.tsv", "b/a.txt", "b/a.jsonl", "b/a"];

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Note {
    id: i32,
    text: Option<String>,
    city: String,
}

#[derive(Debug, Clone, Copy)]
enum Saved {
    Plain,
    Marked,
    Latin1,
    Utf16Marked,
    Utf16BigEndian,
    Gzip,
}

impl Saved {
    const ALL: &[Self] =
        &[Self::Plain, Self::Marked, Self::Latin1, Self::Utf16Marked, Self::Utf16BigEndian, Self::Gzip];

    fn encode(self, text: &str) -> Vec<u8> {
        let marked = format!("\u{feff}{text}");
        match self {
            Self::Plain => text.into(),
            Self::Marked => marked.into(),
            Self::Latin1 => text.chars().map(|letter| letter as u8).collect(),
            Self::Utf16Marked => marked.encode_utf16().flat_map(u16::to_le_bytes).collect(),
            Self::Utf16BigEndian => text.encode_utf16().flat_map(u16::to_be_bytes).collect(),
            Self::Gzip => gzip(text.as_bytes()),
        }
    }
}

/// Some lists are long enough that a boundary is found without reading from the start.
fn notes() -> impl Strategy<Value = Vec<Note>> {
    let text = proptest::option::of("[a1,;|\t\"\r\n #]{0,8}");
    let note = (any::<i32>(), text).prop_map(|(id, text)| Note { id, text, city: "Besançon".into() });
    (vec(note, 0..12), select(&[1, 1, 60][..])).prop_map(|(notes, copies)| vec![notes; copies].concat())
}

fn quote(text: &str) -> String {
    let is_plain = text.starts_with('a') && text.bytes().all(|byte| b"a1\"".contains(&byte));
    if is_plain { text.into() } else { format!("\"{}\"", text.replace('"', "\"\"")) }
}

fn config() -> ProptestConfig {
    let cases = if std::env::var("SHOAL_SEEDS").is_ok_and(|seeds| seeds == "all") { 2_000 } else { 64 };
    ProptestConfig { cases, rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..ProptestConfig::default() }
}

proptest! {
    #![proptest_config(config())]

    #[test]
    fn csv_gives_its_rows_back(
        notes in notes(),
        delimiter in select(&[",", ";", "\t", "|"][..]),
        newline in select(&["\n", "\r\n", "\r"][..]),
        has_last_newline: bool,
        first_column in 0..3usize,
        saved in select(Saved::ALL),
        name in select(NAMES),
        chunks in 1..6usize,
        tasks in 1..12u64,
    ) {
        let fields = |note: &Note| [note.id.to_string(), note.text.as_deref().map(quote).unwrap_or_default(), note.city.clone()];
        let records = [["id", "text", "city"].map(String::from)].into_iter().chain(notes.iter().map(fields));
        let lines = records.map(|mut record| {
            record.rotate_left(first_column);
            record.join(delimiter)
        });
        let bytes = saved.encode(&(Vec::from_iter(lines).join(newline) + if has_last_newline { newline } else { "" }));
        prop_assert_eq!(Stored::new(name, &bytes, bytes.len() / chunks, tasks).csv(CsvOptions::new()), Ok(notes));
    }

    #[test]
    fn json_gives_its_rows_back(notes in notes(), saved in select(Saved::ALL), name in select(NAMES), tasks in 1..12u64) {
        let text: String = notes.iter().map(|note| serde_json::to_string(note).unwrap() + "\n").collect();
        prop_assert_eq!(Stored::new(name, &saved.encode(&text), 200, tasks).json(), Ok(notes));
    }

    #[test]
    fn lines_are_those_of_the_text(text in "[aé\"\r\n]{0,60}", name in select(NAMES), chunk in 2..40usize, tasks in 1..30u64) {
        let lines = Stored::new(name, text.as_bytes(), chunk, tasks).lines().unwrap();
        prop_assert_eq!(lines, Vec::from_iter(text.lines()));
    }

    #[test]
    fn dividing_malformed_csv_never_changes_its_rows(
        text in "\u{feff}?(a,b,c,d\n)?[aé1,;#\"\r\n ]{0,50}",
        name in select(NAMES),
        chunk in 2..40usize,
        tasks in 2..30u64,
    ) {
        let options = CsvOptions::new().null_padding(true);
        let read = |tasks| Stored::new(name, text.as_bytes(), chunk, tasks).csv::<Vec<String>>(options.clone()).ok();
        prop_assert_eq!(read(tasks), read(1));
    }
}

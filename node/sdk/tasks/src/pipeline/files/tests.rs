//! Files are cut by the real chunker, planned, and read split by split.

mod csv;
mod generated;

use std::cell::Cell;
use std::collections::BTreeMap;
use std::io::{Read, Seek, SeekFrom, Write};

use bytes::Bytes;
use shoal_chunker::CutLimits;
use shoal_text::csv::delimiter::HEAD_BYTES;
use shoal_types::{ChunkId, ChunkRef, Format};

use super::splits::{PlannedFile, count_tasks, group_splits};
use super::*;

/// An object in memory.
struct Stored {
    file: FileChunks,
    head: Vec<u8>,
    limits: CutLimits,
    tasks: u64,
    read: ReadChunk,
    fetched_bytes: Rc<Cell<usize>>,
}

#[derive(Debug, PartialEq, Deserialize)]
struct Id {
    id: i64,
}

impl Stored {
    fn whole(bytes: impl AsRef<[u8]>) -> Self {
        Self::new("b/file", bytes.as_ref(), 1 << 20, 1)
    }

    fn new(name: &str, bytes: &[u8], chunk_bytes: usize, tasks: u64) -> Self {
        let limits = CutLimits { target_bytes: chunk_bytes, min_bytes: 1, ..CutLimits::default() };
        let cutter = |format| shoal_chunker::cutter(None, name, format, limits);
        let mut cutter = cutter(Format::of(name, bytes)).or_else(|| cutter(Format::Bytes)).unwrap();
        let cuts = [cutter.push(Bytes::copy_from_slice(bytes)).unwrap(), cutter.finish().unwrap()].concat();
        let mut file =
            FileChunks { name: name.into(), bytes: 0, inline: Bytes::new(), chunks: Vec::new(), remote: None };
        let mut chunks = BTreeMap::new();
        for cut in cuts {
            let id = ChunkId::of(&cut);
            file.chunks.push((file.bytes, ChunkRef { id, bytes: cut.len() as u32 }));
            file.bytes += cut.len() as u64;
            chunks.insert(id, cut);
        }
        let fetched_bytes = Rc::new(Cell::new(0));
        let counter = fetched_bytes.clone();
        let read: ReadChunk = Rc::new(move |id, range| {
            let chunk = &chunks[&id];
            let bytes = range.map_or(chunk.clone(), |(start, end)| chunk.slice(start as usize..end as usize));
            counter.update(|sum| sum + bytes.len());
            Ok(bytes)
        });
        Self { file, head: bytes[..bytes.len().min(HEAD_BYTES)].to_vec(), limits, tasks, read, fetched_bytes }
    }

    fn splits(&self, format: &RowFormat) -> Result<Vec<Split>> {
        let mut file =
            PlannedFile { file: self.file.clone(), format: Format::of(&self.file.name, &self.head), division: None };
        file.division = file.find_division(&self.head, format, self.limits)?;
        let parts = group_splits(&[file], self.tasks)?;
        assert!((1..=self.tasks).contains(&(parts.len() as u64)));
        Ok(parts.iter().flat_map(|part| wire::decode::<Vec<Split>>(&part.description).unwrap()).collect())
    }

    fn rows<T, I: Iterator<Item = Result<T>>>(
        &self,
        format: &RowFormat,
        open: impl Fn(&Split) -> Result<I>,
    ) -> Result<Vec<T>> {
        let mut rows = Vec::new();
        for split in self.splits(format)? {
            rows.extend(open(&split)?.collect::<Result<Vec<_>>>()?);
        }
        Ok(rows)
    }

    fn lines(&self) -> Result<Vec<String>> {
        self.rows(&RowFormat::Lines(TextOptions::new()), |split| Lines::open(split, &self.read, &TextOptions::new()))
    }

    fn json<T: DeserializeOwned>(&self) -> Result<Vec<T>> {
        self.rows(&RowFormat::Json(TextOptions::new()), |split| JsonRows::open(split, &self.read, &TextOptions::new()))
    }

    fn csv<T: DeserializeOwned>(&self, options: CsvOptions) -> Result<Vec<T>> {
        self.rows(&RowFormat::Csv(options.clone()), |split| CsvRows::open(split, &self.read, &options))
    }
}

#[track_caller]
fn assert_fails<T>(result: Result<T>, wanted: &str) {
    let Err(error) = result else { panic!("no error with '{wanted}'") };
    let message = format!("{error}; {}", error.hint());
    assert!(message.contains(wanted), "{message}");
}

fn gzip(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

fn bzip2(bytes: &[u8]) -> Vec<u8> {
    let mut encoder = bzip2::write::BzEncoder::new(Vec::new(), bzip2::Compression::fast());
    encoder.write_all(bytes).unwrap();
    encoder.finish().unwrap()
}

/// A frame of one raw block, for up to 31 bytes.
fn zstd(bytes: &[u8]) -> Vec<u8> {
    let length = bytes.len() as u8;
    [&[0x28, 0xb5, 0x2f, 0xfd, 0x20, length, (length << 3) | 1, 0, 0], bytes].concat()
}

#[test]
fn all_members_of_a_compressed_file_are_read_under_any_name_and_a_truncated_one_fails() {
    for compress in [gzip, bzip2, zstd].into_iter().take(if cfg!(feature = "zstd") { 3 } else { 2 }) {
        let bytes = [compress(b"one\ntw"), compress(b""), compress(b"o\r\nthree")].concat();
        for name in ["b/log", "b/log.gz", "b/log.txt"] {
            assert_eq!(Stored::new(name, &bytes, 7, 4).lines().unwrap(), ["one", "two", "three"]);
        }
        assert_fails(Stored::whole(&bytes[..bytes.len() - 3]).lines(), "damaged or truncated");
    }
    assert_eq!(Stored::new("b/plain.gz", b"PAR1 is text", 7, 4).lines().unwrap(), ["PAR1 is text"]);
}

#[test]
fn a_file_that_is_no_text_names_the_remedy() {
    assert_fails(Stored::whole(b"PAR1\x15\0").lines(), "Sources::sql");
    assert_fails(Stored::whole(b"\xfd7zXZ\0").lines(), "xz");
    if !cfg!(feature = "zstd") {
        assert_fails(Stored::whole(zstd(b"a")).lines(), "features = [\"zstd\"]");
    }
}

#[test]
fn a_failed_read_keeps_its_type_through_the_decompressor() {
    let text: String = (0..400).map(|n| format!("{}\n", n * n)).collect();
    let mut stored = Stored::new("b/log.txt", &gzip(text.as_bytes()), 300, 1);
    let last = stored.file.chunks.last().unwrap().1.id;
    let read = stored.read.clone();
    stored.read = Rc::new(move |id, range| if id == last { Err(Error::Cancelled) } else { read(id, range) });
    assert_eq!(stored.lines(), Err(Error::Cancelled));
}

#[test]
fn json_is_read_as_lines_as_documents_and_as_an_array() {
    for text in [
        "\u{feff}{\"id\":1}\r\n\r\n{\"more\":[],\"id\":2}",
        "{\n \"id\": 1\n}\n{\n \"id\": 2\n}\n",
        "[\n{\"id\":1},\n{\"id\":2}\n]\n",
        "[{\"id\":1}]\n[]\n[{\"id\":2}]\n",
    ] {
        assert_eq!(Stored::new("b/a.json", text.as_bytes(), 5, 5).json(), Ok(vec![Id { id: 1 }, Id { id: 2 }]));
    }
    assert_eq!(Stored::whole("[1,2]\n").json(), Ok(vec![(1, 2)]));
    assert_fails(Stored::whole("{\"id\":1}\n{\n\"id\":\"x\"}\n").json::<Id>(), "b/file: line 3: invalid type");
    assert_fails(Stored::whole("{\"id\":1}\n{\"id\":").json::<Id>(), "line 2: the value");
    assert_fails(Stored::whole("[{\"id\":1},").json::<Id>(), "truncated");
}

#[test]
fn a_record_may_cross_the_end_of_the_window_at_any_byte() {
    let json = "[-1.5e1,\"é\\u00e9\",true] 1234";
    let csv = "\"é\"\"\n\",12\r\n";
    for cut in 1..json.len() {
        let rows = Stored::whole(" ".repeat(HEAD_BYTES - cut) + json).json();
        assert_eq!(rows, Ok(vec![serde_json::json!([-15.0, "éé", true]), 1234.into()]));
    }
    for cut in 1..csv.len() {
        let text = format!("a,b\n{},1\n{csv}", "x".repeat(HEAD_BYTES - 7 - cut));
        assert_eq!(Stored::whole(text).csv::<(String, u8)>(CsvOptions::new()).unwrap()[1..], [("é\"\n".into(), 12)]);
    }
}

#[test]
fn a_whole_file_fetches_only_what_is_read() {
    let bytes = Vec::from_iter(0..=250).repeat(4_000);
    let stored = Stored::new("b/image", &bytes, 300_000, 4);
    let mut file = stored.splits(&RowFormat::WholeFile).unwrap()[0].open(&stored.read);
    for target in [SeekFrom::End(-10), SeekFrom::Start(299_995), SeekFrom::Current(-3)] {
        let at = file.seek(target).unwrap() as usize;
        let mut ten = [0; 10];
        file.read_exact(&mut ten).unwrap();
        assert_eq!(ten, bytes[at..at + 10]);
    }
    assert!(stored.fetched_bytes.get() < 200_000);
    assert!(file.seek(SeekFrom::End(-2_000_000)).is_err());
    file.seek(SeekFrom::End(5)).unwrap();
    assert_eq!(file.read(&mut [0]).unwrap(), 0);
    assert!(file.to_vec().unwrap() == bytes);
}

#[test]
fn some_tens_of_megabytes_make_enough_tasks_for_several_cores() {
    let tasks = |mib: u64| count_tasks(mib << 20, &RowFormat::Lines(TextOptions::new()), CutLimits::default());
    assert_eq!([1, 4, 20, 200, 1_600, 1 << 20].map(tasks), [1, 4, 16, 16, 100, 16_384]);
    let stored = Stored::new("b/a.csv", "a,b\n".repeat(4_000).as_bytes(), 8_000, 16);
    let splits = stored.splits(&RowFormat::Csv(CsvOptions::new())).unwrap();
    assert_eq!(Vec::from_iter(splits.iter().map(|split| split.range.end - split.range.start)), [1_000; 16]);
}

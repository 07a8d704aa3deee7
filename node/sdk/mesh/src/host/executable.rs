//! Identifies the build of an executable without reading all of it.
//!
//! Linkers store a hash of their output in its headers: the GNU build ID of ELF, and the UUID of Mach-O. Stripping
//! keeps it. An ELF file without one is hashed by its loaded segments, which have no debug information.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::sync::OnceLock;

use super::OsRng;

/// The hex digits of a build's name.
const NAME_DIGITS: usize = 16;

/// The bytes that are read of a file's beginning, and of each segment of notes.
const HEAD_BYTES_MAX: u64 = 64 << 10;

/// The beginnings of little-endian files of 64 bits. Any other file is hashed whole.
const ELF_MAGIC: &[u8] = b"\x7fELF\x02\x01";
pub(super) const MACH_O_MAGIC: &[u8] = b"\xcf\xfa\xed\xfe";

const PT_LOAD: usize = 1;
const PT_NOTE: usize = 4;
const NT_GNU_BUILD_ID: usize = 3;
const LC_UUID: usize = 0x1b;

/// An entry of an ELF file's program header table.
pub(super) struct Segment {
    pub(super) kind: usize,
    pub(super) offset: u64,
    pub(super) bytes: u64,
}

/// The name of the running executable's build. The first call blocks.
///
/// If the executable cannot be read, this process counts as a build of its own.
pub fn own_build() -> String {
    static NAME: OnceLock<String> = OnceLock::new();
    let name = NAME.get_or_init(|| {
        // On Linux this is the file that runs, even if a new build has replaced it.
        let running = cfg!(target_os = "linux").then(|| File::open("/proc/self/exe").ok()).flatten();
        let file = running.map_or_else(|| File::open(std::env::current_exe()?), Ok);
        file.and_then(build_of).unwrap_or_else(|error| {
            tracing::warn!(%error, "cannot read this executable; to share pipelines, name it with Tasks::build_name");
            name_of(blake3::hash(&OsRng::key::<32>().unwrap_or_default()))
        })
    });
    name.clone()
}

/// The name under which the peers that run this executable announce their build.
pub fn build_of(mut file: impl Read + Seek) -> io::Result<String> {
    let head = read_head(&mut file, 0, u64::MAX)?;
    if let Some(uuid) = mach_o_uuid(&head) {
        return Ok(name_of(blake3::hash(uuid)));
    }
    let segments = elf_segments(&head).unwrap_or_else(|| vec![Segment { kind: PT_LOAD, offset: 0, bytes: u64::MAX }]);
    for notes in segments.iter().filter(|segment| segment.kind == PT_NOTE) {
        if let Some(id) = gnu_build_id(&read_head(&mut file, notes.offset, notes.bytes)?) {
            return Ok(name_of(blake3::hash(id)));
        }
    }
    let mut hasher = blake3::Hasher::new();
    for loaded in segments.iter().filter(|segment| segment.kind == PT_LOAD) {
        file.seek(SeekFrom::Start(loaded.offset))?;
        hasher.update_reader(file.by_ref().take(loaded.bytes))?;
    }
    Ok(name_of(hasher.finalize()))
}

fn name_of(hash: blake3::Hash) -> String {
    hash.to_hex()[..NAME_DIGITS].to_owned()
}

fn read_head(file: &mut (impl Read + Seek), offset: u64, bytes: u64) -> io::Result<Vec<u8>> {
    let mut head = Vec::new();
    file.seek(SeekFrom::Start(offset))?;
    file.take(bytes.min(HEAD_BYTES_MAX)).read_to_end(&mut head)?;
    Ok(head)
}

pub(super) fn elf_segments(head: &[u8]) -> Option<Vec<Segment>> {
    head.strip_prefix(ELF_MAGIC)?;
    let table = head.get(integer(head, 32, 8)?..)?;
    let entry_bytes = integer(head, 54, 2)?;
    let count = integer(head, 56, 2)?;
    let segment = |index: usize| {
        let entry = table.get(index * entry_bytes..)?;
        let offset = integer(entry, 8, 8)? as u64;
        Some(Segment { kind: integer(entry, 0, 4)?, offset, bytes: integer(entry, 32, 8)? as u64 })
    };
    (0..count).map(segment).collect()
}

fn gnu_build_id(mut notes: &[u8]) -> Option<&[u8]> {
    loop {
        let name_bytes = integer(notes, 0, 4)?;
        let value_bytes = integer(notes, 4, 4)?;
        let (name, rest) = notes.get(12..)?.split_at_checked(name_bytes.next_multiple_of(4))?;
        if name == b"GNU\0" && integer(notes, 8, 4)? == NT_GNU_BUILD_ID {
            return rest.get(..value_bytes);
        }
        notes = rest.get(value_bytes.next_multiple_of(4)..)?;
    }
}

fn mach_o_uuid(head: &[u8]) -> Option<&[u8]> {
    head.strip_prefix(MACH_O_MAGIC)?;
    let mut commands = head.get(32..)?.get(..integer(head, 20, 4)?)?;
    while integer(commands, 0, 4)? != LC_UUID {
        commands = commands.get(integer(commands, 4, 4)?.max(8)..)?;
    }
    commands.get(8..24)
}

/// Reads a little-endian integer of `width` bytes.
pub(super) fn integer(bytes: &[u8], offset: usize, width: usize) -> Option<usize> {
    Some(bytes.get(offset..offset + width)?.iter().rev().fold(0, |value, byte| value << 8 | usize::from(*byte)))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn build(file: &[u8]) -> String {
        build_of(io::Cursor::new(file)).unwrap()
    }

    fn words(words: &[u32]) -> Vec<u8> {
        words.iter().flat_map(|word| word.to_le_bytes()).collect()
    }

    /// A file with two notes, of which the second has this type and value, a word of code, and one that is not loaded.
    fn elf(note_type: u32, note: u32, code: u32, debug: u32) -> Vec<u8> {
        let gnu = u32::from_le_bytes(*b"GNU\0");
        let header = words(&[0x464c_457f, 0x0102, 0, 0, 0, 0, 0, 0, 64, 0, 0, 0, 0, 56 << 16, 2, 0]);
        let segment = |kind, offset, bytes| words(&[kind, 0, offset, 0, 0, 0, 0, 0, bytes, 0, 0, 0, 0, 0]);
        let content = words(&[4, 4, 1, gnu, 0, 4, 4, note_type, gnu, note, code, debug]);
        [header, segment(4, 176, 40), segment(1, 216, 4), content].concat()
    }

    #[test]
    fn the_linkers_hash_alone_names_a_build() {
        assert_eq!(build(&elf(3, 1, 1, 1)), build(&elf(3, 1, 2, 2)));
        assert_ne!(build(&elf(3, 1, 1, 1)), build(&elf(3, 2, 1, 1)));
        let mach_o = |uuid, code| words(&[0xfeed_facf, 0, 0, 0, 2, 32, 0, 0, 2, 8, 0x1b, 24, 0, 0, 0, uuid, code]);
        assert_eq!(build(&mach_o(1, 1)), build(&mach_o(1, 2)));
        assert_ne!(build(&mach_o(1, 1)), build(&mach_o(2, 1)));
    }

    #[test]
    fn without_that_hash_the_code_counts_and_debug_information_does_not() {
        assert_eq!(build(&elf(5, 1, 1, 1)), build(&elf(5, 1, 1, 2)));
        assert_ne!(build(&elf(5, 1, 1, 1)), build(&elf(5, 1, 2, 1)));
        assert_ne!(build(b"\x7fELF\x02\x01 torn"), build(b"\x7fELF\x02\x01 worn"));
    }

    #[test]
    fn a_process_has_the_build_of_its_file() {
        assert_eq!(own_build(), build_of(File::open(std::env::current_exe().unwrap()).unwrap()).unwrap());
    }
}

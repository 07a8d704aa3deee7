//! Reads what a 64-bit ELF executable needs of its machine, and removes its debug information.

use std::fs::File;
use std::io::{self, Read, Seek, SeekFrom};
use std::ops::Range;

use crate::host::executable::{elf_segments, integer};

const PT_INTERP: usize = 3;
const SHT_NOBITS: u32 = 8;
const SHT_GNU_VERNEED: usize = 0x6fff_fffe;
const VER_FLG_WEAK: usize = 2;

/// The offsets of fields in the file's header.
const E_SHOFF: usize = 40;
const E_SHNUM: usize = 60;
const E_SHSTRNDX: usize = 62;

/// The offsets of fields in a section's header.
const SH_TYPE: usize = 4;
const SH_OFFSET: usize = 24;
const SH_SIZE: usize = 32;
const SH_LINK: usize = 40;

type SectionHeader = [u8; 64];

/// The path of the dynamic loader.
pub(super) fn loader(file: &[u8]) -> Option<&str> {
    let segment = elf_segments(file)?.into_iter().find(|segment| segment.kind == PT_INTERP)?;
    string_at(file, segment.offset as usize)
}

/// The highest version of the GNU C library that the loader insists on.
pub(super) fn needed_glibc(file: &[u8]) -> Option<(u32, u32)> {
    let sections = section_headers(file)?;
    let needs = sections.iter().find(|header| integer(*header, SH_TYPE, 4) == Some(SHT_GNU_VERNEED))?;
    let strings = content(file, sections.get(integer(needs, SH_LINK, 4)?)?)?;
    let libraries = linked_entries(content(file, needs)?);
    let versions = libraries.filter_map(|library| library.get(integer(library, 8, 4)?..)).flat_map(linked_entries);
    let required = versions.filter(|version| integer(version, 4, 2).is_some_and(|flags| flags & VER_FLG_WEAK == 0));
    let names = required.filter_map(|version| string_at(strings, integer(version, 8, 4)?));
    names.filter_map(|name| parse_version(name.strip_prefix("GLIBC_")?)).max()
}

/// Reads the first two numbers of a version such as `2.2.5`.
pub(super) fn parse_version(text: &str) -> Option<(u32, u32)> {
    let mut numbers = text.split('.');
    Some((numbers.next()?.parse().ok()?, numbers.next()?.parse().ok()?))
}

/// Reads a file, but leaves zeros in the place of its DWARF sections. They are most of a debug build.
pub(super) fn read_around_debug_sections(file: &mut File) -> io::Result<Vec<u8>> {
    let length = file.metadata()?.len() as usize;
    let mut bytes = vec![0; length];
    let mut load = |bytes: &mut [u8], range: Range<usize>| {
        let part = bytes.get_mut(range.start..range.end.min(length)).unwrap_or_default();
        file.seek(SeekFrom::Start(range.start.min(length) as u64)).and_then(|_| file.read_exact(part))
    };
    load(&mut bytes, 0..size_of::<SectionHeader>())?;
    let mut skipped = Vec::new();
    if bytes.starts_with(b"\x7fELF\x02") {
        let table = integer(&bytes, E_SHOFF, 8).unwrap_or(length);
        load(&mut bytes, table..table.saturating_add(size_of::<SectionHeader>() << 16))?;
        let names = names_header(&bytes).and_then(range_of).unwrap_or_default();
        load(&mut bytes, names)?;
        let sections = section_headers(&bytes).unwrap_or_default().iter();
        skipped.extend(sections.filter(|it| is_debug_section(&bytes, it) == Some(true)).filter_map(range_of));
    }
    skipped.sort_by_key(|range| range.start);
    let mut start = 0;
    for range in skipped.into_iter().chain(std::iter::once(length..length)) {
        load(&mut bytes, start..range.start)?;
        start = range.end;
    }
    Ok(bytes)
}

/// Copies the file without its DWARF sections. The symbols stay, so backtraces still name functions.
///
/// Returns `None` if the file has no such sections, or is not understood.
pub(super) fn without_debug_sections(file: &[u8]) -> Option<Vec<u8>> {
    let loaded_end = elf_segments(file)?.iter().map(|it| it.offset.saturating_add(it.bytes) as usize).max()?;
    let mut sections = section_headers(file)?.to_vec();
    let is_debug = |header: &SectionHeader| is_debug_section(file, header) == Some(true);
    if !sections.iter().any(is_debug) {
        return None;
    }
    let mut copy = file.get(..loaded_end)?.to_vec();
    for header in &mut sections {
        if integer(header, SH_OFFSET, 8)? < loaded_end || integer(header, SH_TYPE, 4)? == SHT_NOBITS as usize {
            continue;
        }
        let kept = if is_debug(header) { &[] } else { content(file, header)? };
        let offset = append_aligned(&mut copy, kept);
        header[SH_OFFSET..][..8].copy_from_slice(&offset.to_le_bytes());
        header[SH_SIZE..][..8].copy_from_slice(&(kept.len() as u64).to_le_bytes());
    }
    let table = append_aligned(&mut copy, sections.as_flattened());
    copy.get_mut(E_SHOFF..E_SHOFF + 8)?.copy_from_slice(&table.to_le_bytes());
    Some(copy)
}

/// Returns the offset of the appended bytes.
fn append_aligned(file: &mut Vec<u8>, bytes: &[u8]) -> u64 {
    let offset = file.len().next_multiple_of(8);
    file.resize(offset, 0);
    file.extend_from_slice(bytes);
    offset as u64
}

/// Follows a list of libraries or of versions. The fourth word of an entry is the distance to the next.
fn linked_entries(first: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::successors(Some(first), |entry| entry.get(integer(entry, 12, 4).filter(|next| *next > 0)?..))
}

fn section_headers(file: &[u8]) -> Option<&[SectionHeader]> {
    file.get(integer(file, E_SHOFF, 8)?..)?.as_chunks().0.get(..integer(file, E_SHNUM, 2)?)
}

fn content<'a>(file: &'a [u8], header: &SectionHeader) -> Option<&'a [u8]> {
    file.get(range_of(header)?)
}

fn range_of(header: &SectionHeader) -> Option<Range<usize>> {
    let start = integer(header, SH_OFFSET, 8)?;
    Some(start..start.checked_add(integer(header, SH_SIZE, 8)?)?)
}

fn names_header(file: &[u8]) -> Option<&SectionHeader> {
    section_headers(file)?.get(integer(file, E_SHSTRNDX, 2)?)
}

fn is_debug_section(file: &[u8], header: &SectionHeader) -> Option<bool> {
    Some(string_at(content(file, names_header(file)?)?, integer(header, 0, 4)?)?.starts_with(".debug_"))
}

fn string_at(bytes: &[u8], offset: usize) -> Option<&str> {
    std::ffi::CStr::from_bytes_until_nul(bytes.get(offset..)?).ok()?.to_str().ok()
}

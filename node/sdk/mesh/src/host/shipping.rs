//! Packs a program's executables into a shipment, and chooses the one that a machine runs.

mod elf;
mod platform;
mod staleness;
#[cfg(all(test, target_os = "linux"))]
mod tests;

use std::fs::File;
use std::io;
use std::path::Path;
use std::time::UNIX_EPOCH;

use bytes::Bytes;
use shoal_runtime::PackedShipment;
use shoal_tasks::Tasks;
use shoal_types::{ChunkId, Error, Executable, Result, Shipment, wire};

pub use self::platform::executable_for_this_machine;
use self::platform::{describe, platform_of};

/// The hex digits of a shipment's id.
const ID_DIGITS: usize = 32;

/// The largest executable, without its debug information.
const EXECUTABLE_BYTES_MAX: usize = 1 << 30;

/// An executable with the contents of its chunks.
type PackedExecutable = (Executable, Vec<Bytes>);

/// Reads and compresses the executables of a program. Returns `None` if it does not ship. It blocks.
pub fn pack(tasks: &Tasks) -> Result<Option<PackedShipment>> {
    let Some(options) = tasks.shipping_options()? else { return Ok(None) };
    let registry = tasks.registry_fingerprint();
    let mut packed = pack_given(&options.executables, tasks.given_build_name())?;
    let path = std::env::current_exe().unwrap_or_default();
    // On Linux this is the file that runs, even if a new build has replaced it.
    let running = if cfg!(target_os = "linux") { Path::new("/proc/self/exe") } else { &path };
    let own = File::open(running).or_else(|_| File::open(&path)).map_err(|error| unreadable(&path, &error))?;
    let built = own.metadata().and_then(|metadata| metadata.modified()).unwrap_or(UNIX_EPOCH);
    if cfg!(unix) && !packed.iter().any(|(given, _)| platform::is_native(&given.platform)) {
        if cfg!(debug_assertions) {
            tracing::warn!("shipping a debug build, which is large and may run ten times slower; use --release");
        }
        packed.push(pack_file(own, &path, Some(registry.functions))?);
    }
    packed.sort_by_key(|(executable, _)| executable.hash);
    let (executables, pieces): (Vec<_>, Vec<_>) = packed.into_iter().unzip();
    let id = blake3::hash(&wire::encode(&(&executables, registry.names, options.limits, &options.variables))?);
    let shipment = Shipment {
        id: id.to_hex()[..ID_DIGITS].to_owned(),
        program: path.file_stem().unwrap_or_default().to_string_lossy().trim_end_matches(" (deleted)").to_owned(),
        built_ms: built.duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64,
        executables,
        registry: registry.names,
        limits: options.limits,
        variables: options.variables.clone(),
    };
    Ok(Some(PackedShipment { shipment, pieces }))
}

/// Decompresses the content of one chunk of an executable.
pub fn unpack_piece(content: &[u8]) -> Result<Vec<u8>> {
    lz4_flex::block::decompress(content, Executable::PIECE_BYTES).map_err(|error| {
        Error::invalid(format!("the shipped executable cannot be unpacked: {error}"), "run the program again")
    })
}

/// Packs the files of [`Tasks::executable`].
fn pack_given(paths: &[impl AsRef<Path>], build_name: Option<&str>) -> Result<Vec<PackedExecutable>> {
    let mut packed: Vec<PackedExecutable> = Vec::new();
    for path in paths.iter().map(AsRef::as_ref) {
        let file = File::open(path).map_err(|error| unreadable(path, &error))?;
        staleness::check_up_to_date(path, build_name)?;
        let (executable, pieces) = pack_file(file, path, None)?;
        let platform = describe(&executable.platform);
        if packed.iter().any(|(earlier, _)| describe(&earlier.platform) == platform) {
            let what = format!("'{}' is a second executable for {platform}", path.display());
            return Err(Error::invalid(what, "give Tasks::executable one file for each platform"));
        }
        packed.push((executable, pieces));
    }
    Ok(packed)
}

fn pack_file(mut file: File, path: &Path, functions: Option<u64>) -> Result<PackedExecutable> {
    let content = elf::read_around_debug_sections(&mut file).map_err(|error| unreadable(path, &error))?;
    let platform = platform_of(&content).ok_or_else(|| {
        let what = format!("'{}' is not an executable for a platform of shoal up", path.display());
        Error::invalid(what, "build it for 64-bit Linux or macOS, such as with --target x86_64-unknown-linux-gnu")
    })?;
    let content = elf::without_debug_sections(&content).unwrap_or(content);
    if content.len() > EXECUTABLE_BYTES_MAX {
        let what = format!("'{}' exceeds the limit of {} MiB", path.display(), EXECUTABLE_BYTES_MAX >> 20);
        return Err(Error::invalid(what, "build it with --release, and send large data through Mesh::broadcast"));
    }
    let hash = ChunkId::from_bytes(*blake3::hash(&content).as_bytes());
    let executable = Executable { platform, hash, bytes: content.len() as u64, chunks: Vec::new(), functions };
    Ok((executable, compress(&content)?))
}

/// Compresses each piece by itself, on all cores.
fn compress(content: &[u8]) -> Result<Vec<Bytes>> {
    // Without optimization, compressing takes longer than sending.
    if cfg!(debug_assertions) {
        return Ok(content.chunks(Executable::PIECE_BYTES).map(literal_block).collect());
    }
    let share_bytes = content.len().div_ceil(super::cores()).next_multiple_of(Executable::PIECE_BYTES);
    let compress_share = |share: &[u8]| -> Vec<Bytes> {
        let blocks = share.chunks(Executable::PIECE_BYTES).map(lz4_flex::block::compress);
        blocks.map(|block| block.into_boxed_slice().into()).collect()
    };
    std::thread::scope(|scope| {
        let threads: Vec<_> = content.chunks(share_bytes).map(|share| scope.spawn(|| compress_share(share))).collect();
        let shares: std::thread::Result<Vec<_>> = threads.into_iter().map(|thread| thread.join()).collect();
        shares.map(|shares| shares.concat()).map_err(|_| Error::bug("compressing an executable panicked"))
    })
}

/// An LZ4 block that holds its content as one run of literals.
fn literal_block(content: &[u8]) -> Bytes {
    let length = match content.len().checked_sub(15) {
        None => vec![(content.len() as u8) << 4],
        Some(more) => [vec![0xf0], vec![0xff; more / 255], vec![(more % 255) as u8]].concat(),
    };
    [&length, content].concat().into()
}

fn unreadable(path: &Path, error: &io::Error) -> Error {
    let what = format!("cannot read the executable '{}' to ship it: {error}", path.display());
    Error::invalid(what, "build it first; a relative path starts at the working directory")
}

#[cfg(test)]
#[test]
fn a_block_of_literals_of_any_length_is_valid_lz4() {
    for length in (1..600).chain([70_000]) {
        let content = Vec::from_iter((0..length).map(|at| at as u8));
        assert_eq!(lz4_flex::block::decompress(&literal_block(&content), length).unwrap(), content);
    }
}

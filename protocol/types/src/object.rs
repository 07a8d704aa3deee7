//! Objects: names, manifests, and the chunks that they list.

mod etag;
mod format;
mod manifest;
mod name;
mod name_value;
mod packed_chunks;

pub use etag::Etag;
pub use format::Format;
pub use manifest::{ChunkRef, Manifest, ObjectEntry};
pub use name::ObjectName;
pub use name_value::NameValue;

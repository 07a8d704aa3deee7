//! What an actor is an instance of. These types are stored, so a change needs a new format of the head.

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use shoal_types::{Error, ObjectName, ProgramNeeds, Result};

use crate::ShippedCode;

/// The longest name of an actor. Those of its records are longer.
const NAME_BYTES_MAX: usize = 512;

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActorClass {
    pub name: String,
    pub code: ActorCode,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub enum ActorCode {
    /// A type that programs with `shoal-mesh` have. The version is that of the stored state.
    Rust {
        version: u32,
    },
    Program(Box<ActorProgram>),
    Shipped(Box<ShippedCode>),
}

/// A process that runs turns.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ActorProgram {
    /// The id of the stored file that the process finds in its folder.
    pub file: String,
    pub command: String,
    pub memory_bytes_max: u64,
    pub needs: ProgramNeeds,
    /// How long a call may take.
    pub timeout_ms: u64,
    /// A digest of each of its classes, separated by spaces. The actor's own class comes first.
    pub digest: String,
}

/// How to make an actor that does not exist.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Creation {
    pub class: ActorClass,
    pub arguments: Bytes,
}

/// Reads the name of an actor: a bucket, whose rights and quota hold for it, and a key.
pub fn check_name(name: &str) -> Result<ObjectName> {
    let is_path = |name: &ObjectName| name.key().split('/').all(|part| !matches!(part, "" | "." | ".."));
    let parsed = ObjectName::new(name).and_then(ObjectName::for_clients).ok();
    parsed.filter(|parsed| is_path(parsed) && name.len() <= NAME_BYTES_MAX).ok_or_else(|| {
        let shown: String = name.chars().take(120).collect();
        let hint = format!("a name is BUCKET/KEY, such as shop/cart/7, with at most {NAME_BYTES_MAX} bytes");
        Error::invalid(format!("{shown:?} cannot be the name of an actor"), hint)
    })
}

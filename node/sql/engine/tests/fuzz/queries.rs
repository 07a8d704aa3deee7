//! Runs the queries of the targets on an engine with little memory.

use std::cell::RefCell;
use std::sync::Arc;

use shoal_engine::{EngineConfig, cutter};
use shoal_types::{Error, ErrorClass, Format};
use tokio::runtime::{Builder, Runtime};

use crate::mesh::{CUTS, Mesh};

/// A mesh keeps all that it was given, so it is replaced after this number of inputs.
const INPUTS_PER_MESH: usize = 200;

thread_local! {
    static RUNTIME: Runtime = Builder::new_current_thread().enable_all().build().unwrap();
    /// The mesh, and the number of inputs so far.
    static MESH: RefCell<(Option<Arc<Mesh>>, usize)> = const { RefCell::new((None, 0)) };
}

/// A new folder in a mesh, for the files of one input.
pub(super) struct Folder {
    mesh: Arc<Mesh>,
    name: String,
}

impl Folder {
    pub(super) fn new() -> Self {
        MESH.with_borrow_mut(|(mesh, inputs)| {
            if inputs.is_multiple_of(INPUTS_PER_MESH) {
                *mesh = Some(Mesh::with(1, |config| EngineConfig { working_memory_bytes: 64 << 20, ..config }));
            }
            *inputs += 1;
            Self { mesh: mesh.clone().unwrap(), name: format!("b/{inputs}") }
        })
    }

    /// Puts a file, unless the cutter of its format refuses it. Returns whether it did.
    pub(super) fn put(&self, path: &str, bytes: &[u8]) -> bool {
        let name = format!("{}/{path}", self.name);
        let mut cutter = cutter(&name, Format::of_name(&name), CUTS);
        let cut = cutter.push(bytes.to_vec().into()).and_then(|_| {
            while !cutter.finish()?.is_empty() {}
            Ok(())
        });
        cut.map(|()| self.mesh.put(&name, bytes.to_vec())).map_err(check_refusal).is_ok()
    }

    /// Runs a query in which `'@` begins the folder's name. Returns whether it has an answer.
    pub(super) fn query(&self, sql: &str) -> bool {
        let sql = sql.replacen("'@", &format!("'{}", self.name), 1);
        RUNTIME.with(|runtime| runtime.block_on(self.mesh.sql(&sql))).map_err(check_refusal).is_ok()
    }
}

/// Asserts that an error blames the input.
pub(super) fn check_refusal(error: Error) {
    assert!(error.class() == ErrorClass::User, "{error}");
}

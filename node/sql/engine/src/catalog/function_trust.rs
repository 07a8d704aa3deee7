//! Keeps a query from running the Python functions that came with a stranger's folder.
//!
//! Outside a mesh no key guards their files. So `CREATE FUNCTION` leaves a receipt in the user's state folder, which
//! is named after the file's place and holds the hash of its definition.

use std::path::PathBuf;
use std::{env, fs};

use shoal_ports::{TableFile, TableSource};
use shoal_sql::{MacroDefinition, MacroName};
use shoal_types::{Error, Result};

use super::Catalog;

const TRUST_VAR: &str = "SHOAL_TRUST_FUNCTIONS";

impl Catalog<'_> {
    /// Returns the encoded definition of a macro or a function that a query calls.
    pub(crate) async fn read_trusted_macro(&self, name: &MacroName) -> Result<Option<String>> {
        let Some(stored) = self.find_macro(name).await? else { return Ok(None) };
        let (encoded, file) = (self.read_macro_file(&stored).await?, &stored.file);
        if file.manifest().is_some()
            || env::var(TRUST_VAR).is_ok_and(|value| value == "1")
            || MacroDefinition::decode(&encoded)?.parse()?.python.is_none()
            || receipt_of(file).and_then(|path| fs::read_to_string(path).ok()) == Some(definition_hash(&encoded))
        {
            return Ok(Some(encoded));
        }
        let what = format!("{name} would run Python code, and this account has no record of creating it here");
        Err(Error::invalid(what, format!("read it with SHOW FUNCTIONS; if you trust it, set {TRUST_VAR}=1")))
    }

    /// Notes that this account has stored a function.
    pub(crate) async fn trust_function(&self, name: &MacroName, encoded: &str) {
        // Without a receipt the function is stored all the same, and its first call tells what to do.
        if let Some(path) = self.find_macro(name).await.ok().flatten().and_then(|stored| receipt_of(&stored.file)) {
            let folder = path.parent().map_or(Ok(()), fs::create_dir_all);
            let _ = folder.and_then(|()| fs::write(&path, definition_hash(encoded)));
        }
    }
}

fn receipt_of(file: &TableFile) -> Option<PathBuf> {
    let place = match &file.source {
        TableSource::Object(..) => return None,
        TableSource::Local { path, .. } => hash(fs::canonicalize(path).ok()?.as_os_str().as_encoded_bytes()),
        TableSource::Remote(remote) => hash(remote.url.as_bytes()),
    };
    let folder = |name: &str| env::var_os(name).map(PathBuf::from).filter(|path| path.is_absolute());
    let state = folder("XDG_STATE_HOME").or_else(|| Some(env::home_dir()?.join(".local/state")))?;
    Some(state.join("shoal/functions").join(place))
}

/// A receipt stays valid if another account runs the same statement again.
fn definition_hash(encoded: &str) -> String {
    hash(MacroDefinition::without_creation_id(encoded).as_bytes())
}

fn hash(bytes: &[u8]) -> String {
    blake3::hash(bytes).to_string()
}

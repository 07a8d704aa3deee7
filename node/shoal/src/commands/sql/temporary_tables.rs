//! Keeps the rows of a script's temporary tables: in Arrow files, and for a mesh in objects too.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use shoal_cli::failover::Failover;
use shoal_cli::failure::Failure;
use shoal_cli::random;
use shoal_cli::transfer::{self, Source, Upload};
use shoal_gateway::{Client, ClientError};
use shoal_types::{Format, ObjectName, PutCondition};
use tempfile::TempDir;

/// Where the objects are. The Python client keeps its data frames there too.
const BUCKET: &str = "shoal-frames";

/// An object that a killed client has left behind goes after this time.
const LIFETIME_MAX: Duration = Duration::from_secs(24 * 3600);

/// The rows of one table. Its file goes with it.
pub(super) struct TableRows {
    folder: TempDir,
    /// `None` if no mesh has the rows, so that this process runs the statements that read them.
    object: Option<ObjectName>,
}

impl TableRows {
    pub(super) fn new() -> Result<Self, Failure> {
        let folder = tempfile::Builder::new().prefix("shoal-").tempdir();
        Ok(Self {
            folder: folder.map_err(|error| Failure::file("write", &std::env::temp_dir(), &error))?,
            object: None,
        })
    }

    pub(super) fn file(&self) -> PathBuf {
        self.folder.path().join("rows.arrow")
    }

    /// Gives the mesh the rows of the finished file.
    pub(super) async fn upload(&mut self, mesh: &Failover) -> Result<(), Failure> {
        let folder = mesh.ask(async |client| folder_for(&client).await).await?;
        let object = ObjectName::new(format!("{folder}{}.arrow", random::request_id()?))?;
        mesh.ask(async |client| put(&client, &object, &self.file()).await).await.map_err(|error| {
            let failure = Failure::from(error).about("storing a temporary table");
            failure.hinting("CREATE VIEW names a query, and stores nothing")
        })?;
        self.object = Some(object);
        remove_stale(&mesh.client(), &folder).await;
        Ok(())
    }
}

/// The temporary tables of a session that hold rows, by their names in lowercase.
#[derive(Default)]
pub(super) struct TemporaryTables(Mutex<BTreeMap<String, TableRows>>);

impl TemporaryTables {
    /// Adds a table, or replaces one.
    pub(super) async fn insert(&self, name: String, rows: TableRows, mesh: Option<&Failover>) {
        let replaced = self.tables().insert(name, rows);
        remove(replaced, mesh).await;
    }

    /// Removes all tables but the wanted ones.
    pub(super) async fn retain(&self, is_wanted: impl Fn(&str) -> bool, mesh: Option<&Failover>) {
        let unwanted: Vec<_> = self.tables().extract_if(.., |name, _| !is_wanted(name)).map(|(_, rows)| rows).collect();
        remove(unwanted, mesh).await;
    }

    /// Whether a name is that of a table whose rows no mesh has.
    pub(super) fn is_local(&self, name: &str) -> bool {
        self.tables().get(&name.to_lowercase()).is_some_and(|rows| rows.object.is_none())
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.tables().contains_key(&name.to_lowercase())
    }

    /// Returns what the temporary ones among these names stand for, on the mesh or in this process.
    pub(super) fn places(&self, names: impl FnOnce() -> Vec<String>, is_on_mesh: bool) -> BTreeMap<String, String> {
        let tables = self.tables();
        let place = |name: String| {
            let rows = tables.get(&name.to_lowercase())?;
            let object = rows.object.as_ref().filter(|_| is_on_mesh);
            Some((name, object.map_or_else(|| rows.file().to_string_lossy().into_owned(), ToString::to_string)))
        };
        if tables.is_empty() { BTreeMap::new() } else { names().into_iter().filter_map(place).collect() }
    }

    fn tables(&self) -> MutexGuard<'_, BTreeMap<String, TableRows>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A key that reaches only some buckets uses the first of them.
async fn folder_for(client: &Client) -> Result<String, ClientError> {
    let buckets = client.own_key().await?.and_then(|key| key.buckets).unwrap_or_default();
    Ok(match buckets.first().filter(|_| buckets.iter().all(|bucket| bucket != BUCKET)) {
        Some(first) => format!("{first}/_{BUCKET}/"),
        None => format!("{BUCKET}/"),
    })
}

async fn put(client: &Client, object: &ObjectName, file: &Path) -> Result<(), ClientError> {
    let progress = transfer::status_line();
    let body = Upload::new(Source::File(file.to_owned())).open(progress.clone()).await?;
    let stored = client.put(object, Some(Format::Arrow), &PutCondition::Always, body).await;
    progress.finish_and_clear();
    stored.map(drop)
}

/// An object that cannot be removed now goes as a stale one.
async fn remove(tables: impl IntoIterator<Item = TableRows>, mesh: Option<&Failover>) {
    let Some(mesh) = mesh else { return };
    for object in tables.into_iter().filter_map(|rows| rows.object) {
        let _ = mesh.client().remove(&object, &PutCondition::Always).await;
    }
}

async fn remove_stale(client: &Client, folder: &str) {
    let Ok(page) = client.list(folder, None).await else { return };
    let is_stale = |ms| (UNIX_EPOCH + Duration::from_millis(ms) + LIFETIME_MAX) < SystemTime::now();
    for stale in page.objects.into_iter().filter(|object| is_stale(object.modified_ms)) {
        if let Ok(name) = ObjectName::new(stale.name) {
            let _ = client.remove(&name, &PutCondition::Always).await;
        }
    }
}

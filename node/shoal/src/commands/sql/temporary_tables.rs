//! Keeps the rows of a script's temporary tables.
//!
//! A copy is an Arrow file, which holds every type; for a mesh it is an object too. Its first change makes a Delta
//! table of it, so that the statement means what it means for a stored table.
//!
//! Rows that a rollback may bring back are never changed: the first change after BEGIN or a savepoint goes to a new
//! table. As the transaction creates that, it does not count as an existing table that it may change.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::{Mutex, MutexGuard};
use shoal_cli::answer::{OutputFormat, RowFormat, Sink};
use shoal_cli::failure::Failure;
use shoal_cli::random;
use shoal_engine::{NamedQueries, ScriptStatement, TableCopy, TableWrite, TransactionControl};
use shoal_gateway::parse_request_id;
use shoal_types::{Error, RequestId};
use tokio::sync::OnceCell;

use super::scratch::{LocalScratch, MeshScratch};
use super::session::Session;

/// The temporary tables of a session that hold rows.
#[derive(Default)]
pub(super) struct TemporaryTables {
    /// By their names in lowercase.
    tables: Mutex<BTreeMap<String, TableRows>>,
    /// The state at BEGIN, and at each savepoint.
    saved: Mutex<Vec<SavedNames>>,
    here: OnceCell<LocalScratch>,
    on_mesh: OnceCell<MeshScratch>,
    /// How many places have been named.
    places: AtomicU64,
    /// The request id of a script that writes. Its tables stay on the mesh, where a repeat finds them: the writes that
    /// are missing need the rows from before those that were made.
    script: Option<RequestId>,
}

struct SavedNames {
    savepoint: Option<String>,
    named: NamedQueries,
    tables: BTreeMap<String, TableRows>,
}

/// Where the rows of a table are: in a file, or in a folder whose name ends with a slash.
#[derive(Clone, Default, PartialEq)]
struct TableRows {
    here: Option<String>,
    /// `None` if no mesh has the rows, so that this process runs the statements that read them.
    on_mesh: Option<String>,
}

impl TableRows {
    fn folder(&self) -> Option<&String> {
        self.on_mesh.iter().chain(&self.here).find(|place| place.ends_with('/'))
    }
}

impl TemporaryTables {
    pub(super) fn of_script(script: Option<RequestId>) -> Self {
        Self { script, ..Self::default() }
    }

    /// Runs the query of a table, and keeps its rows for the statements that follow.
    pub(super) async fn copy(&self, session: &Session, table: TableCopy) -> Result<(), Failure> {
        let file = format!("{}.arrow", self.new_name(&table.query.sql)?);
        let mesh = self.scratch_for(session, &table.query).await?;
        let mut rows = TableRows { here: None, on_mesh: mesh.map(|mesh| mesh.path(&file)) };
        match mesh {
            Some(mesh) if self.script.is_some() && mesh.has(&file).await? => session.skip_job(),
            _ => {
                let path = self.local_path(&file).await?;
                let format = OutputFormat::choose(Some(RowFormat::Arrow), None)?;
                let mut sink = Sink::new(format, Some(PathBuf::from(&path)));
                session.answer_into(&table.query, &mut sink).await?;
                sink.finish()?;
                if let Some(mesh) = mesh {
                    mesh.put(&file, path.as_ref())
                        .await
                        .map_err(|failure| failure.about("storing a temporary table"))?;
                }
                rows.here = Some(path);
            }
        }
        self.insert(table.name, rows).await;
        Ok(())
    }

    /// Runs a statement that declares or changes a table.
    pub(super) async fn write(
        &self,
        session: &Session,
        write: TableWrite,
        named: &NamedQueries,
    ) -> Result<(), Failure> {
        let known = self.tables().get(&write.name).cloned().unwrap_or_default();
        let folder = match known.folder().cloned() {
            _ if write.creates => return self.create(session, &write, named).await.map(drop),
            Some(_) if self.is_saved(&known) => self.clone_table(session, &write, known).await?,
            Some(folder) => folder,
            None => self.create(session, &write.copying_table(), named).await?,
        };
        session.answer(&named.within(&write.at(&folder)), None).await.map(drop)
    }

    /// Runs a CREATE TABLE in a new folder, and returns that.
    async fn create(&self, session: &Session, write: &TableWrite, named: &NamedQueries) -> Result<String, Failure> {
        let anywhere = named.within(&write.at("temporary/"));
        // Errors name the folder. The hidden one above it keeps it out of listings of tables.
        let word: String = write.name.chars().filter(|sign| sign.is_alphanumeric() || *sign == '_').collect();
        let name = format!("_{}/temp-{word}/", self.new_name(&anywhere.sql)?);
        let rows = match self.scratch_for(session, &anywhere).await? {
            Some(mesh) => TableRows { here: None, on_mesh: Some(mesh.path(&name)) },
            None => TableRows { here: Some(self.local_path(&name).await?), on_mesh: None },
        };
        let folder = rows.folder().cloned().unwrap_or_default();
        session.answer(&named.within(&write.at(&folder)), None).await?;
        self.insert(write.name.clone(), rows).await;
        Ok(folder)
    }

    /// Moves a table to a clone beside its folder, and returns that.
    async fn clone_table(&self, session: &Session, write: &TableWrite, mut rows: TableRows) -> Result<String, Failure> {
        let old = rows.folder().cloned().unwrap_or_default();
        let [_, table, _, root] = old.rsplitn(4, '/').collect::<Vec<_>>()[..] else {
            return Err(Error::bug(format!("'{old}' is no folder of a temporary table")).into());
        };
        let new = format!("{root}/_{}/{table}/", self.new_name(&old)?);
        let sql = format!("CREATE TABLE '{}' CLONE '{}'", new.replace('\'', "''"), old.replace('\'', "''"));
        session.answer(&ScriptStatement { sql, line: 1 }, None).await?;
        rows.here.iter_mut().chain(&mut rows.on_mesh).for_each(|place| place.clone_from(&new));
        self.insert(write.name.clone(), rows).await;
        Ok(new)
    }

    /// Does to the temporary names what a statement has done to the transaction.
    pub(super) async fn follow(&self, control: &TransactionControl, named: &mut NamedQueries) {
        let unused: Vec<TableRows> = {
            let (mut tables, mut saved) = (self.tables(), self.saved());
            let before = tables.clone();
            let mut save =
                |savepoint| saved.push(SavedNames { savepoint, named: named.clone(), tables: before.clone() });
            let savepoint = match control {
                TransactionControl::Begin(_) => return save(None),
                TransactionControl::Savepoint(name) => return save(Some(name.clone())),
                TransactionControl::Release(name) | TransactionControl::RollbackTo(name) => Some(name),
                _ => None,
            };
            let at = saved.iter().rposition(|it| it.savepoint.as_ref() == savepoint);
            let kept = match (control, at) {
                (TransactionControl::Commit | TransactionControl::Release(_), Some(at)) => at,
                (TransactionControl::Rollback | TransactionControl::RollbackTo(_), Some(at)) => {
                    (*named, *tables) = (saved[at].named.clone(), saved[at].tables.clone());
                    at + usize::from(savepoint.is_some())
                }
                (TransactionControl::DiscardTemporary, _) => {
                    (*named, *tables) = Default::default();
                    saved.len()
                }
                _ => return,
            };
            let all = saved.drain(kept..).map(|it| it.tables).chain([before]).flat_map(BTreeMap::into_values);
            all.filter(|rows| tables.values().all(|used| used != rows)).collect()
        };
        for rows in unused {
            self.remove(rows).await;
        }
    }

    /// Whether the key allows a copy of a query's rows.
    pub(super) async fn may_copy(&self, session: &Session, query: &ScriptStatement) -> Result<bool, Failure> {
        Ok(self.scratch_for(session, query).await?.is_none_or(|mesh| !mesh.is_read_only))
    }

    /// Removes all tables but the wanted ones.
    pub(super) async fn retain(&self, is_wanted: impl Fn(&str) -> bool) {
        let unwanted: Vec<_> = self.tables().extract_if(.., |name, _| !is_wanted(name)).map(|(_, rows)| rows).collect();
        for rows in unwanted {
            self.remove(rows).await;
        }
    }

    /// Removes all tables, and what killed commands have left on the mesh.
    pub(super) async fn close(&self) {
        self.retain(|_| false).await;
        if let Some(mesh) = self.on_mesh.get() {
            mesh.remove_stale().await;
        }
    }

    /// Whether a name is that of a table whose rows no mesh has.
    pub(super) fn is_local(&self, name: &str) -> bool {
        self.tables().get(&name.to_lowercase()).is_some_and(|rows| rows.on_mesh.is_none())
    }

    /// Whether a name is that of a table whose rows are on this machine, or the path of such rows.
    pub(super) fn has_rows_here(&self, name: &str) -> bool {
        self.tables().get(&name.to_lowercase()).is_some_and(|rows| rows.here.is_some())
            || self.here.get().is_some_and(|here| name.starts_with(&here.path("")))
    }

    /// Whether a statement of [`Self::write`] writes such a table.
    pub(super) fn is_local_write(&self, statement: &ScriptStatement) -> bool {
        self.here.get().is_some_and(|here| statement.sql.contains(&here.path("_").replace('\'', "''")))
    }

    pub(super) fn contains(&self, name: &str) -> bool {
        self.tables().contains_key(&name.to_lowercase())
    }

    /// Returns what the temporary ones among these names stand for, on the mesh or in this process.
    pub(super) fn places(&self, names: impl FnOnce() -> Vec<String>, is_on_mesh: bool) -> BTreeMap<String, String> {
        let tables = self.tables();
        let place = |name: String| {
            let TableRows { here, on_mesh } = tables.get(&name.to_lowercase())?.clone();
            Some((name, if is_on_mesh { on_mesh.or(here) } else { here.or(on_mesh) }?))
        };
        if tables.is_empty() { BTreeMap::new() } else { names().into_iter().filter_map(place).collect() }
    }

    /// A repeat of a script gives the same statement the same name.
    fn new_name(&self, sql: &str) -> Result<RequestId, Failure> {
        let number = self.places.fetch_add(1, Ordering::Relaxed);
        Ok(self.script.map_or_else(random::request_id, |id| parse_request_id(&format!("{id}/{number}/{sql}")))?)
    }

    /// Returns the mesh's folder, if the mesh runs this statement.
    async fn scratch_for(
        &self,
        session: &Session,
        statement: &ScriptStatement,
    ) -> Result<Option<&MeshScratch>, Failure> {
        let Some(mesh) = session.failover_for(statement) else { return Ok(None) };
        self.on_mesh.get_or_try_init(|| MeshScratch::open(mesh)).await.map(Some)
    }

    async fn local_path(&self, name: &str) -> Result<String, Failure> {
        Ok(self.here.get_or_try_init(async || LocalScratch::create()).await?.path(name))
    }

    async fn insert(&self, name: String, rows: TableRows) {
        let replaced = self.tables().insert(name, rows);
        self.remove(replaced.unwrap_or_default()).await;
    }

    async fn remove(&self, rows: TableRows) {
        if self.is_saved(&rows) {
            return;
        }
        if let Some(path) = rows.here {
            let _ = std::fs::remove_file(&path).or_else(|_| std::fs::remove_dir_all(&path));
        }
        if let (Some(prefix), Some(mesh), None) = (rows.on_mesh, self.on_mesh.get(), self.script) {
            mesh.remove_below(&prefix).await;
        }
    }

    fn is_saved(&self, rows: &TableRows) -> bool {
        self.saved().iter().any(|saved| saved.tables.values().any(|it| it == rows))
    }

    fn saved(&self) -> MutexGuard<'_, Vec<SavedNames>> {
        self.saved.lock()
    }

    fn tables(&self) -> MutexGuard<'_, BTreeMap<String, TableRows>> {
        self.tables.lock()
    }
}

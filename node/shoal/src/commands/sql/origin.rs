//! Says whether a statement read the mesh or local files, since one name may exist in both.

use shoal_cli::failure::Failure;
use shoal_cli::terminal::printable;
use shoal_engine::is_database_url;
use shoal_gateway::Client;
use shoal_host::SystemFiles;
use shoal_ports::LocalFiles;
use shoal_types::{is_remote_url, shown_url};

use super::pipes::Pipes;

/// The place that a statement's tables are read from.
pub(crate) struct Origin {
    /// The tables, as the statement names them.
    pub(crate) tables: Vec<String>,
    /// The peer that answers. `None` if this process does.
    pub(crate) peer: Option<String>,
    /// Whether a peer is available, even if it was not asked.
    pub(crate) has_mesh: bool,
}

impl Origin {
    /// Describes the origin in one line. `None` if no table was read.
    pub(super) fn describe(&self) -> Option<String> {
        if self.tables.is_empty() {
            return None;
        }
        let tables = self.tables.iter().map(|table| shown_url(table)).collect::<Vec<_>>().join(", ");
        let tables = printable(&tables);
        let are_urls = self.tables.iter().all(|table| is_remote_url(table) || is_database_url(table));
        Some(match &self.peer {
            Some(_) if are_urls => format!("{tables}: read by the mesh; with --local, by this process"),
            None if are_urls => format!("{tables}: read by this process"),
            Some(_) if self.tables.iter().any(|table| is_file(table)) => {
                format!("{tables}: read from the mesh; here are files of that name, which --local reads")
            }
            Some(_) => format!("{tables}: read from the mesh"),
            None if self.tables.iter().all(|table| Pipes::is_pipe(table)) => format!("{tables}: read from a pipe"),
            None if self.has_mesh => format!("{tables}: read from files here; without --local, from the mesh"),
            None => format!("{tables}: read from files here"),
        })
    }

    /// Adds a hint to "table not found" if the table exists in the other place.
    pub(crate) async fn hinted(&self, failure: Failure, client: Option<&Client>) -> Failure {
        if self.peer.is_some() {
            let Some(file) = self.tables.iter().find(|table| is_file(table)) else { return failure };
            let typed = if file.contains(' ') { format!("'{file}'") } else { file.clone() };
            return failure.hinting(format!(
                "the mesh was asked, and '{file}' is a file here: add --local, or bring it into the mesh with: \
                 shoal put {typed} BUCKET/"
            ));
        }
        let Some(client) = client else { return failure };
        for table in self.tables.iter().filter(|table| !is_remote_url(table) && !is_database_url(table)) {
            let prefix = table.split(['*', '?', '[', '{']).next().unwrap_or(table);
            if !prefix.is_empty() && client.list(prefix, None).await.is_ok_and(|page| !page.objects.is_empty()) {
                return failure
                    .hinting(format!("'{table}' is in the mesh, and files here were read: leave out --local"));
            }
        }
        failure
    }
}

/// The refusal of a name with `shoal://`, where this process would take it for a file although there is a mesh.
pub(crate) fn mesh_is_not_asked(name: &str) -> Failure {
    Failure::request(
        format!("'{name}' is in the mesh, and with --local this process has only files here"),
        "leave out --local, or fetch the files with shoal get",
    )
}

fn is_file(table: &str) -> bool {
    SystemFiles.resolve(table).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_is_told_from_where_tables_were_read_and_how_to_read_the_others() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("days.csv");
        std::fs::write(&file, "d\n1\n").unwrap();
        let told = |table: &str, peer: Option<&str>| {
            let tables = if table.is_empty() { Vec::new() } else { vec![table.to_owned()] };
            Origin { tables, peer: peer.map(Into::into), has_mesh: peer.is_some() }.describe()
        };
        let file = file.to_str().unwrap();
        assert_eq!(told("", None), None);
        assert!(told(file, Some("a:1")).unwrap().contains("--local"));
        assert!(told("no/such", Some("a:1")).unwrap().ends_with("read from the mesh"));
        assert!(told(file, None).unwrap().ends_with("files here"));
        assert!(told("stdin", None).unwrap().ends_with("a pipe"));
    }
}

//! Reads the hidden links between tables that foreign keys connect. `docs/design/keys.md` describes them.

use std::collections::BTreeSet;

use futures::TryStreamExt;
use percent_encoding::percent_decode_str;
use shoal_gateway::Client;
use shoal_table_guard::Folders;

use crate::failure::Failure;
use crate::guarded::{MeshFolders, mesh_guard};
use crate::listing;

const LINKS: &str = "/_shoal_keys/links/";

/// One of the two links of a foreign key.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct KeyLink<'a> {
    /// The folder that has the link.
    pub(crate) table: &'a str,
    pub(crate) other: String,
    key: &'a str,
}

impl<'a> KeyLink<'a> {
    /// Returns the link that an object is, if any.
    pub(crate) fn of(name: &'a str) -> Option<Self> {
        let (table, rest) = name.split_once(LINKS)?;
        let (key, path) = rest.split_once('/')?;
        let (mut parts, path) = (Vec::from_iter(table.split('/')), percent_decode_str(path).decode_utf8_lossy());
        for part in path.split('/') {
            if part == ".." {
                parts.pop()?;
            } else {
                parts.push(part);
            }
        }
        Some(Self { table, other: parts.join("/"), key })
    }

    fn is_reverse_of(&self, link: &KeyLink<'_>) -> bool {
        self.key == link.key && self.table == link.other && self.other == link.table
    }
}

/// Refuses to take a table away from one that stays, since a foreign key between them would no longer be enforced.
pub(crate) async fn check_unlinked(client: &Client, removed: &[&str], remedy: &str) -> Result<(), Failure> {
    let (guard, removed) = (mesh_guard(client, &[]).await?, BTreeSet::from_iter(removed.iter().copied()));
    for link in removed.iter().filter_map(|name| KeyLink::of(name)) {
        let folder = format!("{}{LINKS}{}/", link.other, link.key);
        let links: Vec<_> = match listing::objects(client, &folder).try_collect().await {
            Err(failure) if MeshFolders::is_out_of_reach(&failure) => continue,
            links => links?,
        };
        let stays = |name: &str| !removed.contains(name) && KeyLink::of(name).is_some_and(|it| it.is_reverse_of(&link));
        if links.iter().any(|object| stays(&object.name))
            && guard.table_at(link.table).await?.is_some()
            && guard.table_at(&link.other).await?.is_some()
        {
            let what =
                format!("a foreign key was declared between '{}' and '{}', which would stay", link.table, link.other);
            return Err(Failure::request(what, remedy));
        }
    }
    Ok(())
}

//! Refuses an append to the name of a dropped table. It would make an object, and its rows would be in no table.

use arrow::array::AsArray;
use shoal_gateway::{Client, ClientError};
use shoal_ports::TRASH_FOLDER;
use shoal_types::{Error, Format, JobOptions, ObjectName};

use super::to_table::{answer, quoted};
use crate::failover::Failover;
use crate::failure::Failure;

/// Fails if a table of this name can be undropped, and no object has the name. Without a trash, it costs one listing.
pub(super) async fn refuse(client: &Client, name: &ObjectName) -> Result<(), Failure> {
    let Some((folder, _)) = name.as_str().rsplit_once('/') else { return Ok(()) };
    if Format::of_name(name.as_str()) != Format::Bytes {
        return Ok(());
    }
    let trash = format!("{folder}/{TRASH_FOLDER}/");
    match client.list(&trash, None).await.map_err(Failure::from) {
        Ok(page) if page.more || !page.objects.is_empty() => {}
        Err(failure) if failure.is_mesh_error() => {
            if client.survey(&trash, None).await.map_err(|_| failure)?.is_empty() {
                return Ok(());
            }
        }
        // A key may have rights to the name, and none to its folder.
        _ => return Ok(()),
    }
    match client.stat(name).await {
        Err(ClientError::Shoal(Error::NotFound { .. })) => {}
        found => return Ok(found.map(drop)?),
    }
    let sql = format!("SHOW DROPPED TABLES FROM {}", quoted(folder));
    let dropped = answer(Failover::new(client.clone()), &sql, true, JobOptions::default()).await?;
    let names = dropped.iter().filter_map(|rows| rows.column_by_name("name")?.as_string_opt::<i32>());
    // A table is shown as a folder, or as SQL names it.
    let is_it = |shown: &&str| match shown.strip_suffix('/') {
        Some(its_folder) => its_folder == name.as_str(),
        None => shown.replace('"', "") == name.as_str().replacen('/', ".", 1),
    };
    let Some(shown) = names.flatten().flatten().find(is_it) else { return Ok(()) };
    let table = if shown.ends_with('/') { quoted(shown) } else { shown.to_owned() };
    Err(Failure::request(
        format!("the table {table} was dropped, so nothing was appended"),
        format!(
            "bring it back with UNDROP TABLE {table}, or make a new one with CREATE TABLE; for an object of this name: \
             shoal put FILE {name}"
        ),
    ))
}

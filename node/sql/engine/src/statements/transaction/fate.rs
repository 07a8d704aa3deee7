//! Decides between a COMMIT and a ROLLBACK of one transaction.
//!
//! A client that has lost the answer to its COMMIT may send ROLLBACK, which must not delete what is being committed.

use bytes::Bytes;
use shoal_sql::OpenTransaction;
use shoal_types::{Error, Result};

use crate::catalog::Catalog;
use crate::catalog::scratch::{FATE_FILE, is_in_scratch};

#[derive(Clone, Copy)]
pub(super) enum Fate {
    Commit,
    Rollback,
}

impl Fate {
    /// Fails if the transaction has the other fate.
    pub(super) async fn decide(self, catalog: &Catalog<'_>, transaction: &OpenTransaction) -> Result<()> {
        let (store, Some(name)) = (catalog.store()?, file_name(transaction)) else { return Ok(()) };
        // A round is repeated only if the transaction's folder has just been deleted.
        while !store.create(&name, self.content()).await? {
            match store.find(&name).await? {
                Some(file) if store.read(&file).await? == self.content() => break,
                Some(_) => return Err(self.too_late()),
                None => {}
            }
        }
        Ok(())
    }

    /// Lets a transaction roll back whose commit can never succeed.
    pub(super) async fn give_up(catalog: &Catalog<'_>, transaction: &OpenTransaction) -> Result<()> {
        let Some(name) = file_name(transaction) else { return Ok(()) };
        catalog.store()?.replace(&name, Self::Rollback.content()).await
    }

    fn content(self) -> Bytes {
        Bytes::from_static(match self {
            Self::Commit => b"commit\n",
            Self::Rollback => b"rollback\n",
        })
    }

    pub(super) fn too_late(self) -> Error {
        match self {
            Self::Commit => {
                Error::invalid("the transaction has failed, or was rolled back", "ROLLBACK, and begin again")
            }
            Self::Rollback => Error::invalid(
                "the transaction cannot be rolled back, since its COMMIT has begun",
                "send COMMIT again: it is made once, and tells the outcome",
            ),
        }
    }
}

fn file_name(transaction: &OpenTransaction) -> Option<String> {
    let folder = transaction.scratch.iter().find(|it| it.ends_with(&transaction.id) && is_in_scratch(it))?;
    Some(format!("{folder}/{FATE_FILE}"))
}

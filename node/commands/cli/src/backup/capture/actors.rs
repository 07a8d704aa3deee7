//! Reads a mesh with actors, so that each message and each job counts once. See "Backups" in `docs/design/actors.md`.

use std::pin::pin;
use std::time::Duration;

use futures::future::{Either, select};
use shoal_actor::{HoldChange, HoldKind, Holds};
use shoal_runtime::SystemRecord;
use shoal_types::{RegisterKind, RegisterSpan};

use super::{Names, ROUNDS, Registers, capture_names, list_names};
use crate::failure::Failure;

const RENEW_EVERY: Duration = Duration::from_millis(Holds::LIFETIME_MS / 5);

/// Jobs are held while anything is read, and messages only while the actors are.
pub(super) async fn capture_with_actors(mesh: &impl Registers) -> Result<Names, Failure> {
    let heads = SystemRecord::ActorHead.path();
    if !mesh.has_any(&RegisterSpan::under(RegisterKind::Object, &heads)).await? {
        let names = capture_names(mesh).await?;
        if !names.keys().any(|name| name.starts_with(&heads)) {
            return Ok(names);
        }
    }
    while_held(mesh, HoldKind::Jobs, async || {
        let mut names = capture_names(mesh).await?;
        names.retain(|name, _| !name.starts_with(&heads));
        names.extend(while_held(mesh, HoldKind::Letters, async || list_names(mesh, &heads).await).await?);
        // A head may have got these after the first listing.
        for kind in [SystemRecord::ActorCode, SystemRecord::ActorMarker] {
            names.extend(list_names(mesh, &kind.path()).await?);
        }
        Ok(names)
    })
    .await
}

/// Reads under a hold on all actors, and again if that has expired meanwhile.
async fn while_held(
    mesh: &impl Registers,
    kind: HoldKind,
    read: impl AsyncFn() -> Result<Names, Failure>,
) -> Result<Names, Failure> {
    for _ in 0..ROUNDS {
        let id = format!("backup-{:016x}", rand::random::<u64>());
        mesh.change_holds(&HoldChange::Place { id: id.clone(), kind, prefix: String::new() }).await?;
        let renewal = HoldChange::Renew { id: id.clone() };
        let renew = async || Ok::<_, Failure>(mesh.change_holds(&renewal).await?.is_changed);
        let until_expired = async {
            loop {
                tokio::time::sleep(RENEW_EVERY).await;
                if matches!(renew().await, Ok(false)) {
                    return;
                }
            }
        };
        let names = match select(Box::pin(read()), pin!(until_expired)).await {
            Either::Left((names, _)) => names,
            Either::Right(_) => continue,
        };
        let was_held = renew().await;
        // A hold that cannot be released expires.
        let _ = mesh.change_holds(&HoldChange::Release { id }).await;
        if names.is_err() || was_held? {
            return names;
        }
    }
    let what = "the hold on the actors has expired before they were read";
    Err(Failure::mesh(what, "check the connection to the peer, and run the backup again"))
}

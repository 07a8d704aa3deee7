//! Waits until the layout reflects a change of a member's role.

use std::collections::BTreeSet;
use std::time::Duration;

use shoal_gateway::view::{LayoutMemberView, MemberView, StatusView};
use shoal_gateway::{Client, ClientError};

use crate::failure::Failure;
use crate::interrupt::{interruptible, say};

/// After this long, the command explains the wait.
const EXPLAIN_AFTER: Duration = Duration::from_secs(3);

/// The interval between status requests.
const POLL_INTERVAL: Duration = Duration::from_millis(300);

/// Waits until `is_applied` holds for the peer's status and all data has moved.
///
/// An interrupt ends only the wait, not the change.
pub(crate) async fn until(client: &Client, is_applied: impl Fn(&StatusView) -> bool) -> Result<StatusView, Failure> {
    until_confirmed(client, |status| std::future::ready(Ok(is_applied(status)))).await
}

/// Like [`until`], with a condition that needs a request of its own.
pub(crate) async fn until_confirmed<F: Future<Output = Result<bool, ClientError>>>(
    client: &Client,
    is_applied: impl Fn(&StatusView) -> F,
) -> Result<StatusView, Failure> {
    let waiting = async {
        let (mut moving, mut told) = (None, BTreeSet::new());
        let patience = tokio::time::Instant::now() + EXPLAIN_AFTER;
        loop {
            let status = client.status().await?;
            let layout = status.layout.as_ref();
            if layout.is_some_and(|layout| !layout.joint) && is_applied(&status).await? {
                return Ok(status);
            }
            if let Some(layout) = layout.filter(|layout| layout.joint && moving != Some(layout.version)) {
                moving = Some(layout.version);
                eprintln!("layout {}: data is moving to its new owners", layout.version);
            }
            // The mesh may be waiting for a peer that the user has to start.
            if tokio::time::Instant::now() > patience {
                for notice in status.notices.into_iter().filter(|notice| told.insert(notice.clone())) {
                    eprintln!("waiting: {notice}");
                }
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    };
    interruptible(waiting, async || say("it goes on without this command; see: shoal status")).await
}

/// Finds a member by `self`, by name, or by the start of its id.
pub(crate) fn find_member<'a>(status: &'a StatusView, who: &str) -> Option<&'a MemberView> {
    let named = status.members.iter().find(|member| if who == "self" { member.is_self } else { member.name == who });
    // A short name may also be the beginning of another member's id.
    named.or_else(|| status.members.iter().find(|member| member.id.starts_with(who)))
}

/// Finds the same member's entry in the current layout.
pub(crate) fn find_layout_member<'a>(status: &'a StatusView, who: &str) -> Option<&'a LayoutMemberView> {
    let id = &find_member(status, who)?.id;
    status.layout.as_ref()?.members.iter().find(|member| member.id == *id)
}

/// Whether the error means that the peer no longer answers.
pub(crate) fn is_gone(error: &ClientError) -> bool {
    matches!(error, ClientError::NoPeer { .. } | ClientError::Cut { .. })
}

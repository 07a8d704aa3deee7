//! Reports the members whose disks take no new data.

use shoal_gateway::Client;
use shoal_gateway::view::{DiskView, MemberHealthView};

use super::findings::{Finding, Grade};

/// Finds nothing for a key that is not an admin's. The notices of the status name failed disks for any key.
pub(super) async fn check(client: &Client) -> Vec<Finding> {
    let Ok(check) = client.health(true).await else { return Vec::new() };
    let Ok(health) = check.report(|_| {}).await else { return Vec::new() };
    health.members.iter().filter_map(judge).collect()
}

fn judge(member: &MemberHealthView) -> Option<Finding> {
    let (grade, remedy) = match member.condition.disk? {
        DiskView::Fine => return None,
        DiskView::Full | DiskView::FullForNames => (Grade::Odd, "make room (shoal rm, then shoal gc), or add a peer"),
        DiskView::Failed | DiskView::Gone => (
            Grade::Wrong,
            "fix that disk, and its peer uses it again (after a failed sync, restart the peer); if it cannot be fixed, \
             replace the member",
        ),
    };
    let why = member.condition.disk_why.as_deref().unwrap_or("the cause is unknown");
    Some(Finding::new("disk", grade, format!("{} cannot store new data: {why}", member.name), remedy))
}

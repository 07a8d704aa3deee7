//! Describes which failures a mesh tolerates, for `shoal placement` and `shoal doctor`.

use shoal_gateway::view::PlacementReport;

/// A mesh with fewer zones is not expected to survive the loss of one.
const ZONES_MIN: usize = 3;

/// Zones that are named in one sentence.
const NAMED_ZONES_MAX: usize = 4;

/// A weakness of a mesh's zones.
pub(crate) struct Advice {
    pub(crate) what: String,
    pub(crate) remedy: String,
}

/// Says in one sentence how many members and zones may fail.
pub(crate) fn summary(report: &PlacementReport) -> String {
    let tolerated = match (report.member_failures, report.zone_failures) {
        (0, _) => "no failure".to_owned(),
        (members, 0) => format!("the failure of any {}", count(members, "member")),
        (members, zones) => {
            format!("the failure of any {}, or of any {}", count(members, "member"), count(zones, "zone"))
        }
    };
    format!(
        "with {} in {}, the mesh tolerates {tolerated}",
        count(report.members, "member"),
        count(report.zones, "zone")
    )
}

/// Returns what keeps a mesh of three or more zones from surviving the loss of one.
pub(crate) fn advice(report: &PlacementReport) -> Vec<Advice> {
    if report.zones < ZONES_MIN || report.member_failures == 0 {
        return Vec::new();
    }
    let mut advice = Vec::new();
    if !report.critical_zones.is_empty() {
        let zones: Vec<&str> = report.critical_zones.iter().map(String::as_str).take(NAMED_ZONES_MAX).collect();
        let what = format!("the loss of zone {} would leave some names without a quorum", zones.join(" or "));
        advice.push(Advice { what, remedy: remedy_for_critical_zones(report) });
    } else if let Some(zone) = &report.majority_zone {
        advice.push(Advice {
            what: format!(
                "zone {zone} has at least half of the members: without it, no member can be added or removed"
            ),
            remedy: "add members to the other zones; those with --weight 0 count too".to_owned(),
        });
    }
    advice
}

fn remedy_for_critical_zones(report: &PlacementReport) -> String {
    if report.zone_failures_if_balanced == 0 {
        return "the other zones are too small: add a member to the smallest one, or move one there with: shoal zone"
            .into();
    }
    "balanced placement is taking effect; for its progress, see: shoal status".into()
}

fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

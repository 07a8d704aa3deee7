//! `shoal doctor`: checks this machine and its links to the mesh.

mod disk;
mod findings;
mod loops;
mod member_disks;
mod old_versions;
mod old_views;
mod relays;
mod zones;

use clap::Args;
use shoal_gateway::view::{ExaminationView, PlacementReport, StatusView};
use shoal_gateway::{ClientError, LocalAccess, time_zone_rules};
use shoal_messages::release_of;
use shoal_types::{Error, ErrorCode, Health};

use crate::failure::Failure;
use crate::home::Home;
use crate::stdout;
use crate::target::Target;
use findings::{Finding, Grade};

/// The limit of open files that a peer needs in a mesh of hundreds.
const FILES_MIN: u64 = 4_096;

/// The largest clock skew that is not reported, in ms. More makes logs hard to compare.
const CLOCK_APART_MS: i64 = 1_000;

/// Check ports, disk, limits, clocks and versions; each finding with its remedy.
#[derive(Debug, Args)]
#[command(after_help = "Exits with 1 when something is wrong that keeps the mesh from working.

Examples:
  shoal doctor
  shoal doctor --dir /data/shoal
  shoal doctor --json | jq '.[] | select(.grade != \"fine\")'")]
pub struct DoctorArgs {
    /// As a JSON array.
    #[arg(long)]
    json: bool,

    #[command(flatten)]
    target: Target,
}

impl DoctorArgs {
    pub(crate) async fn run(self) -> Result<(), Failure> {
        let home = Home::locate(self.target.dir.as_deref())?;
        let mut findings = vec![open_files_finding(), time_zones_finding("this command", time_zone_rules())];
        findings.extend(disk::check_in_time(home.dir()));
        match self.target.client_if_any()?.map(crate::target::stay_at_peer) {
            Some(client) => {
                let asked = async {
                    let examinations = match client.examinations().await {
                        // The links between members are for admins to check.
                        Err(ClientError::Shoal(Error::Forbidden { .. })) => Vec::new(),
                        examinations => examinations?,
                    };
                    Ok((client.status().await?, examinations))
                };
                match asked.await {
                    Ok((status, examinations)) => {
                        // Only an admin gets this report.
                        let placement = client.placement().await.ok();
                        findings.extend(mesh_findings(&status, &examinations, placement.as_ref()));
                        findings.extend(placement.iter().flat_map(zones::check));
                        findings.extend(relays::check(&client, &status).await);
                        findings.extend(member_disks::check(&client).await);
                        findings.extend(loops::check(&client).await);
                        findings.extend(loops::check_library_peers(&client, &status).await);
                        findings.extend(old_versions::check(&client, &status).await);
                        findings.extend(old_views::check(&client).await);
                    }
                    Err::<_, ClientError>(error) => {
                        findings.push(Finding::new("peer", Grade::Wrong, error.to_string(), error.hint()));
                    }
                }
            }
            None if home.library_peer().is_some() => findings.push(Finding::new(
                "peer",
                Grade::Odd,
                "this directory belongs to a Rust program: nothing of the mesh was checked",
                home.guest_hint(),
            )),
            None => findings.push(Finding::new(
                "peer",
                Grade::Odd,
                "no peer runs here: nothing of the mesh was checked",
                "start one with: shoal up, or name one with --peer HOST:PORT",
            )),
        }
        if self.json {
            stdout::json(&findings)?;
        } else {
            findings.iter().try_for_each(stdout::line)?;
        }
        match findings.iter().any(|finding| finding.grade == Grade::Wrong) {
            true => Err(Failure::Silent(1)),
            false => Ok(()),
        }
    }
}

/// Checks the limit of open files.
fn open_files_finding() -> Finding {
    let limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    match limit.current {
        Some(files) if files < FILES_MIN => Finding::new(
            "files",
            Grade::Odd,
            format!("a process may open {files} files; a peer uses some for each chunk in use and each link"),
            "raise it where the peer is started: ulimit -n 65536, or LimitNOFILE=65536 for systemd",
        ),
        Some(files) => Finding::fine("files", format!("a process may open {files} files")),
        None => Finding::fine("files", "a process may open any number of files"),
    }
}

/// Names the release of the time zone rules that a program has built in.
fn time_zones_finding(program: &str, release: &str) -> Finding {
    Finding::fine("tzdata", format!("{program} has the time zone rules of IANA release {release}"))
}

/// Derives findings from the peer's status and the other members' reports.
fn mesh_findings(
    status: &StatusView,
    examinations: &[ExaminationView],
    placement: Option<&PlacementReport>,
) -> Vec<Finding> {
    let mut findings = Vec::new();
    let this = status.this();
    match &status.layout {
        Some(layout) => findings.push(quorum_finding(status, layout.version, placement)),
        None => findings.push(Finding::new(
            "mesh",
            Grade::Wrong,
            "the peer is in no mesh",
            "see 'shoal status' for what it looks for; check the address and the secret: shoal up --invite",
        )),
    }
    let notices = status.notices.iter().map(|notice| Finding::new("mesh", Grade::Odd, notice, ""));
    findings.extend(notices);
    findings.push(access_finding(status.local_access, this.is_some_and(|this| this.runs_programs)));
    if !["", time_zone_rules()].contains(&status.time_zone_rules.as_str()) {
        findings.push(time_zones_finding("the peer", &status.time_zone_rules));
    }
    let addresses = this.map_or(0, |this| this.addresses.len());
    for examination in examinations {
        findings.extend(member_findings(this.map_or("", |this| &this.version), addresses, examination));
    }
    if let Some(lonely) = unreachable_by_all(examinations) {
        findings.push(lonely);
    }
    findings
}

/// Says what other accounts of the peer's machine may do. Only programs make that more than a remark.
fn access_finding(access: LocalAccess, runs_programs: bool) -> Finding {
    let remedy = "if others have accounts there, ask them for a key: shoal up --local-access owner";
    let all = "every account of the peer's machine can read and delete data without a key";
    match (access, runs_programs) {
        (LocalAccess::Owner | LocalAccess::Token, _) => {
            Finding::fine("access", "other accounts of the peer's machine need a key")
        }
        (LocalAccess::All, false) => {
            Finding::new("access", Grade::Fine, format!("{all}, and rotate the secret"), remedy)
        }
        (LocalAccess::All, true) => {
            let what = format!("{all}, run programs as the peer's user, and so read the mesh's secret");
            Finding::new("access", Grade::Odd, what, remedy)
        }
    }
}

/// Checks that a majority of the layout's members is alive, and that every name has its quorum.
fn quorum_finding(status: &StatusView, layout: u64, placement: Option<&PlacementReport>) -> Finding {
    let belonging = || status.members.iter().filter(|member| member.in_layout);
    let all = belonging().count();
    // A member votes until it has handed its data over.
    let alive =
        belonging().filter(|it| it.state == Health::Alive || it.state == Health::Leaving && !it.stopped).count();
    let what = format!("{alive} of {all} members are alive, layout {layout}");
    let remedy = "start the others again, or see why they are not reached: docs/operate/troubleshooting.md#no-quorum";
    let has_majority = alive * 2 > all;
    match (has_majority, placement.map_or(has_majority, |report| report.names_have_quorum)) {
        (true, true) => Finding::fine("mesh", what),
        (false, true) => Finding::new("mesh", Grade::Odd, format!("{what}; every name still has its quorum"), remedy),
        (true, false) => Finding::new("mesh", Grade::Wrong, format!("{what}; some names may lack a quorum"), remedy),
        (false, false) => Finding::new("mesh", Grade::Wrong, what, remedy),
    }
}

/// Checks one member's reachability, clock and version. This peer has so many addresses, and one that works is enough.
fn member_findings(version: &str, addresses: usize, examination: &ExaminationView) -> Vec<Finding> {
    let name = &examination.name;
    if let Some(error) = &examination.error {
        if examination.code.as_deref() == Some(ErrorCode::LongPacketsLost.as_str()) {
            return vec![Finding::new(
                "reach",
                Grade::Wrong,
                format!("the path to {name} drops long packets: {error}"),
                "lower the MTU on both machines, as by 'ip link set eth0 mtu 1280', or let ICMP pass between them; \
                 a VPN or a tunnel is the usual cause, and else a line that is overloaded",
            )];
        }
        return vec![Finding::new(
            "reach",
            Grade::Wrong,
            format!("{name} does not answer: {error}"),
            "see whether it is overloaded, or a firewall drops what goes between the two",
        )];
    }
    let mut findings = Vec::new();
    let unreachable: Vec<String> =
        examination.unreachable.iter().map(|(address, why)| format!("{address} ({why})")).collect();
    let took = examination.answer_ms.unwrap_or(0.0);
    if unreachable.is_empty() || unreachable.len() < addresses {
        findings.push(Finding::fine("reach", format!("{name} answers in {took:.1} ms and reaches this peer")));
    } else {
        findings.push(Finding::new(
            "reach",
            Grade::Odd,
            format!("{name} does not reach this peer at {}", unreachable.join(", ")),
            "open the port in the firewall, or name an address that works: shoal up --advertise HOST:PORT",
        ));
    }
    let ahead = examination.clock_ahead_ms.unwrap_or(0);
    if ahead.abs() > CLOCK_APART_MS {
        let how = if ahead > 0 { "ahead of" } else { "behind" };
        findings.push(Finding::new(
            "clock",
            Grade::Odd,
            format!("the clock of {name} is {:.1} s {how} this one's", ahead.abs() as f64 / 1e3),
            "have both follow a time server (chrony, systemd-timesyncd); nothing is lost, but times in logs mislead, \
             and S3 signatures may fail at the wrong one",
        ));
    }
    if release_of(&examination.version) != release_of(version) {
        findings.push(Finding::new(
            "version",
            Grade::Odd,
            format!("{name} runs version {}, this peer {version}", examination.version),
            "bring all to the same version, one peer after the other",
        ));
    }
    findings
}

/// Reports addresses of this peer that no member can reach.
fn unreachable_by_all(examinations: &[ExaminationView]) -> Option<Finding> {
    let answered: Vec<_> = examinations.iter().filter(|examination| examination.error.is_none()).collect();
    let first = &answered.first()?.unreachable;
    let everywhere = |address: &String| {
        answered.iter().all(|examination| examination.unreachable.iter().any(|(other, _)| other == address))
    };
    let dead: Vec<&str> =
        first.iter().map(|(address, _)| address).filter(|address| everywhere(address)).map(String::as_str).collect();
    (!dead.is_empty()).then(|| {
        Finding::new(
            "reach",
            Grade::Fine,
            format!("no member reaches this peer at {}", dead.join(", ")),
            "an address that nobody reaches only costs time; others that work are enough",
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn view(name: &str) -> ExaminationView {
        ExaminationView {
            id: name.into(),
            name: name.into(),
            version: "1".into(),
            error: None,
            code: None,
            answer_ms: Some(0.4),
            clock_ahead_ms: Some(3),
            unreachable: vec![],
        }
    }

    #[test]
    fn each_finding_that_is_not_fine_has_a_remedy() {
        let mut odd = view("odd");
        odd.clock_ahead_ms = Some(-90_000);
        odd.version = "2".into();
        odd.unreachable = vec![("10.0.0.1:7400".into(), "no route".into())];
        let findings = member_findings("1", 1, &odd);
        assert_eq!(findings.len(), 3);
        assert!(findings.iter().all(|finding| finding.grade == Grade::Odd && !finding.remedy.is_empty()));
        assert!(findings.iter().any(|finding| finding.what.contains("90.0 s behind")), "{findings:?}");
        assert_eq!(member_findings("1", 2, &odd)[0].grade, Grade::Fine, "its other address works");
        let dead = ExaminationView { error: Some("no answer".into()), ..view("dead") };
        assert!(matches!(&member_findings("1", 1, &dead)[..], [finding] if finding.grade == Grade::Wrong));
        assert!(matches!(&member_findings("1", 1, &view("well"))[..], [finding] if finding.grade == Grade::Fine));
    }

    #[test]
    fn an_address_that_nobody_reaches_is_told_once() {
        let missing = |name: &str| ExaminationView { unreachable: vec![("a:1".into(), "x".into())], ..view(name) };
        assert!(unreachable_by_all(&[missing("a"), missing("b")]).is_some());
        assert!(unreachable_by_all(&[missing("a"), view("b")]).is_none());
        assert!(unreachable_by_all(&[]).is_none());
    }
}

use std::collections::BTreeSet;

use super::tolerance::{Member, Members};
use super::*;
use crate::host::HostId;
use crate::{OperationFailure, Origin, Replay, Report, Watch, on_own_stack};

fn run(peers: u32, liveness: &str) -> Result<(Report, Vec<OperationFailure>)> {
    let text =
        format!("peers = {peers}\nduration = '1s'\n[workload]\ndata = '0 B'\nclients = 0\n[liveness]\n{liveness}");
    let simulation = Replay::new(Origin::named("test.toml"), 1).simulation(|_| Ok(text.clone()))?;
    let watch = Watch::default();
    let report = on_own_stack(|| simulation.run_watched(&watch))??;
    Ok((report, watch.operation_failures()))
}

#[test]
fn the_oracle_agrees_with_the_examples_of_the_manual() {
    // Each letter is a member in the zone of that name. Capital letters have failed.
    let tolerates = |mesh: &str| {
        let letters = || (0..).map(HostId).zip(mesh.chars());
        let member = |(host, zone): (_, char)| Member { host, zone: zone.to_lowercase().to_string(), has_weight: true };
        let failed = letters().filter(|(_, zone)| zone.is_uppercase()).map(|(host, _)| host);
        Members(letters().map(member).collect()).tolerate(&failed.collect())
    };
    for mesh in ["Aaa", "AAaaa", "AAAbbbccc", "AAAAAAAAAbbc", "AAAAAAAAAbcd", "aaaBC", "AAABBBcde"] {
        assert!(tolerates(mesh), "{mesh}");
    }
    for mesh in ["Aa", "AAbc", "AAAbc", "AAAbbbb", "AAABbbccc", "AABBccdd", "ABCdefg"] {
        assert!(!tolerates(mesh), "{mesh}");
    }
}

#[test]
fn three_members_stay_available_however_one_fails() {
    for kind in FailureKind::ALL {
        let (report, _) = run(3, &format!("outage = [{{ kind = '{}' }}]", kind.name())).unwrap();
        assert!(report.holds(), "{report}");
        assert_eq!(report.checks["repairs"], 1, "{report}");
    }
}

#[test]
fn failures_beyond_the_promise_are_explained_and_are_not_violations() {
    let (report, failures) = run(3, "outage = [{ kind = 'kill', peers = 2 }]").unwrap();
    assert!(report.holds(), "{report}");
    let gets = failures.iter().filter(|failure| failure.operation == "liveness: get");
    assert_eq!(gets.map(|failure| failure.count).sum::<u64>(), 16);
    let table = report.to_table_with_costs(&[], &failures, &Default::default());
    assert!(table.contains("not tolerated") && table.contains("why operations failed"), "{table}");
}

#[test]
fn an_operation_that_times_out_is_a_violation() {
    let (report, _) = run(3, "timeout = '1us'").unwrap();
    assert_eq!(report.violations[0].invariant, "available");
}

#[test]
fn a_check_that_does_not_fit_its_scenario_is_refused() {
    for (liveness, expected) in [
        ("zone_sizes = [2, 2]", "add up to 4"),
        ("kinds = []", "kinds is empty"),
        ("detektion = '1s'", "unknown field"),
        ("outage = [{ kind = 'kill', zone = 'zone-1' }]", "does not find its peers"),
        ("outage = [{ kind = 'kill', peers = [0, 3] }]", "does not find its peers"),
        ("[[fault]]\nkind = 'disk-full'", "never ends"),
        ("[vary]\nreplicas = [2, 3]", "three replicas"),
    ] {
        let error = run(3, liveness).unwrap_err().to_string();
        assert!(error.contains(expected), "{liveness}: {error}");
    }
}

#[test]
fn the_shipped_scenario_draws_3_to_30_peers() {
    let simulation = Replay::new(Origin::named("liveness"), 1).simulation(|_| Err(Error::Cancelled)).unwrap();
    let sizes: BTreeSet<u32> = (1..=500).map(|seed| simulation.with_seed(seed).unwrap().scenario.peers).collect();
    assert_eq!((sizes.first(), sizes.last()), (Some(&3), Some(&30)));
}

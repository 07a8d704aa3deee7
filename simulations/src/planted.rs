//! The checks can fail: a swarm finds each bug that can be planted, by an
//! invariant that is there for it, and what it finds is not there without the bug.

use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::thread;

use parking_lot::Mutex;
use shoal_runtime::{InjectedBug, InjectedMemberBug};

use crate::report::Report;
use crate::{Origin, Replay, STACK_BYTES, Scenario, Simulation};

/// No bug may need more seeds than this.
const SEEDS_MAX: u64 = 60;

/// The shipped scenario finds the bugs of a takeover as it is.
const TAKEOVER: &str = include_str!("../scenarios/takeover.toml");

/// A view with wrong sums shows them in what it keeps, or in what it emits.
const WRONG_VIEW: &[&str] = &["views-are-right", "windows-once"];

const LIVENESS_BUGS: [InjectedMemberBug; 3] =
    [InjectedMemberBug::CrowdsOneZone, InjectedMemberBug::ListsWithTwoSilent, InjectedMemberBug::TrustsOwnClock];

/// A bug that can be planted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Bug {
    Runtime(InjectedBug),
    Member(InjectedMemberBug),
    /// [`crate::ComputeConfig::mixes_attempts`].
    MixesAttempts,
}

/// How a bug is found.
struct Case {
    /// A mesh and faults among which it is likely to show.
    scenario: &'static str,
    /// What may find it. Whatever else breaks is no proof.
    invariants: &'static [&'static str],
    /// The seeds that are tried: from a first, at which it is found at the
    /// time of writing, so many. Any change makes another run of a seed, so
    /// there is room for more than twice as many as were ever needed.
    first: u64,
    seeds: u64,
}

macro_rules! scenario {
    ($name:literal) => {
        include_str!(concat!("planted/", $name, ".toml"))
    };
}

impl Bug {
    fn all() -> Vec<Self> {
        let members = [InjectedMemberBug::IgnoresWitnesses, InjectedMemberBug::BelievesDeaths];
        let members = members.into_iter().chain(LIVENESS_BUGS).map(Self::Member);
        InjectedBug::ALL.iter().copied().map(Self::Runtime).chain(members).chain([Self::MixesAttempts]).collect()
    }

    fn name(self) -> &'static str {
        match self {
            Self::Runtime(planted) => planted.as_str(),
            Self::Member(InjectedMemberBug::IgnoresWitnesses) => "ignores-witnesses",
            Self::Member(InjectedMemberBug::CrowdsOneZone) => "crowds-one-zone",
            Self::Member(InjectedMemberBug::ListsWithTwoSilent) => "lists-with-two-silent",
            Self::Member(InjectedMemberBug::TrustsOwnClock) => "trusts-own-clock",
            Self::Member(_) => "believes-deaths",
            Self::MixesAttempts => "mixes-attempts",
        }
    }

    fn case(self) -> Case {
        let case = |scenario, invariants, first, seeds| Case { scenario, invariants, first, seeds };
        let planted = match self {
            Self::Runtime(planted) => planted,
            Self::Member(InjectedMemberBug::IgnoresWitnesses) => {
                return case(scenario!("operators"), &["synced-stays", "linearizable"], 1, 12);
            }
            Self::Member(InjectedMemberBug::CrowdsOneZone | InjectedMemberBug::ListsWithTwoSilent) => {
                return case(scenario!("lost-zone"), &["available"], 1, 12);
            }
            Self::Member(InjectedMemberBug::TrustsOwnClock) => {
                return case(scenario!("wrong-clocks"), &["nothing-expires-early"], 1, 12);
            }
            Self::Member(_) => return case(scenario!("laptops"), &["no-false-deaths"], 1, 12),
            Self::MixesAttempts => return case(scenario!("broken-links"), &["jobs-end-right"], 1001, 24),
        };
        match planted {
            InjectedBug::PromiseNotSynced => case(scenario!("power-cuts"), &["linearizable"], 1, 24),
            InjectedBug::QuorumOfOne => case(scenario!("contended"), &["linearizable"], 1, 12),
            InjectedBug::AckBeforeReplicas => case(scenario!("deaths"), &["durable"], 1, 12),
            InjectedBug::SettleTooEarly => case(scenario!("large-move"), &["linearizable"], 3, 12),
            InjectedBug::GoesUntold => case(scenario!("left"), &["heals"], 1013, 60),
            InjectedBug::NoFence => case(scenario!("missed-move"), &["linearizable"], 2033, 60),
            InjectedBug::RepairTrusts => case(scenario!("one-away"), &["heals"], 7, 12),
            InjectedBug::SkipsRepair => case(scenario!("one-away"), &["heals"], 3, 12),
            InjectedBug::ForgetsToCancel => case(scenario!("outrun-tasks"), &["no-orphans"], 1, 12),
            InjectedBug::AnswerMixesAttempts => case(scenario!("broken-answers"), &["jobs-end-right"], 3, 12),
            InjectedBug::DeafToDeath => case(scenario!("cut-off"), &["membership-converges"], 1, 12),
            InjectedBug::StaleRead => case(scenario!("contended"), &["linearizable"], 1, 12),
            InjectedBug::UnboundedQueue => case(scenario!("too-many-tasks"), &["bounded"], 1, 12),
            InjectedBug::RunsReleasedTasks => case(scenario!("dead-coordinators"), &["no-orphans"], 1, 12),
            InjectedBug::LayoutNotKept => case(scenario!("restart"), &["same-owners"], 1, 12),
            InjectedBug::FailedCopyCounts => case(scenario!("deaths"), &["durable"], 1, 12),
            InjectedBug::ShedsUnasked => case(scenario!("shares-change"), &["durable"], 1, 12),
            InjectedBug::CollectsAtOnce => case(scenario!("collected"), &["durable"], 1, 12),
            InjectedBug::CollectsUnasked => case(scenario!("collected"), &["durable"], 1, 12),
            InjectedBug::KeepsHistoryLate => case(scenario!("history"), &["history-is-kept"], 1, 12),
            InjectedBug::ForgetsUnasked => case(scenario!("forgotten"), &["linearizable"], 1, 12),
            InjectedBug::KeepsOldRegisters => case(scenario!("taken-in-again"), &["linearizable"], 2, 24),
            InjectedBug::ForgetsOwnWrite => case(scenario!("many-moves"), &["linearizable"], 1006, 60),
            InjectedBug::PassesOverUnlisted => case(scenario!("leaving"), &["durable"], 1, 12),
            InjectedBug::GoesWithoutLook => case(scenario!("let-go-of"), &["durable"], 1, 12),
            InjectedBug::CountsWeightless => case(scenario!("weightless"), &["linearizable"], 1, 12),
            InjectedBug::KeepsOldNumber => case(scenario!("more-copies"), &["heals"], 1, 12),
            InjectedBug::SumsAgree => case(scenario!("rotten"), &["heals"], 1, 12),
            InjectedBug::AppendsTwice => case(scenario!("appended"), &["appends-once"], 1, 12),
            InjectedBug::ReplansOnTakeover => case(TAKEOVER, &["jobs-end-right"], 1, 12),
            InjectedBug::IgnoresRequestId => case(TAKEOVER, &["writes-once"], 1, 12),
            InjectedBug::AdoptsNothing => case(TAKEOVER, &["work-is-kept"], 2, 12),
            InjectedBug::StepsInTwoWrites => case(scenario!("keepers"), WRONG_VIEW, 1, 24),
            InjectedBug::StepsFromMemory => case(scenario!("keepers"), WRONG_VIEW, 1, 24),
            InjectedBug::WatermarkFromClock => case(scenario!("keepers"), &["watermarks-follow-rows"], 1, 12),
            InjectedBug::ReadsByBorders => case(scenario!("keepers"), WRONG_VIEW, 1, 24),
            InjectedBug::ForgetsOldAppends => case(scenario!("busy-source"), &["events-once"], 1, 12),
            InjectedBug::TrustsOldLease => case(scenario!("guests-go"), &["durable"], 1, 12),
        }
    }

    /// A run with the bug in it, at all peers.
    fn simulation(self, seed: u64) -> Simulation {
        let mut simulation = simulation_of(self.case().scenario, seed);
        match self {
            Self::Runtime(planted) => simulation.planted = Some(planted),
            Self::Member(planted) => simulation.planted_member_bug = Some(planted),
            Self::MixesAttempts => simulation.mixes_attempts = true,
        }
        simulation
    }

    /// The first of `seeds` from `first` on that shows it, how many were
    /// tried, and what broke in those that showed something else.
    fn search(self, first: u64, seeds: u64) -> Search {
        let mut search = Search { found: None, tried: 0, others: Vec::new() };
        let invariants = self.case().invariants;
        for seed in first..first + seeds {
            search.tried += 1;
            let simulation = self.simulation(seed);
            let report = simulation.run().unwrap();
            match report.violations.first() {
                Some(violation) if invariants.contains(&violation.invariant.as_str()) => {
                    search.found = Some((simulation, report));
                    return search;
                }
                Some(other) => search.others.push(format!("{} ({})", other.invariant, other.replay)),
                None => {}
            }
        }
        search
    }

    /// What is wrong with the checks, if they miss the bug or find it where it is not.
    fn judge(self) -> Result<String, String> {
        let Case { first, seeds, .. } = self.case();
        let name = self.name();
        let search = self.search(first, seeds);
        let Some((simulation, found)) = search.found else {
            let others = search.others.join("; ");
            return Err(format!("{name}: none of {seeds} seeds from {first} on shows it; others: {others}"));
        };
        let violation = &found.violations[0];
        let without = Simulation { planted: None, planted_member_bug: None, mixes_attempts: false, ..simulation };
        let clean = without.run().unwrap();
        match clean.violations.first() {
            Some(real) => {
                Err(format!("{name}: breaks {} without it too: {} ({})", real.invariant, real.what, real.replay))
            }
            None if !clean.holds() => Err(format!("{name}: an answer is wrong without it too")),
            None => Ok(format!("{name}: {} at the {}. seed, {}", violation.invariant, search.tried, found.seed)),
        }
    }
}

fn simulation_of(scenario: &str, seed: u64) -> Simulation {
    Replay::new(Origin::named("planted.toml"), seed).simulation(|_| Ok(scenario.into())).unwrap()
}

struct Search {
    found: Option<(Simulation, Report)>,
    tried: u64,
    others: Vec<String>,
}

/// The bugs that `SHOAL_PLANTED` names, or all.
fn chosen_bugs() -> Vec<Bug> {
    let names = std::env::var("SHOAL_PLANTED").unwrap_or_default();
    let named = |name| Bug::all().into_iter().find(|bug| bug.name() == name).expect("no bug has this name");
    if names.is_empty() { Bug::all() } else { names.split_whitespace().map(named).collect() }
}

/// Does something for each chosen bug, on all cores.
fn for_each_bug<T: Send>(work: impl Fn(Bug) -> T + Sync) -> Vec<(Bug, T)> {
    let bugs = chosen_bugs();
    let (next, done) = (AtomicUsize::new(0), Mutex::new(Vec::new()));
    let threads = thread::available_parallelism().map_or(1, usize::from);
    thread::scope(|scope| {
        for _ in 0..threads {
            let work = || {
                while let Some(bug) = bugs.get(next.fetch_add(1, Relaxed)) {
                    let result = work(*bug);
                    done.lock().push((*bug, result));
                }
            };
            thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, work).unwrap();
        }
    });
    done.into_inner()
}

#[test]
#[ignore = "planted bugs: .ci/planted --all searches for each"]
fn a_swarm_finds_every_planted_bug_and_nothing_where_there_is_none() {
    let judged = for_each_bug(Bug::judge);
    assert_eq!(judged.len(), chosen_bugs().len());
    let missed: Vec<&String> = judged.iter().filter_map(|(_, judged)| judged.as_ref().err()).collect();
    assert!(missed.is_empty(), "{missed:#?}");
}

#[test]
#[ignore = "planted bugs: .ci/planted runs it"]
fn the_liveness_check_finds_its_planted_bugs() {
    for bug in LIVENESS_BUGS {
        crate::on_own_stack(|| Bug::Member(bug).judge()).unwrap().unwrap();
    }
}

#[test]
fn a_mesh_survives_its_operators_and_their_laptops() {
    for scenario in [scenario!("operators"), scenario!("laptops")] {
        let report = crate::on_own_stack(|| simulation_of(scenario, 1).run()).unwrap().unwrap();
        assert!(report.violations.is_empty(), "{:?}", report.violations);
    }
}

#[test]
fn a_bug_is_planted_or_refused() {
    let mut simulation = Simulation::new(Scenario::parse("peers = 1\nduration = \"1s\"").unwrap(), 1);
    simulation.planted = Some(InjectedBug::StaleRead);
    let refusal = simulation.run().err().map(|error| error.to_string());
    assert_eq!(refusal.as_deref(), (!Simulation::can_plant()).then_some("this build has no planted bugs"));
}

#[test]
fn no_search_is_longer_than_what_anybody_waits_for() {
    for bug in Bug::all() {
        let case = bug.case();
        assert!((1..=SEEDS_MAX).contains(&case.seeds), "{}", bug.name());
        assert!(!case.invariants.is_empty());
    }
}

/// For the table in the README, and for `first` and `seeds` above: how many
/// seeds each bug needs from several starts.
#[test]
#[ignore = "a measurement: run it with --no-capture"]
fn how_many_seeds_each_bug_needs() {
    for_each_bug(|bug| {
        let needed = [1, 1_001, 2_001, 3_001].map(|first| {
            let search = bug.search(first, SEEDS_MAX);
            let found = search.found.map_or("-".into(), |(_, report)| report.violations[0].invariant.clone());
            format!("{} from {first} ({found}, {} others)", search.tried, search.others.len())
        });
        #[allow(clippy::print_stdout, reason = "what it is for")]
        {
            println!("{}: {}", bug.name(), needed.join(", "));
        }
    });
}

use chrono::NaiveDateTime;

use super::*;

const NOW: &str = "2027-06-01 00:00";

fn ms(time: &str) -> u64 {
    NaiveDateTime::parse_from_str(time, "%Y-%m-%d %H:%M").unwrap().and_utc().timestamp_millis().cast_unsigned()
}

fn retention([keep, keep_daily, keep_weekly, keep_monthly]: [usize; 4]) -> Retention {
    let count = NonZeroUsize::new;
    Retention {
        keep: count(keep),
        keep_daily: count(keep_daily),
        keep_weekly: count(keep_weekly),
        keep_monthly: count(keep_monthly),
    }
}

/// Returns the snapshots that are kept. Each is a time, optionally followed by `incomplete` or `other mesh`.
fn kept<'a>(counts: [usize; 4], now: &str, newest_first: &[&'a str]) -> Vec<&'a str> {
    let mut selector = Selector::new(retention(counts), ms(now));
    let is_kept = |snapshot: &&str| {
        let mesh = if snapshot.contains("other mesh") { "b" } else { "a" };
        let name = SnapshotName { made_ms: ms(&snapshot[..16]), mesh: mesh.into() };
        let may_keep = selector.may_keep(&name);
        let is_kept = !selector.select(&name, !snapshot.contains("incomplete")).is_empty();
        assert!(may_keep || !is_kept, "{snapshot} is kept without being read");
        is_kept
    };
    newest_first.iter().copied().filter(is_kept).collect()
}

/// Checks that exactly the snapshots marked with `+` are kept, and that a second pruning removes nothing.
#[track_caller]
fn check(counts: [usize; 4], marked: &[&str]) {
    let all: Vec<&str> = marked.iter().map(|line| &line[2..]).collect();
    let expected: Vec<&str> = marked.iter().filter_map(|line| line.strip_prefix("+ ")).collect();
    assert_eq!(kept(counts, NOW, &all), expected);
    assert_eq!(kept(counts, NOW, &expected), expected);
}

#[test]
fn without_an_option_everything_is_kept() {
    check([0; 4], &["+ 2027-01-02 00:00", "+ 2027-01-01 00:00 incomplete", "+ 2020-01-01 00:00"]);
}

#[test]
fn each_option_keeps_the_newest_snapshot_of_its_last_periods() {
    check([2, 0, 0, 0], &["+ 2027-01-01 03:00", "+ 2027-01-01 02:00", "- 2027-01-01 01:00"]);
    check([0, 2, 0, 0], &["+ 2027-01-09 01:00", "- 2027-01-09 00:00", "+ 2027-01-08 23:59", "- 2027-01-07 12:00"]);
    // 2027-01-04 is a Monday, and the week before it spans two years.
    check([0, 0, 3, 0], &["+ 2027-01-04 00:00", "+ 2027-01-03 23:59", "- 2026-12-28 00:00", "+ 2026-12-27 23:59"]);
    check([0, 0, 0, 2], &["+ 2027-01-31 00:00", "- 2027-01-01 00:00", "+ 2026-01-31 00:00", "- 2025-12-31 00:00"]);
}

#[test]
fn options_add_up() {
    let snapshots = [
        "+ 2027-03-10 12:00",
        "+ 2027-03-10 11:00",
        "- 2027-03-10 10:00",
        "+ 2027-03-09 12:00",
        "- 2027-03-08 12:00",
        "+ 2027-03-07 12:00",
        "- 2027-03-01 12:00",
        "+ 2027-02-28 12:00",
        "- 2027-01-31 12:00",
    ];
    check([2, 2, 2, 2], &snapshots);
    assert_eq!(retention([2, 0, 4, 0]).to_string(), "--keep 2 --keep-weekly 4");
}

#[test]
fn incomplete_snapshots_never_displace_the_newest_complete_one() {
    let snapshots =
        ["+ 2027-01-04 00:00 incomplete", "- 2027-01-03 00:00 incomplete", "+ 2027-01-02 00:00", "- 2027-01-01 00:00"];
    check([1, 0, 0, 0], &snapshots);
    check([0, 1, 0, 0], &snapshots);
    check([0, 0, 0, 2], &["+ 2027-02-01 00:00", "+ 2027-01-03 00:00 incomplete", "+ 2027-01-02 00:00"]);
}

#[test]
fn a_replacement_mesh_does_not_displace_the_last_snapshot_of_its_predecessor() {
    let snapshots =
        ["+ 2027-01-04 00:00", "- 2027-01-03 00:00", "+ 2027-01-02 00:00 other mesh", "- 2027-01-01 00:00 other mesh"];
    check([1, 0, 0, 0], &snapshots);
}

#[test]
fn snapshots_dated_in_the_future_are_kept_and_use_up_no_period() {
    check([0, 1, 0, 0], &["+ 2037-01-01 00:01", "+ 2037-01-01 00:00", "+ 2027-01-02 00:00", "- 2027-01-01 00:00"]);
    check([1, 0, 0, 0], &["+ 2037-01-01 00:01", "- 2037-01-01 00:00"]);
}

#[test]
fn a_wrong_clock_on_the_pruning_machine_removes_nothing_more() {
    let snapshots = ["2027-01-03 00:00", "2027-01-02 00:00", "2027-01-01 00:00"];
    assert_eq!(kept([0, 2, 0, 0], "2099-01-01 00:00", &snapshots), snapshots[..2]);
    assert_eq!(kept([0, 2, 0, 0], "1970-01-01 00:00", &snapshots), snapshots);
}

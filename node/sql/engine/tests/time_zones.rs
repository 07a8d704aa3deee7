//! The time zone rules that SQL sees. `patches/chrono-tz` provides them.

use super::mesh::Mesh;

/// Checks the UTC time of each local time in a zone.
async fn check(zone: &str, cases: &[(&str, &str)]) {
    let mesh = Mesh::new(1);
    for (local, utc) in cases {
        let moment = format!("TIMESTAMP '{local}' AT TIME ZONE '{zone}'");
        let sql = format!("SELECT strftime(({moment}) AT TIME ZONE 'UTC', '%Y-%m-%d %H:%M')");
        assert_eq!(mesh.lines(&sql).await, [*utc], "{local} in {zone}");
    }
}

#[tokio::test]
async fn vancouver_keeps_summer_time_from_2026() {
    let cases = [("2025-12-15 12:00:00", "2025-12-15 20:00"), ("2026-12-15 12:00:00", "2026-12-15 19:00")];
    check("America/Vancouver", &cases).await;
}

#[tokio::test]
async fn a_skipped_time_has_the_earlier_offset_and_a_repeated_one_is_the_later_moment() {
    let berlin = [
        ("2026-03-29 01:59:00", "2026-03-29 00:59"),
        ("2026-03-29 02:30:00", "2026-03-29 01:30"),
        ("2026-03-29 03:00:00", "2026-03-29 01:00"),
        ("2026-10-25 01:59:00", "2026-10-24 23:59"),
        ("2026-10-25 02:30:00", "2026-10-25 01:30"),
    ];
    check("Europe/Berlin", &berlin).await;
    // Its clocks move by half an hour.
    let lord_howe = [("2026-10-04 02:15:00", "2026-10-03 15:45"), ("2026-04-05 01:45:00", "2026-04-04 15:15")];
    check("Australia/Lord_Howe", &lord_howe).await;
}

#[tokio::test]
async fn summer_time_applies_in_the_far_future() {
    let cases = [
        ("2150-01-15 12:00:00", "2150-01-15 11:00"),
        ("2150-07-15 12:00:00", "2150-07-15 10:00"),
        ("9999-07-15 12:00:00", "9999-07-15 10:00"),
    ];
    check("Europe/Berlin", &cases).await;

    let mesh = Mesh::new(1);
    for (day, hour) in [("9999-01-15", "13"), ("9999-07-15", "14")] {
        let moment = format!("TIMESTAMPTZ '{day} 12:00:00Z' + INTERVAL '2001 years'");
        let sql = format!("SELECT hour(({moment}) AT TIME ZONE 'Europe/Berlin')");
        assert_eq!(mesh.lines(&sql).await, [hour], "2001 years after {day}");
    }
}

#[tokio::test]
async fn a_cast_to_an_unknown_time_zone_is_refused() {
    for name in [r#"Timestamp(ns, "UMC")"#, r#"Struct("a": FixedSizeList(2 x Timestamp(ns, "UMC")))"#] {
        let error = Mesh::new(1).sql(&format!("SELECT arrow_cast(NULL, '{name}')")).await.err().unwrap();
        assert!(error.to_string().contains("there is no time zone 'UMC'"), "{error}");
    }
}

//! Patterns that print and parse instants.

use shoal_spark_functions::internals::{parse_timestamp, write_timestamp};
use shoal_spark_functions::{DatetimePattern, SparkTimeZone};

/// Knuth's linear congruential generator.
fn numbers(mut seed: u64) -> impl FnMut(u64) -> u64 {
    move |below| {
        seed = seed.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (seed >> 4) % below
    }
}

#[test]
fn what_is_printed_is_parsed_as_the_same_instant() {
    let patterns = [
        "yyyy-MM-dd'T'HH:mm:ss.SSSSSSXXXXX",
        "d MMMM y G h:m:s a SSSSSSSSS OOOO",
        "D/yyy[ kk''mm] ss,SSSSSS xxxx",
        "MMM dd yyyyyy KKmmss a SSSSSS O",
    ];
    let zones = ["UTC", "Europe/Berlin", "America/St_Johns", "Australia/Lord_Howe", "-11:30"];
    let mut draw = numbers(1);
    for _ in 0..5_000 {
        let (pattern, zone) = (patterns[draw(4) as usize], SparkTimeZone::named(zones[draw(5) as usize]).unwrap());
        let span = [1 << 52, 1 << 59][draw(2) as usize];
        let instant = draw(span) as i64 - (span / 2) as i64;
        let mut text = String::new();
        DatetimePattern::for_printing(pattern).unwrap().write(&mut text, instant, zone);
        assert_eq!(
            DatetimePattern::for_parsing(pattern).unwrap().parse(&text, SparkTimeZone::UTC),
            Some(instant),
            "{text}"
        );

        text.clear();
        write_timestamp(&mut text, instant, zone);
        let first = parse_timestamp(&text, zone).unwrap();
        assert!(first <= instant && zone.to_local(first) == zone.to_local(instant), "{text} in {zone:?}");
    }
}

#[test]
fn no_pattern_and_no_text_causes_a_panic() {
    let mut draw = numbers(2);
    let mut words = |letters: &str, most| {
        let letters: Vec<char> = letters.chars().collect();
        let word = |_| letters[draw(letters.len() as u64) as usize].to_string().repeat(1 + draw(3) as usize);
        (0..most).map(word).collect::<String>()
    };
    for round in 0..20_000 {
        let (pattern, text) = (words("yMdDHhmsSaGXxZOVz[]'-é", 1 + round % 4), words("0199+-:. TZé", round % 12));
        if let Ok(pattern) = DatetimePattern::for_parsing(&pattern) {
            pattern.parse(&text, SparkTimeZone::UTC);
            pattern.write(&mut String::new(), [i64::MIN, i64::MAX][round % 2], SparkTimeZone::Fixed(3600));
        }
        parse_timestamp(&text, SparkTimeZone::UTC);
    }
}

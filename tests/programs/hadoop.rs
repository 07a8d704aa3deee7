//! Mappers and reducers of Hadoop Streaming run unchanged.

use std::io::Write;

use super::site::everywhere;

const SUM: &str = "awk '{ n += $1 } END { print n }'";

#[test]
fn every_line_of_text_ends_with_a_newline_and_other_bytes_stay() {
    everywhere(|site| {
        site.input("in/1.txt", "a\nb");
        site.input("in/2.txt", "c");
        site.input("binary/1", b"a\0b");
        assert_eq!(site.run(&["--input", "in/", r#"while read -r line; do echo "$line"; done"#]).0, "a\nb\nc\n");
        assert_eq!(site.run(&["--input", "in/", "printf x"]).0, "x\nx\n");
        assert_eq!(site.run(&["--input", "in/", "--whole-files", "cat"]).0, "a\nbc");
        assert_eq!(site.run(&["--input", "binary/", "cat"]).0, "a\0b");
    });
}

#[test]
fn a_reducer_or_combiner_without_input_is_not_run() {
    everywhere(|site| {
        site.input("in/1.txt", "key\n");
        site.input("in/2.txt", "other\n");
        let count = "echo key $(wc -l)";
        let job = ["--input", "in/", "--map", "grep key", "--combine", count, "--reduce", count, "--reducers", "3"];
        assert_eq!(site.run(&job).0, "key 1\n");
    });
}

#[test]
fn a_script_is_found_by_its_bare_name_whatever_its_mode_and_folder() {
    everywhere(|site| {
        site.input("in/1.txt", "a\n");
        site.file("scripts/mapper.sh", "#!/bin/sh\ntr a b\n");
        site.file("my mapper.sh", "tr a c\n");
        assert_eq!(
            site.run(&["--input", "in/", "--file", "scripts/mapper.sh", "mapper.sh"]),
            ("b\n".into(), String::new())
        );
        assert_eq!(site.run(&["--input", "in/", "sh 'my mapper.sh'"]).0, "c\n");
    });
}

#[test]
fn counters_and_statuses_are_summed_over_all_steps_and_displace_no_message() {
    everywhere(|site| {
        (0..4).for_each(|n| site.input(&format!("in/{n}.txt"), "a\n"));
        let map =
            "cat; { echo real message; yes reporter:counter:rows,bad,2 | head -5000; echo reporter:status:ok; } >&2";
        let reduce = "cat; echo reporter:counter:rows,bad,1 >&2";
        let (_, told) = site.run(&["--input", "in/", "--map", map, "--reduce", reduce, "--reducers", "1"]);
        let lines: Vec<&str> = told.lines().skip(1).collect();
        assert_eq!(lines, ["real message", "status: ok (4 processes)", "counter: rows, bad = 40001"], "{told}");
    });
}

#[test]
fn a_crash_before_a_pipe_fails_the_job() {
    everywhere(|site| {
        site.input("in/1.txt", "a\n");
        let (_, told) = site.fails(&["--input", "in/", "sh -c 'cat; echo Trace$(echo back) >&2; exit 3' | sort"]);
        assert!(told.contains("exit code 3") && told.contains("Traceback") && told.contains("in/1.txt"), "{told}");
        assert_eq!(site.run(&["--input", "in/", "grep b | sort; yes | head -n 1"]).0, "y\n");
        let (_, told) = site.fails(&["--input", "in/", "set -o pipefail; (exit 3) | sort"]);
        assert!(told.contains("exit code 3"), "{told}");
    });
}

#[test]
fn compressed_text_is_unpacked_whatever_its_name() {
    // Long enough to be split if it were text.
    let text: String = (0..400_000).map(|n| format!("{n}\n")).collect();
    let mut gzip = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::none());
    gzip.write_all(text.as_bytes()).unwrap();
    let gzip = gzip.finish().unwrap();
    everywhere(|site| {
        site.input("in/a", &gzip);
        site.input("in/b.txt", &gzip);
        site.input("in/c.gz", zstd::encode_all(text.as_bytes(), 1).unwrap());
        assert_eq!(site.run(&["--input", "in/", "tail -n 1"]).0, "399999\n".repeat(3));
    });
}

#[test]
fn each_split_of_a_csv_gets_the_header_or_it_is_not_split() {
    let row = |n| format!("{n},\"{}\nmore\"\n", "x".repeat(1_000));
    let csv: String = std::iter::once("id,\"a\nnote\"\n".to_owned()).chain((0..30_000).map(row)).collect();
    everywhere(|site| {
        site.input("in/long.csv", &csv);
        let (firsts, told) = site.run(&["--input", "in/", "--header", "head -n 2"]);
        assert!(
            firsts.lines().count() > 2 && firsts.replace("id,\"a\nnote\"\n", "").is_empty() && told.is_empty(),
            "{told}"
        );
        let lines = site.run(&[
            "--input",
            "in/",
            "--header",
            "--map",
            "tail -n +3 | wc -l",
            "--reduce",
            SUM,
            "--reducers",
            "1",
        ]);
        assert_eq!(lines.0, "60000\n");
        let (lines, told) = site.run(&["--input", "in/", "tail -n +3 | wc -l"]);
        assert_eq!(lines, "60000\n");
        assert!(told.contains("--header") && told.contains("in/long.csv"), "{told}");
    });
}

//! One failure does not cost the whole job.

use std::fs;

use serde_json::{Value, json};

use super::site::{Site, everywhere};
use crate::http::ask;
use crate::mesh::{Mesh, SHOAL, isolated};

/// A command that notes `item` as run, prints it, and then fails if a file `bad-ITEM` exists.
fn noting(site: &Site, item: &str) -> String {
    let dir = site.path("").display().to_string();
    format!("item={item}; echo $item >>{dir}/runs; echo $item; test ! -e {dir}/bad-$item")
}

/// The items that were run since the last call.
fn runs(site: &Site) -> String {
    let text = fs::read_to_string(site.path("runs")).unwrap_or_default();
    site.file("runs", "");
    let mut items: Vec<&str> = text.lines().collect();
    items.sort_unstable();
    items.join(" ")
}

#[test]
fn failed_lines_are_listed_add_no_output_and_are_all_that_is_resumed() {
    everywhere(|site| {
        site.file("list", "a\nb\nc\n");
        site.file("bad-b", "");
        let command = noting(site, "{}");
        let (printed, told) = site.fails(&["--each", "list", "--keep-going", &command]);
        assert!(printed == "a\nc\n" && told.contains("failed: b: ended with exit code 1"), "{told}");
        site.fails(&["--each", "list", "--keep-going", "--output", "out/", &command]);
        assert_eq!(site.output("out/"), ["1.txt=a", "3.txt=c"]);

        fs::remove_file(site.path("bad-b")).unwrap();
        runs(site);
        for expected in ["b", ""] {
            site.run(&["--each", "list", "--resume", "--output", "out/", &command]);
            assert_eq!(runs(site), expected);
        }
        assert_eq!(site.output("out/"), ["1.txt=a", "2.txt=b", "3.txt=c"]);
    });
}

#[test]
fn a_longer_list_is_resumed_and_a_changed_or_shorter_one_is_refused() {
    everywhere(|site| {
        let job = ["--each", "list", "--resume", "--output", "out/", "echo"];
        for list in ["a\nb\n", "a\nb\nc\n"] {
            site.file("list", list);
            site.run(&job);
        }
        site.file("list", "a\nb\nnew\nc\n");
        assert!(site.fails(&job).1.contains("line 3 of the list has changed"));
        // A job that cannot be resumed does not record its input.
        let plain = ["--each", "list", "--output", "plain/", "echo", "--resume"];
        site.run(&plain[..5]);
        assert!(site.fails(&plain).1.contains("create the empty file plain/.shoal-inputs-0"));
        site.input("plain/.shoal-inputs-0", "");
        site.run(&plain);
        site.file("list", "d\n");
        let (_, told) = site.fails(&job);
        assert!(told.contains("output of line 3, and the list ends at line 1"), "{told}");
        assert_eq!(site.output("out/"), ["1.txt=a", "2.txt=b", "3.txt=c"]);
    });
}

#[test]
fn files_are_resumed_after_the_bad_one_is_mended() {
    everywhere(|site| {
        site.file("bad-b", "");
        let command = noting(site, "$(cat)");
        for (folder, mode) in [("lines/", "--header"), ("whole/", "--whole-files")] {
            ["a", "b", "c"].into_iter().for_each(|item| site.input(&format!("in/{item}.txt"), item));
            let job = ["--input", "in/", mode, "--output", folder, "--keep-going", "--resume", &command];
            assert!(site.fails(&job).1.contains("failed: in/b.txt"));
            runs(site);
            site.input("in/b.txt", "mended");
            site.run(&job);
            assert_eq!(runs(site), "mended");
            assert_eq!(site.run(&["--input", folder, "cat"]).0, "a\nmended\nc\n");
        }
        site.input("in/a.txt", "changed");
        assert!(site.fails(&["--input", "in/", "--output", "lines/", "--resume", "cat"]).1.contains("--overwrite"));
        let whole = ["--input", "in/", "--whole-files", "--output", "whole/", "--resume", "cat"];
        assert!(site.fails(&whole).1.contains("'in/a.txt' has changed"));
    });
}

#[test]
fn a_job_that_resumes_keeps_what_was_done_before_it_failed() {
    everywhere(|site| {
        site.file("list", "a\nb\n");
        // The second line fails once the output of the first can be seen.
        let flag = site.path("seen").display().to_string();
        let command = format!("echo {{}}; [ {{}} = a ] || {{ until [ -e {flag} ]; do sleep 0.1; done; false; }}");
        std::thread::scope(|threads| {
            threads.spawn(|| {
                site.fails(&["--each", "list", "--resume", "--timeout", "100", "--output", "out/", &command])
            });
            let is_there = || site.shoal(&["sql", "SELECT * FROM 'out/1.txt'"]).status.success().then_some(());
            crate::mesh::wait("the output of the first line", is_there);
            site.file("seen", "");
        });
        assert_eq!(site.output("out/"), ["1.txt=a"]);
    });
}

#[test]
fn a_retry_reads_the_same_input_and_only_its_output_and_counters_count() {
    everywhere(|site| {
        site.input("in/a.txt", "x\ny\n");
        let flaky = |role: &str| {
            let tries = site.path(role).display().to_string();
            format!("cat; echo reporter:counter:g,n,1 >&2; echo >>{tries}; [ $(wc -l <{tries}) = 3 ]")
        };
        let (output, told) =
            site.run(&["--input", "in/", "--retries", "2", "--map", &flaky("m"), "--reduce", &flaky("r")]);
        assert_eq!((output.as_str(), told.as_str()), ("x\ny\n", "counter: g, n = 2\n4 retries after failures\n"));
        site.fails(&["--input", "in/", "--retries", "1", &flaky("few")]);
        assert_eq!(fs::read_to_string(site.path("few")).unwrap(), "\n\n");
    });
}

#[test]
fn a_process_beyond_its_limit_is_one_failed_item() {
    everywhere(|site| {
        site.file("list", "echo\nyes\n");
        let (printed, told) = site.fails(&["--each", "list", "--keep-going", "--max-output", "2MiB", "{} a"]);
        assert!(printed == "a\n" && told.contains("failed: yes: wrote more than 2 MiB"), "{told}");
    });
}

#[test]
fn files_in_the_collected_folder_become_output_and_dropped_ones_are_named() {
    everywhere(|site| {
        site.file("list", "a\nb\n");
        let command = "mkdir -p keep/deep; echo {} >keep/deep/same; : >keep/empty; echo {} >{}.lost; mktemp >/dev/null";
        let (_, told) = site.run(&["--each", "list", "--output", "out/", "--collect", "keep/", command]);
        assert!(told.contains("deleted 2 files") && told.contains("a.lost, b.lost"), "{told}");
        let mut output = site.output("out/");
        output.sort();
        assert_eq!(output, ["1.txt=", "1/deep/same=a", "1/empty=", "2.txt=", "2/deep/same=b", "2/empty="]);
    });
}

#[test]
fn a_result_is_collected_or_named_although_an_older_one_went_along() {
    everywhere(|site| {
        site.file("list", "a\n");
        site.file("result", "b\n");
        site.file("script", "cat\n");
        let command = "chmod +x script; echo {} | sh script >result";
        site.run(&["--each", "list", "--output", "out/", "--collect", ".", command]);
        let mut output = site.output("out/");
        output.sort();
        assert_eq!(output, ["1.txt=", "1/result=a"]);
        for command in [command, "echo {} >>result"] {
            assert!(site.fails(&["--each", "list", command]).1.contains("'result', which would replace a file"));
        }
        assert_eq!(fs::read_to_string(site.path("result")).unwrap(), "b\n");
    });
}

#[test]
fn the_files_of_a_printing_job_are_saved_and_others_fail_their_job() {
    everywhere(|site| {
        let read = |path: &str| fs::read_to_string(site.path(path)).ok();
        let command =
            "mkdir -p plots; echo {} >last; echo {} | tee plots/{} .hidden $TMPDIR/scratch; ln -s /etc/passwd link";
        for (list, last) in [("a\nb\n", "b\n"), ("b\na\n", "a\n")] {
            site.file("list", list);
            assert_eq!(site.run(&["--each", "list", command]).0, list);
            assert_eq!([read("plots/a"), read("last")], [Some("a\n".into()), Some(last.into())]);
        }
        assert_eq!([".hidden", "scratch", "link"].map(read), [None, None, None]);

        for (options, cause) in [
            (&["echo {} >>log"][..], "each process has its own 'log'"),
            (&["echo {} | tee -a log >/dev/null"], "each process has its own 'log'"),
            (&["--output", "out/", "echo {} >log"], "--collect ."),
            (&["--map", "echo {} | tee log", "--reduce", "cat"], "only the last step"),
            (&["echo {} >log; [ {} = b ]"], "exit code 1"),
        ] {
            let (_, told) = site.fails(&[&["--each", "list"], options].concat());
            assert!(told.contains(cause) && read("log").is_none(), "{told}");
        }

        site.file("list", "a\n");
        assert!(site.fails(&["--each", "list", "echo {} li*"]).1.contains("matches your list"));
        for command in ["echo {} >>log", "printf 'SQLite format 3\\0{}' >d$(echo b)"] {
            site.run(&["--each", "list", command]);
            assert!(site.fails(&["--each", "list", command]).1.contains("what an earlier run had written"));
        }
    });
}

#[test]
fn a_variable_is_inherited_on_this_machine_and_must_be_passed_to_a_mesh() {
    let mesh = Mesh::with(1, &["--allow-exec"]);
    let list = mesh.file("list", b"1\n");
    let run = |options: &[&str]| {
        let mut run = isolated(SHOAL);
        run.args(["run", "--each", &list, "echo ${TAX:-0} #{}"]).args(options).env("TAX", "19");
        let output = run.current_dir(mesh.dir.path()).output().unwrap();
        String::from_utf8(if output.status.success() { output.stdout } else { output.stderr }).unwrap()
    };
    let peer = mesh.peers[0].gateway.as_str();
    assert_eq!(run(&["--local"]), "19\n");
    assert_eq!([run(&["--peer", peer, "--env", "TAX"]), run(&["--peer", peer, "--env", "TAX=7"])], ["19\n", "7\n"]);
    assert!(run(&["--peer", peer]).contains("--env TAX") && run(&["--local", "--reuse"]).contains("--env TAX"));
}

#[test]
fn the_options_the_report_and_the_bounds_hold_by_http() {
    let mesh = Mesh::with(2, &["--allow-exec"]);
    let post = |job: Value| {
        let headers = ["Accept: application/json", "Connection: close"];
        ask(&mesh.peers[0].gateway, "POST", "/v1/run", &headers, job.to_string().as_bytes())
    };
    let map = "echo reporter:counter:g,n,{} >&2; [ {} != 2 ]";
    let answer = post(json!({"map": map, "each": ["1", "2", "3"], "keep_going": true, "retries": 1, "output": "out/"}));
    assert_eq!(answer.status, 200, "{}", String::from_utf8_lossy(&answer.body));
    let id = mesh.peers[0].json(&["job", "ls", "--json"])[0]["id"].as_str().unwrap().to_owned();
    let report = ask(&mesh.peers[1].gateway, "GET", &format!("/v1/jobs/{id}/report"), &[], b"");
    let report: Value = serde_json::from_slice(&report.body).unwrap();
    assert_eq!((&report["counters"], &report["retries"]), (&json!({"g": {"n": 4}}), &json!(1)));
    assert_eq!((&report["failed"], &report["failures"][0]["item"]), (&json!(1), &json!("2")));
    assert!(mesh.peers[1].ok(&["job", "logs", &id]).contains("counter: g, n = 4"));
    for job in [
        json!({"map": "echo", "each": ["1"], "reduce": "cat", "reducers": 3_000_000}),
        json!({"map": "echo", "each": ["1"], "retries": 1_000}),
        json!({"map": "echo {1}", "each": ["1"]}),
    ] {
        assert_eq!(post(job).status, 400);
    }
}

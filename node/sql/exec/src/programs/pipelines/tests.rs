use std::path::Path;
use std::process::Command;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

/// Commands that succeed and read all of their input. `@` stands for another of them.
const FORMS: [&str; 22] = [
    "@ | @",
    "@ |\n @ | @ # a | b\n:",
    "{ @; } 2>&1 | @",
    "( @ ) | @",
    "@ | { @ && echo done fi; }",
    "if echo a | grep -q b; then :; elif ! echo a | grep b; then @; fi | @",
    "for x in do 'a|b'; do echo $x | cat; done | @; cat",
    "set -- a; for x do echo $x | cat; done; @",
    "@ | while read -r line; do echo \"$line\" | cat; done",
    "case b in (a|c) ;; a|b) @ ;; esac | @",
    "case b in\n b|c)\n @\nesac",
    "echo \"$( @ )\" | @",
    "x=`echo a | cat`; echo \"`echo $x | cat`\"; @",
    "x='a|b'; echo ${x%|*} ${y:-\"}\"} | @; cat",
    "cat - <<E | @\n$(echo a | cat) | b\nE\ncat",
    "cat - <<'E' |\na | b\nE\n{ @; }; cat",
    "f() { cat | cat; }; @ | f",
    "@ | cat >|/dev/null <&0",
    "set -eu; IFS=,; @ | cat",
    "echo a | cat & wait; @",
    "echo 'a | b' \"c | d\" e\\|f | @; cat",
    "false || @",
];

/// Returns the exit code and the output.
fn run(shell: &str, script: &str) -> (Option<i32>, String) {
    let output = Command::new(shell).args(["-c", script]).output().unwrap();
    (output.status.code(), String::from_utf8(output.stdout).unwrap())
}

fn shells() -> impl Iterator<Item = &'static str> {
    ["/bin/sh", "/bin/bash"].into_iter().filter(|shell| Path::new(shell).exists())
}

#[test]
fn a_pipeline_has_the_status_of_its_first_failure() {
    let cases = [
        ("(echo a; exit 3) | sort", 3),
        ("echo a | (exit 4) | cat", 4),
        ("echo a | exit 5", 5),
        ("false | grep a", 1),
        ("set -e; { false; echo a; } | cat; exit 9", 1),
        ("exit 3 | cat && echo next", 3),
        ("cd /; x=$(exit 3 | cat)", 3),
        ("for x in a; do exit 3 | cat; done | cat", 3),
        ("grep a /no/such/file | cat", 2),
        ("grep a /no/such/file", 2),
        ("no-such-command | cat", 127),
        ("sh -c 'kill -9 $$' | cat", 137),
        ("exit 3 | cat || exit 0", 0),
        ("yes | cat | head -n 1", 0),
        ("(trap '' PIPE; yes || exit 1) | head -n 1", 0),
        ("echo a | grep b | sort", 0),
        ("cd / && echo a | LC_ALL=C grep b;\n", 0),
        ("grep a /dev/null # no match", 0),
        ("echo a | diff - /dev/null | cat", 0),
        ("echo a | diff - /dev/null", 1),
        ("echo a | grep b && echo found", 1),
        ("! echo a | grep b", 0),
        ("! echo a | grep a", 1),
        ("if echo a | grep b; then exit 7; fi", 0),
    ];
    for (shell, (script, code)) in shells().flat_map(|shell| cases.map(|case| (shell, case))) {
        assert_eq!(run(shell, &judge_each_command(script)).0, Some(code), "{shell}: {script}");
    }
}

#[test]
fn a_script_without_a_pipeline_stays_as_it_is() {
    for script in ["python3 x.py 'a | b'", "a || b", "[[ $x =~ a|b ]]", "((x = 1|2))", "a |& b", "if a | b", "a |"] {
        assert_eq!(judge_each_command(script), script);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 30, rng_seed: RngSeed::Fixed(7), ..ProptestConfig::default() })]

    #[test]
    fn a_script_without_a_failure_prints_the_same(forms in prop::collection::vec(prop::sample::select(&FORMS[..]), 1..4)) {
        let nested = forms.iter().fold("tr a-y b-z".to_owned(), |inner, form| {
            // A here-document cannot begin before a line break of the same command.
            let inner = if form.contains("<<") { "cat".to_owned() } else { format!("{{ {inner}\n}}") };
            form.replace('@', &inner)
        });
        let script = format!("echo input | {{ {nested}\n}}");
        for shell in shells() {
            let judged = judge_each_command(&script);
            prop_assert_eq!(run(shell, &judged), (Some(0), run(shell, &script).1), "{}: {}", shell, judged);
        }
    }

    #[test]
    fn any_text_is_taken(script in r#"([a(){}|&;<>!#$`'"\\é \n]|case |esac|for |do |done|<<){0,24}"#) {
        prop_assert!(judge_each_command(&script).len() >= script.len());
    }
}

use std::process::Command;

use proptest::prelude::*;
use proptest::test_runner::RngSeed;

use super::*;

/// Commands that print their line, with nothing but newlines behind it.
const PRINTING: [&str; 21] = [
    "printf %s {}",
    "printf %s '{}'",
    r#"printf %s "{}""#,
    "printf %s",
    "printf %s # it's appended\n",
    r#"printf %s "$(printf %s {})""#,
    r#"printf %s "$(printf %s "{}")""#,
    r#": "$(echo ")")"; printf %s '{}'"#,
    r#"printf %s "$(case a in a) printf %s {};; esac)""#,
    r#"printf %s "\"{}" | tail -c +2"#,
    r#"printf %s "\{}" | tail -c +2"#,
    r"printf %s \'{} | tail -c +2",
    r#"x=`printf %s {}`; printf %s "$x""#,
    "# the user's line\nprintf %s {}",
    "cat <<END\n{}\nEND",
    "tail -c +6 <<-'END'\n\t$x`'\\{}\n\tEND\n: '{}'",
    ": <<END\nit's\nEND\nprintf %s {}",
    "sh -c 'printf %s {}'",
    r#"A=1 /bin/sh -ec "printf %s \"{}\"""#,
    r#"sh -c "printf %s '{}'""#,
    "eval 'printf %s {}'",
];

/// What a command prints for a line, unless it fails.
fn output(command: &str, line: &[u8]) -> Option<Vec<u8>> {
    let (script, variables) = CommandTemplate::parse(command).unwrap().bind(line, 7);
    let output = Command::new("sh").args(["-c", &script]).envs(variables).output().unwrap();
    output.status.success().then_some(output.stdout)
}

fn text(command: &str, line: &str) -> String {
    String::from_utf8(output(command, line.as_bytes()).unwrap()).unwrap()
}

#[test]
fn a_line_stays_text_wherever_its_placeholder_stands() {
    for command in PRINTING {
        for line in [&br#"it's  "$HOME" `echo x`; $(echo y) \n * {}"#[..], b"caf\xe9 %s", b"END", b""] {
            assert_eq!(output(command, line).as_deref().map(<[u8]>::trim_ascii_end), Some(line), "{command}");
        }
    }
}

#[test]
fn parts_of_a_path_are_those_of_gnu_parallel() {
    let parts = |line| text("printf '%s|' {.} {/} {//} {/.} {#}", line);
    assert_eq!(parts("a.b/c d.tar.gz"), "a.b/c d.tar|c d.tar.gz|a.b|c d.tar|7|");
    assert_eq!(parts("a.b/c"), "a.b/c|c|a.b|c|7|");
    assert_eq!(parts("x.y"), "x|x.y|.|x|7|");
    assert_eq!(parts("/x"), "/x|x|/|x|7|");
}

#[test]
fn arithmetic_takes_numbers_only() {
    assert_eq!(text("echo $(( ({} + 1) * 2 )) {}", "-7"), "-12 -7\n");
    assert_eq!(output("echo $(({}))", b"x=1"), None);
}

#[test]
fn a_line_is_run_only_as_the_whole_script_of_a_shell() {
    assert_eq!(text("sh -c {}; sh -c '{}'", "echo a; echo b"), "a\nb\na\nb\n");
    for command in ["true;", "true &", "echo |", "(true)", "A=1", "if true; then"] {
        assert!(CommandTemplate::parse(command).is_err(), "{command}");
    }
}

#[test]
fn unknown_placeholders_are_refused_and_other_braces_are_left_alone() {
    for command in ["f {1} {2}", r#"f "{1}""#, "f {} {2/.}", "f {%}", "f {..}", "f {+/}", "f '{= s/a/long text/ =}'"] {
        assert!(CommandTemplate::parse(command).unwrap_err().to_string().contains("placeholder"), "{command}");
    }
    for kept in ["grep -E 'a{3}'", "echo ${1} ${#} {1..3} {a,b}", "awk '{print}'", r"find -exec f \{\} +"] {
        assert_eq!(CommandTemplate::parse(kept).unwrap().script, format!("{kept} \"${{SHOAL_LINE}}\""));
    }
}

proptest! {
    #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(1), failure_persistence: None, ..Default::default() })]

    #[test]
    fn any_line_is_printed_unchanged(command in prop::sample::select(&PRINTING[..]), line in "[ -~é\t]{0,20}") {
        prop_assert_eq!(text(command, &line).trim_end_matches('\n').to_owned(), line);
    }

    #[test]
    fn any_text_is_parsed_or_refused(
        parts in prop::collection::vec(
            prop::sample::select(&[
                "{}", "{.}", "{", "}", "'", "\"", "`", "\\", "$", "$(", "$((", "(", ")", "#", "\n", " ", ";", "é", "E",
                "<<E", "<<'E'", "\nE\n", "sh -c ", "eval ", "case ", "esac",
            ][..]),
            0..200,
        ),
    ) {
        if let Ok(template) = CommandTemplate::parse(&parts.concat()) {
            prop_assert!(!template.used.is_empty());
        }
    }
}

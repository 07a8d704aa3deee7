//! The example's counts are those of the shell's tools.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

fn word_count(folder: &Path) -> Output {
    Command::new(env!("CARGO_BIN_EXE_word-count")).arg(folder).env_remove("SHOAL_INVITE").output().unwrap()
}

#[test]
fn five_peers_of_which_one_is_killed_count_as_sort_and_uniq_do() {
    let folder = tempfile::tempdir().unwrap();
    fs::create_dir(folder.path().join("below")).unwrap();
    for n in 0..40 {
        let text: String = (0..n * 40).map(|line| format!("größe{} w{}\t{n}\r\n", line % 7, line * n % 101)).collect();
        let name = ["part-#.txt", "_index-#.md", "below/README-#", "a b*#.csv"][n % 4].replace('#', &n.to_string());
        fs::write(folder.path().join(name), text).unwrap();
    }
    let output = word_count(folder.path());
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && said.contains("killed a peer") && said.contains("the same counts"), "{said}");
    let script = "find . -type f -exec cat {} + | tr -s ' \\t\\r\\n' '\\n' | sort | uniq -c";
    let mut shell = Command::new("sh");
    let expected = shell.args(["-c", script]).env("LC_ALL", "C").current_dir(folder.path()).output().unwrap().stdout;
    let words = |text: &[u8]| String::from_utf8_lossy(text).split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    assert!(words(&expected).len() > 200);
    assert_eq!(words(&output.stdout), words(&expected));
}

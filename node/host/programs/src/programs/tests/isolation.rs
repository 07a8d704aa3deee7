//! No process sees what another one did to a file that went along.

use super::*;

/// Ways to change the file `data`. The first keeps its size and puts its time back.
const CHANGES: [&str; 5] = [
    "touch -r data time; sleep 0.05; printf y | dd of=data conv=notrunc 2>/dev/null; touch -r time data",
    "echo more >>data",
    "chmod +x data",
    "echo other >new; mv new data",
    "rm data",
];

/// Prints the content and the permissions of `data`, in short.
const SHOW: &str = "echo $(cksum <data) $(ls -l data | cut -c 1-10)";

fn with_data(command: &str, bytes: usize) -> Program {
    Program { files: vec![file("data", &"x".repeat(bytes), false)], ..program(command) }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_later_process_gets_the_file_as_it_was_sent() {
    let machine = Here::new();
    for bytes in [10, 2 << 20] {
        let sent = machine.run(with_data(SHOW, bytes), "").await.unwrap();
        for change in CHANGES {
            machine.run(with_data(change, bytes), "").await.unwrap();
            machine.is_clean().await;
            assert_eq!(machine.run(with_data(SHOW, bytes), "").await.unwrap(), sent, "{change}");
            machine.is_clean().await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn processes_that_run_at_once_do_not_share_a_large_file() {
    let machine = Here::new();
    let written = machine.dir.path().display();
    let append = |own: &str, other: &str| {
        let wait = format!("touch {written}/{own}; until [ -f {written}/{other} ]; do sleep 0.05; done");
        machine.run(with_data(&format!("echo {own} >>data; {wait}; tr -d x <data"), 2 << 20), "")
    };
    assert_eq!(futures::try_join!(append("a", "b"), append("b", "a")).unwrap(), ("a\n".into(), "b\n".into()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[cfg(target_os = "linux")]
async fn a_large_file_that_is_only_read_is_not_copied_again() {
    use std::os::unix::fs::MetadataExt;

    let machine = Here::new();
    let mut inodes = Vec::new();
    for _ in 0..3 {
        inodes.push(machine.run(with_data("cksum data >&2; stat -c %i data", 2 << 20), "").await.unwrap());
        machine.is_clean().await;
        // The kept file and one spare. A deleted copy's inode could be given out again.
        let kept = fs::read_dir(machine.dir.path().join("programs/files")).unwrap();
        let kept: Vec<_> = kept.map(|file| format!("{}\n", file.unwrap().metadata().unwrap().ino())).collect();
        assert!(kept.len() == 2 && inodes.iter().all(|inode| kept.contains(inode)), "{kept:?} {inodes:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_waiting_program_that_has_changed_a_file_is_not_asked_again() {
    let machine = Here::new();
    for change in CHANGES {
        let command = format!("while read question; do seen=$({SHOW}); {change}; echo $seen; done");
        let first = answer(&machine, with_data(&command, 10)).await.unwrap();
        assert_eq!(answer(&machine, with_data(&command, 10)).await.unwrap(), first, "{change}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_folder_that_could_not_be_removed_is_not_used_again() {
    let machine = Here::new();
    let left = machine.dir.path().join("programs/tasks/0");
    fs::create_dir(&left).and_then(|()| fs::write(left.join("old"), "")).unwrap();
    assert_eq!(machine.run(with_data("ls", 10), "").await.unwrap(), "data\n");
}

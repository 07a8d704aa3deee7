//! A program that cannot be a worker is refused with the reason.

use super::*;

#[tokio::test]
async fn a_failed_start_names_its_cause_and_the_remedy() {
    // Opens channel 3, and sends the version "old" on it.
    let other_release = r"printf '\0\3\0\0\0\0\0\0\0\0\0\0\0\2\3\0\0\0\0\0\0\0\3\0\0\0old' >&3; sleep 100";
    for (prelude, words) in [
        ("echo usage: tests FILE; exit 2", ["usage: tests FILE", "first line of main"]),
        ("exit 127", ["code 127", "shared libraries"]),
        ("export OTHER_TASKS=1", ["registers other tasks", "environment"]),
        ("export MESH_BEFORE_SHIP=1", ["cannot start a Mesh", "first line of main"]),
        (other_release, ["built with old", "release"]),
    ] {
        let fixture = Fixture::start_with(prelude, WorkerLimits::default()).await;
        assert_mentions(&fixture.act("never", Action::Return).await.unwrap_err(), &words);
    }
}

#[tokio::test]
async fn a_main_that_never_reaches_ship_is_given_up() {
    let fixture = Fixture::start_with("sleep 100", WorkerLimits::default()).await;
    assert_mentions(&fixture.act("never", Action::Return).await.unwrap_err(), &["not ready", "first line of main"]);
}

#[tokio::test]
async fn code_that_reads_the_command_line_fails_in_a_worker() {
    // The test harness calls `std::env::args`.
    let prelude = format!(r#"exec '{}' --list "$@""#, std::env::current_exe().unwrap().display());
    let fixture = Fixture::start_with(&prelude, WorkerLimits::default()).await;
    assert_mentions(
        &fixture.act("never", Action::Return).await.unwrap_err(),
        &["panicked", "cannot read std::env::args"],
    );
}

#[tokio::test]
async fn the_next_job_succeeds_once_the_cause_of_a_refusal_is_removed() {
    let fixture = Fixture::start().await;
    let obstacle = fixture.programs.executables_dir();
    fs::write(&obstacle, "").unwrap();
    assert_mentions(&fixture.act("refused", Action::Return).await.unwrap_err(), &["cannot write"]);
    fs::remove_file(obstacle).unwrap();
    // The peer itself repeats its answer for two seconds.
    tokio::time::sleep(Duration::from_secs(3)).await;
    fixture.act("accepted", Action::Return).await.unwrap();
}

use std::fs;
use std::num::NonZeroUsize;
use std::path::PathBuf;

use bytes::Bytes;
use shoal_runtime::BackupRecord;
use shoal_types::{ChunkRef, Etag, Format, Manifest, NameValue, ObjectName, RegisterKey};

use super::*;

const CHUNK_BYTES: u32 = 100;

/// A backup whose snapshots are numbered, and whose chunks are named by the byte that fills them.
struct Backup {
    dir: tempfile::TempDir,
    folder: BackupFolder,
}

fn content(byte: u8) -> Bytes {
    vec![byte; CHUNK_BYTES as usize].into()
}

fn chunk(byte: u8) -> String {
    chunk_file(ChunkId::of(&content(byte)))
}

fn snapshot(number: u64) -> SnapshotName {
    SnapshotName { made_ms: number, mesh: "ab12".into() }
}

fn keep(count: usize) -> Retention {
    Retention { keep: NonZeroUsize::new(count), ..Retention::default() }
}

impl Backup {
    /// Creates one snapshot for each list of chunks.
    async fn of(snapshots: &[&[u8]]) -> Self {
        let dir = tempfile::tempdir().unwrap();
        let backup = Self { folder: BackupFolder::Local(dir.path().into()), dir };
        backup.folder.create().await.unwrap();
        for (number, chunks) in (0..).zip(snapshots) {
            backup.add(number, chunks, &[]).await;
        }
        backup
    }

    async fn add(&self, number: u64, bytes: &[u8], lost: &[&str]) {
        let mut chunks = Vec::new();
        for byte in bytes {
            self.folder.write(&chunk(*byte), content(*byte)).await.unwrap();
            chunks.push(ChunkRef { id: ChunkId::of(&content(*byte)), bytes: CHUNK_BYTES });
        }
        let manifest = Manifest {
            bytes: u64::from(CHUNK_BYTES) * bytes.len() as u64,
            etag: Etag("etag".into()),
            md5: None,
            format: Format::Bytes,
            modified_ms: 0,
            chunks,
            inline: None,
            reading: None,
        };
        let key = RegisterKey::Object(ObjectName::new("b/x").unwrap());
        let records = vec![BackupRecord { key, value: shoal_stored::encode(&NameValue::object(manifest)).unwrap() }];
        let lost = lost.iter().map(ToString::to_string).collect();
        Snapshot { records, lost, ..Snapshot::default() }.write(&self.folder, &snapshot(number)).await.unwrap();
    }

    fn path(&self, file: &str) -> PathBuf {
        self.dir.path().join(file)
    }

    fn plant(&self, file: &str, content: &str) {
        fs::create_dir_all(self.path(file).parent().unwrap()).unwrap();
        fs::write(self.path(file), content).unwrap();
    }

    async fn prune(&self, retention: Retention) -> Result<PruneOutcome, Failure> {
        prune(&self.folder, retention, &Flag::new(&self.folder, Activity::Pruning)).await
    }

    /// The snapshots and the chunks that are left.
    async fn left(&self) -> (Vec<u64>, Vec<u8>) {
        let snapshots = SnapshotName::all(&self.folder).await.unwrap().iter().map(|name| name.made_ms).collect();
        (snapshots, (0..10).filter(|byte| self.path(&chunk(*byte)).exists()).collect())
    }
}

fn totals(outcome: Result<PruneOutcome, Failure>) -> PruneTotals {
    match outcome.unwrap() {
        PruneOutcome::Pruned(report) => report.totals,
        PruneOutcome::BackupIsRunning(flag) => panic!("{flag} is in the way"),
    }
}

#[tokio::test]
async fn a_pruning_removes_what_its_preview_announces_and_no_foreign_file() {
    let backup = Backup::of(&[&[1, 2], &[2, 3]]).await;
    let foreign = ["chunks/notes.txt", "snapshots/notes.txt", ".shoal-other"];
    for file in ["chunks/00/.shoal-a1b2c3", "snapshots/.shoal-a1b2c3"].iter().chain(&foreign) {
        backup.plant(file, "12345");
    }
    let before = backup.folder.list("").await.unwrap();
    let announced = totals(preview(&backup.folder, keep(1)).await);
    assert_eq!(backup.folder.list("").await.unwrap(), before);
    let expected =
        PruneTotals { removed_snapshots: 1, removed_chunks: 1, removed_temporary_files: 2, freed_bytes: 110 };
    assert_eq!(announced, expected);

    assert_eq!(totals(backup.prune(keep(1)).await), expected);
    assert_eq!(backup.left().await, (vec![1], vec![2, 3]));
    assert_eq!(backup.folder.list("").await.unwrap().len(), before.len() - 4);
    assert!(foreign.iter().all(|file| backup.path(file).exists()));
}

#[tokio::test]
async fn without_retention_only_unlisted_chunks_are_removed() {
    let backup = Backup::of(&[&[1], &[2]]).await;
    backup.folder.write(&chunk(3), content(3)).await.unwrap();
    totals(backup.prune(Retention::default()).await);
    assert_eq!(backup.left().await, (vec![0, 1], vec![1, 2]));
}

#[tokio::test]
async fn a_snapshot_with_a_lost_object_or_a_missing_or_short_chunk_is_not_complete() {
    let backup = Backup::of(&[&[0], &[1], &[2], &[3]]).await;
    backup.add(4, &[4], &["b/lost"]).await;
    fs::remove_file(backup.path(&chunk(3))).unwrap();
    backup.plant(&chunk(2), "short");
    totals(backup.prune(keep(1)).await);
    assert_eq!(backup.left().await, (vec![1, 4], vec![1, 4]));
}

#[tokio::test]
async fn an_unreadable_snapshot_stops_a_pruning_only_if_it_might_be_kept() {
    let backup = Backup::of(&[&[0], &[1]]).await;
    backup.add(2, &[2], &["b/lost"]).await;
    backup.plant(&snapshot(1).file(), "damaged");
    for count in [1, 2] {
        assert!(backup.prune(keep(count)).await.is_err());
        assert_eq!(backup.left().await, (vec![0, 1, 2], vec![0, 1, 2]));
    }
    backup.add(3, &[3], &[]).await;
    totals(backup.prune(keep(1)).await);
    assert_eq!(backup.left().await, (vec![3], vec![3]));
}

#[tokio::test]
async fn a_folder_without_snapshots_keeps_its_chunks() {
    let backup = Backup::of(&[&[1]]).await;
    fs::rename(backup.path("snapshots"), backup.path("moved")).unwrap();
    assert!(backup.prune(keep(1)).await.is_err());
    assert_eq!(backup.left().await, (vec![], vec![1]));
}

#[tokio::test]
async fn a_running_backup_stops_a_pruning_and_a_killed_one_does_not() {
    let backup = Backup::of(&[&[1], &[2]]).await;
    let saving = Flag::new(&backup.folder, Activity::Saving);
    let raised = saving.raise().await.unwrap();
    assert!(matches!(backup.prune(keep(1)).await, Ok(PruneOutcome::BackupIsRunning(_))));
    assert_eq!(backup.left().await, (vec![0, 1], vec![1, 2]));
    raised.verify().await.unwrap();

    // A killed process leaves its file without a lock.
    saving.lower().await;
    backup.plant(&format!("running/saving-{}-00000000-locked", timestamps::now_ms()), "");
    totals(backup.prune(keep(1)).await);
    assert_eq!(backup.left().await, (vec![1], vec![2]));
    assert_eq!(backup.folder.list("running").await.unwrap().len(), 0);
}

#[tokio::test]
async fn a_flag_without_a_lock_counts_until_it_expires_and_a_locked_one_at_any_age() {
    let backup = Backup::of(&[&[1]]).await;
    let is_stopped = async || matches!(backup.prune(keep(1)).await.unwrap(), PruneOutcome::BackupIsRunning(_));
    backup.plant("running/saving-0-00000000", "");
    assert!(!is_stopped().await);
    let lock = backup.folder.create_flag("running/saving-0-00000000-locked").await.unwrap();
    assert!(is_stopped().await);
    drop(lock);
    backup.plant(&format!("running/saving-{}-00000000", timestamps::now_ms()), "");
    assert!(is_stopped().await);
}

#[tokio::test]
async fn a_flag_that_is_marked_as_finished_stops_nothing_and_is_removed() {
    let backup = Backup::of(&[&[1], &[2]]).await;
    let flag = Flag::new(&backup.folder, Activity::Saving);
    let raised = flag.raise().await.unwrap();
    let (name, _) = backup.folder.list("running").await.unwrap().into_iter().next().unwrap();
    backup.plant(&format!("running/{name}-finished"), "");
    assert!(raised.verify().await.is_err());
    totals(backup.prune(keep(1)).await);
    assert_eq!(backup.left().await, (vec![1], vec![2]));
    assert_eq!(backup.folder.list("running").await.unwrap().len(), 0);
}

#[tokio::test]
async fn a_command_notices_that_its_flag_was_removed() {
    let backup = Backup::of(&[]).await;
    let flag = Flag::new(&backup.folder, Activity::Saving);
    let raised = flag.raise().await.unwrap();
    fs::remove_dir_all(backup.path("running")).unwrap();
    assert!(raised.verify().await.is_err());
}

#[tokio::test]
async fn a_snapshot_of_a_later_release_stops_the_pruning_before_anything_is_removed() {
    let backup = Backup::of(&[&[1], &[2], &[3]]).await;
    let packed = zstd::encode_all(&[shoal_stored::VERSION + 1, 0xa0][..], 0).unwrap();
    fs::write(backup.path(&snapshot(2).file()), [blake3::hash(&packed).as_bytes(), &packed[..]].concat()).unwrap();
    let Err(failure) = backup.prune(keep(1)).await else { panic!("it is pruned") };
    assert!(format!("{failure:?}").contains("upgrade this peer"), "{failure:?}");
    assert_eq!(backup.left().await, (vec![0, 1, 2], vec![1, 2, 3]));
}

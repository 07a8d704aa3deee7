//! Renames: interrupted at each call, and racing.

use std::sync::atomic::Ordering::SeqCst;

use shoal_types::Error;

use super::trash::{after_turns, table_with_history};
use super::*;

impl Table {
    fn beside(&self, folder: &str) -> Self {
        Self { store: self.store.clone(), log: DeltaLog::new(self.store.clone(), folder), cache: Default::default() }
    }

    async fn is_there(&self) -> bool {
        self.log.latest_settled(&self.cache).await.unwrap().is_some()
    }

    fn own_names(&self) -> Vec<String> {
        self.store.names().into_iter().filter(|it| it.starts_with(self.log.folder()) && !it.ends_with(".txt")).collect()
    }

    async fn assert_has_history(&self) {
        self.assert_whole(&["a", "b", "c"].map(|path| self.log.name_of(path))).await;
    }
}

/// Checks that one of two names has the whole table, and that nothing is left of the other.
async fn assert_one(first: &Table, second: &Table) {
    let found = (first.is_there().await, second.is_there().await);
    let (there, gone) = if found.0 { (first, second) } else { (second, first) };
    there.assert_has_history().await;
    assert_eq!(gone.own_names(), [""; 0]);
    assert!(there.store.names().contains(&"b/t/notes.txt".into()));
}

#[tokio::test]
async fn a_rename_that_fails_at_any_call_is_ended_by_the_next_reader_of_either_name() {
    for failure in [None, Some(Error::invalid("the disk is full", ""))] {
        for calls in 0.. {
            let (old, _) = table_with_history().await;
            let (new, snapshot) = (old.beside("c/u"), old.latest().await);
            old.store.failure.lock().clone_from(&failure);
            old.store.fail_after(calls);
            let renamed = old.log.rename(&snapshot, &new.log, "rename", None).await;
            let has_failed = old.store.failing_call.swap(0, SeqCst) <= old.store.calls.load(SeqCst);
            if new.log.latest(&new.cache).await.unwrap().is_some() {
                new.assert_has_history().await;
            }
            if calls % 2 == 0 {
                assert_one(&old, &new).await
            } else {
                assert_one(&new, &old).await
            }
            match &renamed {
                Ok(version) => assert_eq!((*version, new.latest().await.version), (2, 2)),
                Err(error) => assert!(failure.is_none() || error.is_in_doubt() || old.is_there().await, "{calls}"),
            }
            if !has_failed {
                assert!(renamed.is_ok());
                break;
            }
        }
    }
}

#[tokio::test]
async fn two_peers_can_finish_one_rename() {
    for turns in 0..60 {
        let (old, _) = table_with_history().await;
        let (new, snapshot) = (old.beside("c/u"), old.latest().await);
        let claimed = async {
            while new.own_names().is_empty() {
                tokio::task::yield_now().await
            }
        };
        tokio::select! { biased; () = claimed => {}, _ = old.log.rename(&snapshot, &new.log, "rename", None) => panic!() }
        let found = futures::join!(old.is_there(), after_turns(turns, new.is_there()));
        assert_eq!(found, (false, true));
        assert_one(&old, &new).await;
    }
}

#[tokio::test]
async fn a_concurrent_append_moves_with_the_table_or_fails() {
    let mut outcomes = Vec::new();
    for turns in 0..20usize {
        let (old, _) = table_with_history().await;
        let (new, snapshot) = (old.beside("c/u"), old.latest().await);
        let append = old.begin("append", Isolation::BlindAppend, &[]).await;
        let rename = after_turns(10, old.log.rename(&snapshot, &new.log, "rename", None));
        let (renamed, appended) = futures::join!(rename, after_turns(turns, old.commit(&append, &["d"])));
        renamed.unwrap();
        assert_eq!(new.paths().await.contains(&"d".into()), appended.is_ok(), "{appended:?}");
        assert_eq!(new.log.lost_files(&*new.latest().await).await.unwrap(), []);
        outcomes.push(appended.is_ok());
    }
    assert!(outcomes.contains(&true) && outcomes.contains(&false));
}

#[tokio::test]
async fn a_table_that_takes_the_new_name_first_keeps_it() {
    for turns in 0..20 {
        let (old, _) = table_with_history().await;
        let (new, snapshot, other) = (old.beside("c/u"), old.latest().await, creation("other"));
        let rename = after_turns(5, old.log.rename(&snapshot, &new.log, "rename", None));
        let (renamed, created) = futures::join!(rename, after_turns(turns, new.commit(&other, &[])));
        if renamed.is_ok() {
            assert!(created.is_err());
            assert_one(&old, &new).await;
        } else {
            old.assert_has_history().await;
            assert_eq!((new.latest().await.version, new.own_names().len()), (0, 1));
        }
    }
}

#[tokio::test]
async fn a_table_gets_its_old_name_back_with_its_checkpoints() {
    let (old, _) = table_with_history().await;
    let (new, snapshot) = (old.beside("c/u"), old.latest().await);
    old.log.write_checkpoint(1, &snapshot.anchor).await.unwrap();
    let (slow, names) = (old.begin("slow", Isolation::BlindAppend, &[]).await, old.store.names());
    old.log.rename(&snapshot, &new.log, "there", None).await.unwrap();
    new.log.rename(&*new.latest().await, &old.log, "back", None).await.unwrap();
    old.assert_whole(&names).await;
    assert!(old.commit(&slow, &[]).await.is_err());
    assert_eq!(old.append("d").await, 4);
}

#[tokio::test]
async fn a_rename_that_stalls_at_any_call_while_another_peer_reads_the_table_is_made() {
    for calls in 0..30 {
        let (old, _) = table_with_history().await;
        let (new, snapshot) = (old.beside("c/u"), old.latest().await);
        let mut renaming = Box::pin(old.log.rename(&snapshot, &new.log, "rename", None));
        let until = old.store.calls.load(SeqCst) + calls;
        while old.store.calls.load(SeqCst) < until {
            assert!(futures::poll!(&mut renaming).is_pending());
            tokio::task::yield_now().await;
        }
        old.is_there().await;
        renaming.await.unwrap_or_else(|error| panic!("{calls}: {error}"));
        assert!(new.is_there().await && !old.is_there().await, "{calls}");
    }
}

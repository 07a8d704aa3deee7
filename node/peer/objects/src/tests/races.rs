//! Changes that take more than one register, and race.

use futures::future::{join, join_all};
use shoal_types::{Attributes, Error};

use super::alone;
use super::stored_objects::{find, name, put};
use super::uploads::put_part;
use crate::metadata::conditional_write::PutCondition;

#[tokio::test]
async fn of_several_renames_of_one_object_one_succeeds() {
    let services = alone().await;
    let (from, targets) = (put(&services, "x", b"work", Attributes::default()).await.name, ["1", "2", "3", "4"]);
    let outcomes = join_all(targets.map(|to| services.objects.rename(&from, name(to), PutCondition::IfAbsent))).await;
    assert_eq!(outcomes.iter().flatten().count(), 1, "{outcomes:?}");
    for (to, outcome) in targets.into_iter().zip(outcomes) {
        assert!(matches!(outcome, Ok(_) | Err(Error::NotFound { .. })), "{outcome:?}");
        assert_eq!(find(&services, to).await, outcome.ok());
    }
}

#[tokio::test]
async fn two_renames_onto_each_other_leave_one_object() {
    let services = alone().await;
    let one = put(&services, "1", b"same", Attributes::default()).await.name;
    let other = put(&services, "2", b"same", Attributes::default()).await.name;
    let rename = |from, to| services.objects.rename(from, name(to), PutCondition::Always);
    let outcomes = join(rename(&one, "2"), rename(&other, "1")).await;
    assert!(outcomes.0.is_ok() && outcomes.1.is_ok(), "{outcomes:?}");
    assert_ne!(find(&services, "1").await.is_some(), find(&services, "2").await.is_some());
}

#[tokio::test]
async fn no_object_appears_after_an_abort_has_returned() {
    let services = alone().await;
    for (key, is_at_once) in [("after.csv", false), ("beside.csv", true)] {
        let upload = services.objects.begin_upload(name(key), Attributes::default()).await.unwrap();
        let parts = vec![put_part(&services, &upload, 1, b"a,b\n1,2\n").await];
        let complete = services.objects.complete_upload(&upload, parts, Attributes::default(), PutCondition::Always);
        let abort = async {
            services.objects.abort_upload(&upload).await.unwrap();
            find(&services, key).await
        };
        let (seen, completed) = if is_at_once { join(abort, complete).await } else { (abort.await, complete.await) };
        assert_eq!(completed.ok(), seen, "{key}");
        assert_eq!(find(&services, key).await, seen, "{key}");
    }
}

//! Temporary Python packages expire, and no others do.

use bytes::Bytes;
use shoal_runtime::PutCondition;

use super::asking::{SECOND, mesh_of};

const LOCK: &[u8] = br#"{"wheels": [{"sha256": "1", "file": "shared.whl"}]}"#;

/// Objects of the first day, and whether they are there after forty.
const OLD: [(&str, bool); 6] = [
    ("shoal-packages/temporary/old.lock", false),
    ("shoal-packages/temporary/1/shared.whl", true),
    ("shoal-packages/temporary/2/alone.whl", false),
    ("shoal-packages/lasting.lock", true),
    ("_shoal-scratch/lab/key/_shoal-packages/temporary/1/shared.whl", false),
    ("_shoal-scratch/lab/key/_shoal-packages/1/shared.whl", true),
];

#[test]
fn old_temporary_packages_go_unless_a_recent_lock_file_lists_them() {
    mesh_of(3, 1, |mesh| async move {
        for (name, _) in OLD {
            mesh.put_bytes(0, name, Bytes::from_static(LOCK), PutCondition::Always).await.unwrap();
        }
        mesh.black_out(40 * 86_400 * SECOND).await;
        let recent = "shoal-packages/temporary/recent.lock";
        mesh.put_bytes(0, recent, Bytes::from_static(LOCK), PutCondition::Always).await.unwrap();
        mesh.pass(660 * SECOND).await;
        for (name, stays) in OLD.into_iter().chain([(recent, true)]) {
            assert_eq!(mesh.get(1, name).await.is_ok(), stays, "{name}");
        }
    });
}

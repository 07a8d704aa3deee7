//! Files become objects, and tables stay whole.

use std::fs;

use crate::{WORDS, counts, mesh_of, peer, tasks};

#[tokio::test]
async fn files_and_folders_get_their_names_and_what_cannot_be_put_is_named() {
    let (dir, [mesh]) = (tempfile::tempdir().unwrap(), mesh_of([peer(tasks())]).await);
    let (folder, file) = (dir.path().join("folder"), dir.path().join("folder/a.txt"));
    fs::create_dir_all(folder.join("below")).unwrap();
    fs::write(&file, "a").unwrap();
    fs::write(folder.join("below/b"), "b").unwrap();
    assert_eq!(mesh.put("all", &folder).await.unwrap(), ["all/a.txt", "all/below/b"]);
    for (name, stored) in [("one", "one/a.txt"), ("one/in/", "one/in/a.txt"), ("one/other.txt", "one/other.txt")] {
        assert_eq!(mesh.put(name, &file).await.unwrap(), [stored]);
    }
    assert_eq!(mesh.get("all/below/b").await.unwrap(), b"b");
    assert_eq!((mesh.remove("all/a.txt").await, mesh.remove("all/a.txt").await), (Ok(true), Ok(false)));
    assert_eq!(mesh.list("all/").await.unwrap(), ["all/below/b"]);

    let error = mesh.put("b/", dir.path().join("absent")).await.unwrap_err().to_string();
    assert!(error.starts_with("cannot read '") && error.contains("absent"), "{error}");
    for size in [10, 100_000] {
        let error = mesh.put_bytes("b/t.parquet", [b"PAR1".to_vec(), vec![0; size]].concat()).await.unwrap_err();
        assert_eq!(error.to_string(), "'b/t.parquet' is parquet, which only a peer with the query engine can cut");
    }
    assert!(mesh.put_bytes(".shoal/jobs/x", "x").await.is_err());
    #[cfg(unix)]
    {
        std::os::unix::fs::symlink(&folder, folder.join("below/again")).unwrap();
        assert_eq!(mesh.put("b/", &folder).await.unwrap_err().hint(), "take the link away");
    }
}

#[tokio::test]
async fn a_chunk_has_the_text_of_a_compressed_object() {
    let [mesh] = mesh_of([peer(tasks())]).await;
    let gzip =
        b"\x1f\x8b\x08\x00\x00\x00\x00\x00\x02\xff\x4b\x54\x48\x52\x48\xe4\x02\x00\xc8\x98\xfa\x86\x06\x00\x00\x00";
    mesh.put_bytes("texts/a.txt.gz", &gzip[..]).await.unwrap();
    mesh.put_bytes("texts/b.txt", "b c\n").await.unwrap();
    assert_eq!(mesh.run(WORDS, "texts/").await.unwrap(), counts([("a", 2), ("b", 2), ("c", 1)]));
}

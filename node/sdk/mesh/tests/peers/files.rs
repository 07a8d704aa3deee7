//! Pipelines read files, and write them all or none.

use std::io::{Read, Seek, SeekFrom};

use serde::{Deserialize, Serialize};
use shoal_mesh::{Dataset, Pipeline, Result, Sources, Submission, Tasks};

use crate::{SQUARE, peer, tasks};

const ITEMS: Pipeline<u64, Item> = Pipeline::new("items");
const CSV: Pipeline<String, Item> = Pipeline::new("csv");
const JSON: Pipeline<String, Item> = Pipeline::new("json");
const SQL: Pipeline<String, Item> = Pipeline::new("sql");
const LINES: Pipeline<String, String> = Pipeline::new("lines");
const UNEVEN: Pipeline<(), String> = Pipeline::new("uneven");
const TAILS: Pipeline<String, (String, Vec<u8>)> = Pipeline::new("tails");

#[derive(Debug, PartialEq, Serialize, Deserialize)]
struct Item {
    id: u64,
    note: Option<String>,
    share: f64,
    outcome: std::result::Result<Vec<u8>, ()>,
}

fn item(id: u64) -> Item {
    let note = [None, Some(""), Some(" a;\"b\"\r\n"), Some("#é")][id as usize % 4].map(String::from);
    Item { id, note, share: id as f64 / 8.0, outcome: Ok(vec![1, 2]) }
}

fn uneven_line(n: u64) -> String {
    n.to_string().repeat(if n == 2 { 1 << 20 } else { 1 })
}

fn tails(from: &Sources, folder: String) -> Dataset<(String, Vec<u8>)> {
    from.files(folder).try_map(|mut file| {
        let mut tail = Vec::new();
        file.seek(SeekFrom::End(-2))?;
        file.read_to_end(&mut tail)?;
        std::io::Result::Ok((file.name().rsplit('/').next().unwrap().to_owned(), tail))
    })
}

fn pipelines() -> Tasks {
    tasks()
        .pipeline(ITEMS, |from, count| from.partitions(10).range(0..count).map(item))
        .pipeline(CSV, |from, folder| from.partitions(3).csv(folder))
        .pipeline(JSON, |from, folder| from.partitions(3).json(folder))
        .pipeline(SQL, |from, query| from.sql(query))
        .pipeline(LINES, |from, folder| from.partitions(3).lines(folder))
        .pipeline(UNEVEN, |from, ()| from.partitions(5).range(0..5).map(uneven_line))
        .pipeline(TAILS, tails)
}

async fn finish(submission: Submission<String>) -> Result<Vec<String>> {
    submission.await?.await
}

#[tokio::test]
async fn stored_rows_are_read_back_in_order_and_small_parts_are_joined() -> Result<()> {
    let mesh = peer(pipelines()).start().await?;
    for count in [300, 9, 0] {
        let items = Vec::from_iter((0..count).map(item));
        assert_eq!(finish(mesh.submit(ITEMS, count).overwrite_csv("out/")).await?.len(), 1);
        assert_eq!(mesh.run(CSV, "out/".to_owned()).await?, items);
        assert_eq!(finish(mesh.submit(ITEMS, count).overwrite("out/")).await?.len(), 1);
        assert_eq!(mesh.run(JSON, "out/".to_owned()).await?, items);
    }
    let names = finish(mesh.submit(UNEVEN, ()).store_lines("lines/")).await?;
    assert_eq!(names, ["lines/part-00000.txt", "lines/part-00002.txt", "lines/part-00003.txt"]);
    assert!(mesh.run(LINES, "lines/".to_owned()).await? == Vec::from_iter((0..5).map(uneven_line)));

    finish(mesh.submit(TAILS, "lines/".to_owned()).store_files("tails/")).await?;
    assert_eq!(mesh.get("tails/part-00002.txt").await?, b"2\n");
    let names = finish(mesh.submit(TAILS, names[0].clone()).store_in("pairs/")).await?;
    assert_eq!(mesh.get(&names[0]).await?, b"{\"key\":\"part-00000.txt\",\"value\":[49,10]}\n");
    Ok(())
}

#[tokio::test]
async fn a_job_that_fails_says_why_and_leaves_its_folder_as_it_was() -> Result<()> {
    let mesh = peer(pipelines()).start().await?;
    mesh.put_bytes("out/old", "kept").await?;
    mesh.put_bytes("in/a/x.csv", "id,share,outcome\n1,2,{\"Err\":null}\n").await?;
    mesh.put_bytes("in/b/x.csv", "outcome;share;id\n{\"Err\":null};2;1\n{\"Err\":null};2;one\n").await?;
    for (submission, wanted) in [
        (mesh.submit(CSV, "in/".to_owned()).overwrite_csv("out/"), "in/b/x.csv: line 3: column 'id'"),
        (mesh.submit(TAILS, "in/".to_owned()).overwrite_files("out/"), "two rows name the file 'x.csv'"),
        (mesh.submit(ITEMS, 1).store_csv("out/"), "something in 'out/' already"),
        (mesh.submit(ITEMS, 1).store_in("other/").overwrite_lines("out/"), "stored twice"),
        (mesh.submit(SQUARE, [1]).overwrite_csv("out/"), "only a pipeline"),
        (mesh.submit(SQL, "SELECT 1".to_owned()).overwrite("out/"), "need the query engine"),
        (mesh.submit(CSV, "s3://logs/a.csv".to_owned()).overwrite("out/"), "need the query engine"),
    ] {
        let error = finish(submission).await.unwrap_err().to_string();
        assert!(error.contains(wanted), "{error}");
        assert_eq!(mesh.list("out/").await?, ["out/old"]);
    }
    Ok(())
}

//! Bad records go to a folder with their file and line, and the good ones go on.

use std::io::Write;

use flate2::Compression;
use flate2::write::GzEncoder;
use serde::Deserialize;
use shoal_mesh::{Dataset, Mesh, Pipeline, Result, Sources, Tasks};

use crate::peer;

const IDS: Pipeline<String, u64> = Pipeline::new("ids");

#[derive(Deserialize)]
struct Item {
    id: u64,
}

#[derive(Debug, Deserialize)]
struct Reject {
    file: String,
    line: Option<u64>,
    error: String,
    record: Option<String>,
}

fn ids(from: &Sources, name: String) -> Dataset<u64> {
    let folder = format!("rejects/{name}");
    let from = from.divert_errors(&folder);
    match name.split('.').nth(1) {
        Some("csv") => from.csv(name).map(|item: Item| item.id),
        Some("json") => from.json(name).map(|item: Item| item.id),
        _ => from.lines(name).map(|line| line.parse()).divert_errors(&folder),
    }
}

/// Reads a file twice, which must not repeat its bad records.
async fn read(mesh: &Mesh, name: &str, content: &[u8]) -> Result<(Vec<u64>, Vec<Reject>)> {
    mesh.put_bytes(name, content.to_vec()).await?;
    mesh.run(IDS, name.to_owned()).await?;
    let (ids, counters) = mesh.run_counted(IDS, name.to_owned()).await?;
    let mut rejects = Vec::<Reject>::new();
    for file in mesh.list(&format!("rejects/{name}/")).await? {
        let lines = mesh.get(&file).await?;
        rejects.extend(serde_json::Deserializer::from_slice(&lines).into_iter().map(|line| line.unwrap()));
    }
    assert_eq!(counters[&format!("diverted to rejects/{name}/")], rejects.len() as u64, "{name}");
    assert!(rejects.iter().all(|reject| reject.file == name), "{rejects:?}");
    Ok((ids, rejects))
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

#[tokio::test]
async fn each_kind_of_bad_record_is_diverted_once() -> Result<()> {
    let mesh = peer(Tasks::new().pipeline(IDS, ids)).start().await?;
    let cases: [(_, &[u8], &[_]); 5] = [
        ("in/a.csv", b"id,note\n1,\"a\nb\"\nx,c\n3,d,e\n2,f\n", &[Some(4), Some(5)]),
        ("in/b.csv", b"\xef\xbb\xbfid,note\n1,a\n3,\xff\n2,b", &[Some(3)]),
        ("in/a.json", b"{\"id\":1}\n{\"id\":\n{\"id\":\"x\"}\noops\n{\"id\":2}\n{\"id\"", &[2, 3, 4, 6].map(Some)),
        ("in/b.json", b"[{\"id\":1},\n{\"id\":\n-1},\n{\"id\":2}]", &[Some(2)]),
        ("in/a.txt", b"1\nx\n2\n", &[Some(2)]),
    ];
    for (name, content, lines) in cases {
        let (ids, rejects) = read(&mesh, name, content).await?;
        assert_eq!((&*ids, &*Vec::from_iter(rejects.iter().map(|it| it.line))), (&[1, 2][..], lines), "{rejects:?}");
    }
    let (_, rejects) = read(&mesh, "in/c.csv", b"id,note\n1,a\nx,b\n").await?;
    assert!(rejects[0].error.contains("column 'id'"), "{rejects:?}");
    assert_eq!(rejects[0].record.as_deref(), Some("x,b"));
    Ok(())
}

#[tokio::test]
async fn the_error_of_a_closure_names_the_line_of_its_row() -> Result<()> {
    fn check(from: &Sources, name: String) -> Dataset<u64> {
        let items = if name.ends_with("csv") { from.csv(name) } else { from.json(name) };
        items.try_map(|item: Item| if item.id == 500 { Err("refused") } else { Ok(item.id) })
    }
    let mesh = peer(Tasks::new().add(check)).start().await?;
    let csv = String::from_iter((2..600).map(|id| format!("{id},a\r\n")));
    let json = String::from_iter((1..600).map(|id| format!("{{\"id\":{id}}}\n")));
    for (name, text) in [("in/a.csv", format!("id,note\r\n{csv}")), ("in/a.json", json)] {
        mesh.put_bytes(name, text).await?;
        let error = mesh.run(Pipeline::of(check), name.to_owned()).await.unwrap_err().to_string();
        assert!(error.contains(&format!("check' failed on '{name}' after reading line 500: refused")), "{error}");
    }
    Ok(())
}

#[tokio::test]
async fn a_truncated_file_gives_its_whole_records_and_never_a_part_of_one() -> Result<()> {
    let mesh = peer(Tasks::new().pipeline(IDS, ids)).start().await?;
    let id = |n: u64| 1_000_000 + n * 7_919;
    let text = |head: &str, line: fn(u64) -> String| format!("{head}{}", String::from_iter((0..300).map(id).map(line)));
    let files = [
        ("csv", text("note,id\n", |id| format!("\"a\nb\",{id}\n"))),
        ("json", text("", |id| format!("{{\"id\":{id}}}\n"))),
        ("json", text("[", |id| format!("{{\"id\":{id}}},\n"))),
        ("txt", text("", |id| format!("{id}\n"))),
    ];
    for (number, (ending, text)) in files.into_iter().enumerate() {
        let whole = gzip(&text);
        for cut in whole.len() / 2..whole.len() / 2 + 6 {
            let (ids, rejects) = read(&mesh, &format!("in/{number}-{cut}.{ending}.gz"), &whole[..cut]).await?;
            assert!(ids.len() > 50 && ids.iter().copied().eq((0..ids.len() as u64).map(id)), "{ending}: {ids:?}");
            assert!(rejects.len() == 1 && rejects[0].error.contains("truncated"), "{rejects:?}");
        }
    }
    Ok(())
}

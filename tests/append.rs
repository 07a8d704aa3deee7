//! What is appended is there once, whole, and behind all that was there.

use std::collections::BTreeMap;

use std::io::Write;
use std::process::Stdio;

use crate::mesh::{Mesh, Peer, SHOAL, isolated, run, said, wait};

fn append(peer: &Peer, name: &str, bytes: &[u8], more: &[&str]) -> std::process::Output {
    run(&peer.gateway, &[&["append", "-", name], more].concat(), Some(bytes))
}

fn appended(peer: &Peer, name: &str, bytes: &[u8]) {
    said(&["append", name], append(peer, name, bytes, &[]));
}

fn stat(peer: &Peer, name: &str) -> serde_json::Value {
    peer.json(&["stat", name, "--json"])
}

#[test]
fn of_appends_by_many_at_a_time_each_line_is_there_once_and_whole() {
    const LINES: usize = 12;
    let mesh = Mesh::of(3);
    std::thread::scope(|scope| {
        for (at, peer) in mesh.peers.iter().enumerate() {
            for writer in 0..2 {
                scope.spawn(move || {
                    for n in 0..LINES {
                        // Some are longer than a manifest holds.
                        let line = format!("{at}.{writer}.{n} {}\n", "x".repeat(n * 300));
                        appended(peer, "logs/all.txt", line.as_bytes());
                    }
                });
            }
        }
    });
    let text = mesh.peers[1].ok(&["cat", "logs/all.txt"]);
    let mut last: BTreeMap<&str, usize> = BTreeMap::new();
    for line in text.lines() {
        let (id, filling) = line.split_once(' ').unwrap_or_else(|| panic!("a torn line: {line}"));
        let (writer, n) = id.rsplit_once('.').unwrap();
        let n: usize = n.parse().unwrap();
        assert_eq!(filling, "x".repeat(n * 300), "a torn line");
        assert_eq!(last.insert(writer, n), n.checked_sub(1), "{writer}: in its order, and each once");
    }
    assert_eq!(last.values().collect::<Vec<_>>(), [&(LINES - 1); 6]);
}

#[test]
fn two_of_the_same_bytes_are_two_and_one_that_is_asked_for_again_is_one() {
    let mesh = Mesh::of(3);
    let [first, second, _] = &mesh.peers[..] else { panic!("three peers") };
    for _ in 0..2 {
        appended(first, "b/x.txt", b"same\n");
    }
    let id = "00112233445566778899aabbccddeeff";
    for peer in [first, second, first] {
        said(&["append", "--id"], append(peer, "b/x.txt", b"once\n", &["--id", id]));
        appended(second, "b/x.txt", b"between\n");
    }
    assert_eq!(second.ok(&["cat", "b/x.txt"]), "same\nsame\nonce\nbetween\nbetween\nbetween\n");

    let seen = stat(first, "b/x.txt")["etag"].as_str().unwrap().to_owned();
    appended(second, "b/x.txt", b"more\n");
    let refused = append(first, "b/x.txt", b"no\n", &["--if-match", &seen]);
    assert_eq!(refused.status.code(), Some(1));
    let seen = stat(first, "b/x.txt")["etag"].as_str().unwrap().to_owned();
    said(&["append", "--if-match"], append(first, "b/x.txt", b"yes\n", &["--if-match", &seen]));
    assert!(first.ok(&["cat", "b/x.txt"]).ends_with("more\nyes\n"));
}

#[test]
fn a_long_object_is_appended_to_by_its_last_chunk_alone_and_says_that_its_etag_is_no_hash() {
    let mesh = Mesh::of(3);
    let [first, second, third] = &mesh.peers[..] else { panic!("three peers") };
    let line = "a line of some text that is long enough to be one\n";
    // Its last chunk ends in the middle of a line.
    let mut content = line.repeat((40 << 20) / line.len()) + "torn";
    first.ok(&["put", &mesh.file("f", content.as_bytes()), "b/long.txt"]);
    let before = stat(first, "b/long.txt");
    appended(second, "b/long.txt", b" no more\nend\n");
    let after = stat(third, "b/long.txt");
    content += " no more\nend\n";
    let ids = |stat: &serde_json::Value| -> Vec<String> {
        let chunks = stat["chunk_list"].as_array().unwrap();
        chunks.iter().map(|chunk| chunk["id"].as_str().unwrap().to_owned()).collect()
    };
    let (old, new) = (ids(&before), ids(&after));
    assert!(old.len() > 1 && new.len() == old.len() && new[..new.len() - 1] == old[..old.len() - 1]);
    assert!(after["etag"].as_str().unwrap().ends_with("-1"));
    let file = mesh.path("back.txt");
    third.ok(&["get", "b/long.txt", &file]);
    assert!(std::fs::read(&file).unwrap() == content.as_bytes(), "byte for byte");

    // Behind a chunk that ends with a line a new one begins.
    appended(first, "b/long.txt", b"and more\n");
    let grown = ids(&stat(first, "b/long.txt"));
    assert_eq!((grown.len(), &grown[..new.len()]), (new.len() + 1, &new[..]));
    // What is appended may be of several chunks, and from several files.
    let (one, two) = (mesh.file("one", content.as_bytes()), mesh.file("two", b"two\n"));
    second.ok(&["append", &one, &two, "b/long.txt"]);
    content = content.clone() + "and more\n" + &content + "two\n";
    third.ok(&["get", "b/long.txt", &file]);
    assert!(std::fs::read(&file).unwrap() == content.as_bytes(), "byte for byte");
}

#[test]
fn a_log_of_small_appends_takes_a_few_times_its_length_and_is_read_whole() {
    let mesh = Mesh::of(1);
    let (peer, rows) = (&mesh.peers[0], 7_000u64);
    let mut csv = "id;note\n".to_owned();
    csv.extend((0..rows).map(|n| format!("{n};\"one, two\nof {n}\"\n")));
    // Most pieces end within a line, and many within quotes.
    for piece in csv.as_bytes().chunks(5_003) {
        said(&["append"], append(peer, "t/log.csv", piece, &["--as-is"]));
    }
    let stored = peer.json(&["status", "--json"])["chunk_bytes"].as_u64().unwrap();
    assert!(stored < 10 * csv.len() as u64, "{stored} bytes for {}", csv.len());
    assert!(peer.ok(&["cat", "t/log.csv"]) == csv);
    let sums = peer.ok(&["sql", "SELECT count(*), sum(id) FROM 't/log.csv'", "--format", "csv"]);
    assert_eq!(sums.lines().last(), Some(format!("{rows},{}", rows * (rows - 1) / 2).as_str()));
    peer.ok(&["put", &mesh.file("whole.csv", csv.as_bytes()), "t/whole.csv"]);
    assert_eq!(stat(peer, "t/log.csv")["etag"], stat(peer, "t/whole.csv")["etag"]);
}

#[test]
fn a_compressed_log_takes_a_few_times_its_length_too() {
    let mesh = Mesh::of(1);
    let (peer, appends) = (&mesh.peers[0], 20);
    for n in 0..appends {
        // A frame of zstd with one raw block.
        let line = format!("{n:04999}\n");
        let block = ((line.len() as u32) << 3 | 1).to_le_bytes();
        let frame = [&[0x28, 0xb5, 0x2f, 0xfd, 0, 0x20][..], &block[..3], line.as_bytes()].concat();
        said(&["append"], append(peer, "t/log.txt.zst", &frame, &["--as-is"]));
    }
    let stored = peer.json(&["status", "--json"])["chunk_bytes"].as_u64().unwrap();
    assert!(stored < 5 * 5_000 * appends, "{stored} bytes");
    let sums = peer.ok(&["sql", "SELECT count(DISTINCT line) FROM 't/log.txt.zst'", "--format", "csv"]);
    assert_eq!(sums.lines().last(), Some(appends.to_string().as_str()));
}

#[test]
fn a_csv_that_came_in_pieces_is_queried_as_one() {
    let mesh = Mesh::of(3);
    let mut csv = "id,note\n".to_owned();
    let rows = 400_000u64;
    csv.extend((0..rows).map(|n| format!("{n},\"line one\nof {n}, quoted\"\n")));
    // Cut wherever it comes, in the middle of quotes too.
    let bytes = csv.as_bytes();
    let ends = [0, 5, 8, 2_000, 9_001, bytes.len() / 3, bytes.len() / 3 + 7, bytes.len()];
    for (n, ends) in ends.windows(2).enumerate() {
        appended(&mesh.peers[n % 3], "t/x.csv", &bytes[ends[0]..ends[1]]);
    }
    let sums = mesh.peers[1].ok(&["sql", "SELECT count(*), sum(id) FROM 't/x.csv'", "--format", "csv"]);
    let expected = format!("{rows},{}", rows * (rows - 1) / 2);
    assert_eq!(sums.lines().last(), Some(expected.as_str()));
    assert!(mesh.peers[2].ok(&["cat", "t/x.csv"]) == csv);
}

// The header of the second file stood among the rows, and two rows became one.
#[test]
fn of_tables_that_are_appended_the_rows_are() {
    let mesh = Mesh::of(2);
    let [first, second] = &mesh.peers[..] else { panic!("two peers") };
    let monday = mesh.file("monday.csv", b"id,city\n1,Bern\n2,\"Biel\nold\"");
    let tuesday = mesh.file("tuesday.csv", b"id,city\n3,Chur");
    first.ok(&["append", &monday, &tuesday, "t/week.csv"]);
    second.ok(&["append", &tuesday, "t/week.csv"]);
    appended(first, "t/week.csv", b"4,Davos\n");
    let rows = second.ok(&["sql", "SELECT count(*) AS n, sum(id) AS ids FROM 't/week.csv'", "--format", "csv"]);
    assert_eq!(rows, "n,ids\n5,13\n");

    let other = mesh.file("other.csv", b"city,id\nEsch,5\n");
    let told = first.fails(1, &["append", &other, "t/week.csv"]);
    assert!(told.contains("city, id") && told.contains("id, city") && told.contains("--as-is"), "{told}");
    let packed = mesh.file("x.csv.gz", &[0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 3, 3, 0]);
    assert!(first.fails(1, &["append", &packed, "t/week.csv"]).contains("gunzip"));
    first.ok(&["append", "--as-is", &other, "t/week.csv"]);
    assert!(first.ok(&["cat", "t/week.csv"]).ends_with("4,Davos\ncity,id\nEsch,5\n"));

    let (one, two) = (mesh.file("1.jsonl", b"{\"a\":1}"), mesh.file("2.jsonl", b"{\"a\":2}"));
    first.ok(&["append", &one, &two, "t/all.jsonl"]);
    assert_eq!(first.ok(&["cat", "t/all.jsonl"]), "{\"a\":1}\n{\"a\":2}");
}

// Each found nothing there, and brought its header.
#[test]
fn of_tables_that_are_appended_at_the_same_time_one_brings_the_header() {
    let mesh = Mesh::of(2);
    let files: Vec<String> =
        (0..6).map(|n| mesh.file(&format!("{n}.csv"), format!("id,x\n{n},a").as_bytes())).collect();
    std::thread::scope(|scope| {
        for (n, file) in files.iter().enumerate() {
            let peer = &mesh.peers[n % 2];
            scope.spawn(move || peer.ok(&["append", file, "t/all.csv"]));
        }
    });
    let text = mesh.peers[0].ok(&["cat", "t/all.csv"]);
    let mut rows: Vec<&str> = text.lines().collect();
    assert_eq!(rows.remove(0), "id,x");
    rows.sort_unstable();
    assert_eq!(rows, ["0,a", "1,a", "2,a", "3,a", "4,a", "5,a"]);
}

#[test]
fn what_bytes_behind_its_end_would_break_is_refused() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let file = mesh.path("x.parquet");
    said(&["sql"], run(&peer.gateway, &["sql", "SELECT 1 AS a", "--output", &file], None));
    peer.ok(&["put", &file, "b/x.parquet"]);
    let refused = append(peer, "b/x.parquet", b"more", &[]);
    let told = String::from_utf8_lossy(&refused.stderr).into_owned();
    assert!(refused.status.code() == Some(1) && told.contains("parquet") && told.contains("hint"), "{told}");
    said(&["append"], append(peer, "b/x.parquet", b"more", &["--format", "bytes"]));
    assert_eq!(stat(peer, "b/x.parquet")["format"], "bytes");
    appended(peer, "b/new.bin", b"");
    assert_eq!(stat(peer, "b/new.bin")["bytes"], 0);
    assert_eq!(append(peer, "nobucket", b"x", &[]).status.code(), Some(2));
}

/// Appends by a peer that is killed in the middle: while the bytes come, and at
/// any moment around its answer. Whoever asked does not know; asked for again
/// at another peer under the same id, it is there once.
#[test]
fn an_append_whose_peer_is_killed_in_the_middle_is_there_once_when_another_is_asked() {
    const KILLS: usize = 6;
    let mut mesh = Mesh::of(4);
    appended(&mesh.peers[0], "logs/k.txt", b"begin\n");
    let mut expected = "begin\n".to_owned();
    for kill in 0..KILLS {
        let line = format!("{kill} {}\n", "x".repeat(1 << (2 * kill + 6)));
        let id = format!("{:032x}", 0xabc + kill);
        let victim = &mesh.peers[3];
        let mut asking = isolated(SHOAL)
            .args(["append", "-", "logs/k.txt", "--id", &id])
            .env("SHOAL_PEER", &victim.gateway)
            .stdin(Stdio::piped())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let mut stdin = asking.stdin.take().unwrap();
        stdin.write_all(line.as_bytes()).unwrap();
        if kill == 0 {
            // Before it is whole: nothing of it may be there.
            mesh.peers[3].kill();
            drop(stdin);
        } else {
            drop(stdin);
            std::thread::sleep(std::time::Duration::from_millis(4 * kill as u64));
            mesh.peers[3].kill();
        }
        asking.wait().unwrap();
        // Two of them, and the second one twice: each finds it made, or makes it.
        for at in [kill % 3, (kill + 1) % 3, (kill + 1) % 3] {
            wait("the others to take it", || {
                append(&mesh.peers[at], "logs/k.txt", line.as_bytes(), &["--id", &id]).status.success().then_some(())
            });
        }
        expected += &line;
        assert!(mesh.peers[kill % 3].ok(&["cat", "logs/k.txt"]) == expected, "after kill {kill}");
        mesh.restart(3);
        mesh.settle();
    }
    assert!(mesh.peers[3].ok(&["cat", "logs/k.txt"]) == expected);
}

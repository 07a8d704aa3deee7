//! A transaction is all or nothing, whichever peer dies: by HTTP, in `shoal sql`, and in a detached script.

mod bank;
mod command;
mod keys;
mod scripts;

use std::io::Write;
use std::net::TcpStream;

use serde_json::{Value, json};

use crate::http::ask;
use crate::mesh::{Mesh, Peer, wait};

const CREATE: &str = "CREATE TABLE shop.t AS SELECT 1 AS n";
const ROWS: &str = "SELECT n FROM shop.t ORDER BY n";

/// A client of HTTP.
#[derive(Default, Clone)]
struct Connection {
    session: String,
    token: Option<String>,
}

impl Connection {
    fn send(&mut self, peer: &Peer, sql: &str) -> (u16, Value) {
        let key = self.token.as_ref().map(|token| format!("Authorization: Bearer {token}"));
        let headers: Vec<_> = key.as_deref().into_iter().chain(["Accept: application/json"]).collect();
        let answer = ask(&peer.gateway, "POST", "/v1/sql", &headers, self.body(sql).as_bytes());
        let body: Value = serde_json::from_slice(&answer.body).unwrap();
        if let Some(next) = body["session"].as_str() {
            self.session = next.to_owned();
        }
        (answer.status, body)
    }

    /// Returns the rows of the last statement.
    fn run(&mut self, peer: &Peer, statements: &[&str]) -> Value {
        statements.iter().fold(Value::Null, |_, sql| {
            let (status, body) = self.send(peer, sql);
            assert_eq!(status, 200, "{sql}: {body}");
            body["rows"].clone()
        })
    }

    fn body(&self, sql: &str) -> String {
        json!({ "sql": sql, "session": self.session }).to_string()
    }
}

fn rows(peer: &Peer, sql: &str) -> Value {
    Connection::default().run(peer, &[sql])
}

fn wait_for_table(peer: &Peer, table: &str) {
    wait(table, || (Connection::default().send(peer, &format!("FROM {table}")).0 == 200).then_some(()));
}

#[test]
fn a_transaction_outlives_its_peer_and_nobody_sees_it_before_its_commit() {
    let mut mesh = Mesh::of(3);
    let (mut writer, mut reader) = (Connection::default(), Connection::default());
    writer.run(&mesh.peers[0], &[CREATE, "BEGIN", "DELETE FROM shop.t"]);
    mesh.peers[0].kill();
    let [_, second, third] = &mesh.peers[..] else { panic!("three peers") };
    assert_eq!(reader.run(third, &["BEGIN", ROWS]), json!([[1]]));
    assert_eq!(writer.run(second, &["INSERT INTO shop.t VALUES (2)", ROWS]), json!([[2]]));
    assert_eq!(rows(second, ROWS), json!([[1]]));
    writer.run(third, &["COMMIT"]);
    assert_eq!((rows(second, ROWS), reader.run(second, &[ROWS])), (json!([[2]]), json!([[1]])));
    assert!(!second.ok(&["ls", "shop/"]).contains("_shoal-pending"));
}

#[test]
fn a_commit_whose_peer_is_killed_is_finished_by_another_and_made_once() {
    let mut mesh = Mesh::of(3);
    let mut writer = Connection::default();
    writer.run(&mesh.peers[0], &[CREATE, "BEGIN", "DELETE FROM shop.t", "INSERT INTO shop.t VALUES (2)"]);
    for number in 0..6 {
        writer.run(&mesh.peers[0], &[&format!("CREATE TABLE shop.new{number} AS FROM shop.t")]);
    }
    let (address, body) = (&mesh.peers[0].gateway, writer.body("COMMIT"));
    let (mut socket, length) = (TcpStream::connect(address).unwrap(), body.len());
    write!(socket, "POST /v1/sql HTTP/1.1\r\nHost: {address}\r\nx-shoal: 1\r\nContent-Length: {length}\r\n\r\n{body}")
        .unwrap();
    wait("the commit to name a file", || {
        let listed = ask(address, "GET", "/v1/objects?prefix=shop/new0/", &[], b"").body;
        String::from_utf8_lossy(&listed).contains(".parquet").then_some(())
    });
    mesh.peers[0].kill();
    let peer = &mesh.peers[1];
    wait("the commit", || {
        let seen = rows(peer, ROWS);
        assert!(seen == json!([[1]]) || seen == json!([[2]]), "{seen}");
        (seen == json!([[2]])).then_some(())
    });
    for number in 0..6 {
        assert_eq!(rows(peer, &format!("FROM shop.new{number}")), json!([[2]]));
    }
    assert_eq!(writer.clone().run(peer, &["COMMIT", ROWS]), json!([[2]]));
    assert_eq!(rows(peer, "DESCRIBE HISTORY shop.t").as_array().unwrap().len(), 2);
    assert_eq!(writer.send(peer, "ROLLBACK").0, 400);
}

#[test]
fn a_commit_conflicts_with_what_has_come_where_its_transaction_found_nothing() {
    let mesh = Mesh::of(1);
    let (peer, mut first, mut second) = (&mesh.peers[0], Connection::default(), Connection::default());
    rows(peer, CREATE);
    for connection in [&mut first, &mut second] {
        connection.run(peer, &["BEGIN", "DELETE FROM shop.t WHERE n = 2", "INSERT INTO shop.t VALUES (2)"]);
    }
    first.run(peer, &["COMMIT", "BEGIN", "CREATE TABLE shop.files AS SELECT 1"]);
    rows(peer, "COPY (SELECT 5) TO 'shop/files/a.parquet'");
    for connection in [&mut first, &mut second] {
        assert_eq!(connection.send(peer, "COMMIT").1["error"]["kind"], "conflict");
        connection.run(peer, &["ROLLBACK"]);
    }
    assert_eq!((rows(peer, ROWS), rows(peer, "FROM shop.files")), (json!([[1], [2]]), json!([[5]])));
}

#[test]
fn a_session_has_the_rights_of_its_key_and_no_more() {
    let mesh = Mesh::of(1);
    let peer = &mesh.peers[0];
    let connect = |options: &[&str]| Connection {
        token: Some(peer.ok(&[&["key", "new"], options].concat()).trim().to_owned()),
        session: String::new(),
    };
    let (mut shop, mut reader) = (connect(&["shop", "--bucket", "shop"]), connect(&["reader", "--read-only"]));
    shop.run(peer, &[CREATE, "BEGIN", "CREATE TEMP TABLE more AS SELECT 2", "INSERT INTO shop.t FROM more"]);
    assert_eq!(shop.send(peer, "CREATE TABLE hr.t AS SELECT 1").0, 403);
    assert_eq!(reader.run(peer, &["BEGIN", ROWS]), json!([[1]]));
    for write in ["DELETE FROM shop.t", "DROP TABLE shop.t", "CREATE TEMP TABLE x AS SELECT 1"] {
        assert_eq!(reader.send(peer, write).0, 403, "{write}");
    }
    reader.run(peer, &["COMMIT"]);
    reader.session.clone_from(&shop.session);
    assert_eq!([reader.send(peer, "COMMIT").0, reader.send(peer, "ROLLBACK").0], [403, 403]);
    assert_eq!(shop.run(peer, &["COMMIT", ROWS]), json!([[1], [2]]));

    let mut other = connect(&["all"]);
    other.run(peer, &["CREATE TEMP TABLE pay AS SELECT 1", "BEGIN", "CREATE TABLE hr.t AS FROM pay"]);
    shop.session = other.session;
    for statement in ["FROM pay", "FROM hr.t", "COMMIT"] {
        assert!([403, 404].contains(&shop.send(peer, statement).0), "{statement}");
    }
}

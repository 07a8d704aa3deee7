//! A key gets what its rights allow and nothing else: in SQL as for objects, at every peer.

use serde_json::{Value, json};

use crate::http::ask;
use crate::mesh::{Mesh, Peer, SHOAL, feed, isolated, said};

/// What only the bucket `hr` holds. No answer to a key without that bucket may show it.
const SECRET_ROW: &str = "salary-of-eve";

/// The options of each kind of key. A case has a letter for each, in this order: `y` if it may, `-` if not.
const KINDS: [(&str, &[&str]); 4] = [
    ("shop-reader", &["--bucket", "shop", "--read-only"]),
    ("shop-writer", &["--bucket", "shop"]),
    ("reader", &["--read-only"]),
    ("writer", &[]),
];

/// `#` stands for a name of the key's own.
const STATEMENTS: &[(&str, &str)] = &[
    ("yyyy", "FROM 'shop/a.csv'"),
    ("yyyy", "FROM shop.orders"),
    ("yyyy", "FROM shop.orders VERSION AS OF 0"),
    ("yyyy", "DESCRIBE HISTORY shop.orders"),
    ("yyyy", "SHOW CREATE TABLE shop.orders"),
    ("yyyy", "FROM shop.files"),
    ("yyyy", "FROM '*/a.csv'"),
    ("yyyy", "FROM '**/a.csv'"),
    ("yyyy", "SHOW TABLES"),
    ("yyyy", "FROM information_schema.tables"),
    ("yyyy", "FROM information_schema.columns"),
    ("--yy", "FROM 'hr/a.csv'"),
    ("--yy", "FROM 'hr/*.csv'"),
    ("--yy", "FROM '{shop,hr}/a.csv'"),
    ("--yy", "FROM read_csv(['shop/a.csv', 'hr/a.csv'])"),
    ("--yy", "FROM hr.staff"),
    ("--yy", "FROM hr.staff VERSION AS OF 0"),
    ("--yy", "FROM delta_scan('hr/staff')"),
    ("--yy", "DESCRIBE hr.staff"),
    ("--yy", "DESCRIBE HISTORY hr.staff"),
    ("--yy", "SUMMARIZE hr.staff"),
    ("--yy", "EXPLAIN SELECT * FROM hr.staff"),
    ("--yy", "SELECT (SELECT max(x) FROM hr.staff)"),
    ("--yy", "FROM shop.view_of_hr"),
    ("--yy", "FROM shop.files_of_hr"),
    ("-y-y", "CREATE TABLE shop.# AS FROM shop.orders"),
    ("-y-y", "INSERT INTO shop.orders VALUES ('#')"),
    ("-y-y", "UPDATE shop.orders SET x = 'new' WHERE x = '#'"),
    ("-y-y", "DELETE FROM shop.orders WHERE x = 'new'"),
    ("-y-y", "ALTER TABLE shop.orders ADD COLUMN # INT"),
    ("-y-y", "OPTIMIZE shop.orders"),
    ("-y-y", "VACUUM shop.orders"),
    ("-y-y", "RESTORE TABLE shop.orders TO TIMESTAMP AS OF '2200-01-01'"),
    ("-y-y", "FSCK REPAIR TABLE shop.orders"),
    ("yyyy", "SHOW DROPPED TABLES"),
    ("--yy", "SHOW DROPPED TABLES FROM hr"),
    ("-y-y", "CREATE VIEW shop.v# AS SELECT 1"),
    ("-y-y", "COPY (SELECT 1) TO 'shop/out/#.csv'"),
    ("-y-y", "DROP TABLE IF EXISTS shop.#"),
    ("---y", "CREATE TABLE shop.# AS FROM hr.staff"),
    ("---y", "CREATE SCHEMA #"),
    ("---y", "INSERT INTO hr.staff VALUES ('#')"),
    ("---y", "COPY (SELECT 1) TO 'hr/out/'"),
    ("---y", "DROP TABLE IF EXISTS hr.#"),
];

struct Client<'a> {
    peer: &'a Peer,
    token: String,
}

impl Client<'_> {
    fn ask(&self, method: &str, path: &str, body: &str) -> (u16, String) {
        let headers = [&format!("Authorization: Bearer {}", self.token), "Accept: application/json"];
        let answer = ask(&self.peer.gateway, method, path, &headers, body.as_bytes());
        (answer.status, String::from_utf8_lossy(&answer.body).into_owned())
    }

    fn sql(&self, sql: &str) -> (u16, String) {
        self.ask("POST", "/v1/sql", &json!({ "sql": sql }).to_string())
    }

    fn shoal(&self, args: &[&str]) -> String {
        let mut command = isolated(SHOAL);
        command.args(args).env("SHOAL_PEER", &self.peer.gateway).env("SHOAL_KEY", &self.token);
        said(args, feed(command, None))
    }
}

#[test]
fn each_kind_of_key_gets_what_it_may_and_nothing_else() {
    let mesh = Mesh::of(2);
    let [first, second] = [&mesh.peers[0], &mesh.peers[1]];
    // Each is made at one peer, and used at the other.
    let new_key = |name: &str, options: &[&str]| Client {
        peer: second,
        token: first.ok(&[&["key", "new", name], options].concat()).trim().to_owned(),
    };
    let admin = new_key("ops", &["--admin"]);
    let clients = KINDS.map(|(name, options)| new_key(name, options));
    fill(&admin);
    check_statements(&clients);
    check_side_doors(&admin, &clients[1]);
    check_jobs(first, &admin, &clients[0]);
    check_commands(first, second);

    let log = ["peer-1.log", "peer-2.log"].map(|name| std::fs::read_to_string(mesh.path(name)).unwrap()).concat();
    let has_line = |words: [&str; 3]| log.lines().any(|line| words.iter().all(|word| line.contains(word)));
    assert!(has_line(["allowed", "key=shop-writer", "shop/orders"]), "{log}");
    assert!(has_line(["refused", "key=shop-reader", "shop/orders"]), "{log}");
    let shown = [log.clone(), first.ok(&["key", "ls", "--json"]), first.ok(&["job", "ls", "--json"])].concat();
    assert!(clients.iter().all(|client| !shown.contains(client.token.rsplit('_').next().unwrap())));
}

fn fill(admin: &Client) {
    for (name, row) in [("shop/a.csv", "pen"), ("shop/files/b.csv", "ink"), ("hr/a.csv", SECRET_ROW)] {
        assert!(admin.ask("PUT", &format!("/v1/objects/{name}"), &format!("x\n{row}\n")).0 < 300);
    }
    for sql in [
        "CREATE TABLE shop.orders AS SELECT 'pen' AS x",
        &format!("CREATE TABLE hr.staff AS SELECT '{SECRET_ROW}' AS x"),
        "CREATE VIEW shop.view_of_hr AS FROM hr.staff",
        "CREATE EXTERNAL TABLE shop.files_of_hr STORED AS CSV LOCATION 'hr/a.csv'",
    ] {
        let (status, body) = admin.sql(sql);
        assert_eq!(status, 200, "{sql}: {body}");
    }
}

fn check_statements(clients: &[Client; 4]) {
    let mut wrong = Vec::new();
    for (verdicts, sql) in STATEMENTS {
        // Those with more rights come first, so that the others meet the plans in the cache.
        for (kind, client) in clients.iter().enumerate().rev() {
            let (status, body) = client.sql(&sql.replace('#', &format!("t{kind}")));
            let is_limited = KINDS[kind].1.contains(&"--bucket");
            let leaks = is_limited && (body.contains(SECRET_ROW) || status == 200 && body.contains("staff"));
            if leaks || status != if verdicts.as_bytes()[kind] == b'y' { 200 } else { 403 } {
                wrong.push(format!("{}: {sql}: {status} {body:.300}", KINDS[kind].0));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Ways to name another bucket that are not in the text of a statement.
fn check_side_doors(admin: &Client, writer: &Client) {
    let alias = json!({ "sql": "FROM t", "tables": { "t": "hr/a.csv" } }).to_string();
    let copy = json!({ "from": "hr/a.csv", "to": "shop/b.csv" }).to_string();
    let catalogue = format!("FROM iceberg_scan('a.b', catalog => 'http://{}')", writer.peer.gateway);
    for (status, body) in [
        writer.ask("POST", "/v1/sql", &alias),
        writer.ask("POST", "/v1/copy", &copy),
        writer.ask("POST", "/v1/run", r#"{"map": "cat", "input": "shop/a.csv"}"#),
        writer.sql("FROM 's3://shop/a.csv'"),
        writer.sql("COPY (SELECT 1) TO 's3://shop/a.csv'"),
        writer.sql(&catalogue),
    ] {
        assert_eq!(status, 403, "{body}");
    }
    assert!(!writer.ask("GET", "/v1/objects", "").1.contains("\"hr/"));

    let entry = admin.shoal(&["cat", "hr/staff/_delta_log/00000000000000000000.json"]);
    assert!(entry.contains(r#""path":""#), "{entry}");
    for (table, prefix) in [("up", "../../hr/staff/"), ("root", "/hr/staff/"), ("url", "shoal://hr/staff/")] {
        let forged = entry.replace(r#""path":""#, &format!(r#""path":"{prefix}"#));
        let path = format!("/v1/objects/shop/{table}/_delta_log/00000000000000000000.json");
        assert!(writer.ask("PUT", &path, &forged).0 < 300);
        assert_ne!(writer.sql(&format!("FROM shop.{table}")).0, 200, "{table}");
    }
}

fn check_jobs(other_peer: &Peer, admin: &Client, reader: &Client) {
    let jobs =
        |client: &Client| -> Vec<Value> { serde_json::from_str(&client.shoal(&["job", "ls", "--json"])).unwrap() };
    let elsewhere = Client { peer: other_peer, token: reader.token.clone() };
    let own = jobs(&elsewhere);
    assert!(!own.is_empty() && own.iter().all(|job| job["key"] == "shop-reader"), "{own:?}");
    let shown = admin.shoal(&["job", "show", own[0]["id"].as_str().unwrap()]);
    assert!(shown.contains("shop-reader") && admin.shoal(&["job", "ls"]).contains("shop-writer"), "{shown}");
    let all = jobs(admin);
    let foreign = all.iter().find(|job| job["key"] == "writer").unwrap()["id"].as_str().unwrap();
    for (method, route) in
        [("GET", ""), ("GET", "/result"), ("GET", "/logs"), ("GET", "/report"), ("DELETE", ""), ("DELETE", "/record")]
    {
        assert_eq!(elsewhere.ask(method, &format!("/v1/jobs/{foreign}{route}"), "").0, 404, "{method} {route}");
    }
    elsewhere.shoal(&["job", "rm", own[0]["id"].as_str().unwrap()]);
    assert!(jobs(admin).iter().all(|job| job["id"] != own[0]["id"]));
}

fn check_commands(first: &Peer, second: &Peer) {
    let exports = first.ok(&["key", "new", "guest", "--bucket", "b,a", "--expires", "2h", "--env"]);
    let value = |name: &str| exports.lines().find_map(|line| line.strip_prefix(&format!("export {name}="))).unwrap();
    let guest = Client { peer: second, token: value("SHOAL_KEY").to_owned() };
    assert!(guest.token == value("HADOOP_USER_NAME") && guest.token.ends_with(value("AWS_SECRET_ACCESS_KEY")));
    let key: Value = serde_json::from_str(&guest.ask("GET", "/v1/key", "").1).unwrap();
    assert_eq!(
        (&key["buckets"], key["access_key_id"].as_str()),
        (&json!(["a", "b"]), Some(value("AWS_ACCESS_KEY_ID")))
    );
    assert_eq!(key["expires_ms"].as_u64().unwrap() - key["created_ms"].as_u64().unwrap(), 2 * 3_600_000);
    assert_eq!(guest.ask("POST", "/v1/keys", r#"{"name": "more"}"#).0, 403);
    assert!(first.fails(1, &["key", "new", "guest"]).contains("already"));
    assert!(!first.fails(2, &["key", "rm", &guest.token]).contains(&guest.token));
    first.ok(&["key", "rm", "guest"]);
    assert_eq!(guest.ask("GET", "/v1/key", "").0, 401);
    assert!(!second.ok(&["key", "ls"]).contains("guest"));
}

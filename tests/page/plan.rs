//! A job's plan as a graph, with rows and times.

use serde_json::{Value, json};

use super::{get, page_of};
use crate::browser::Browser;
use crate::http::ask;
use crate::mesh::Mesh;

/// Two tasks make five groups each, and one task merges them.
const GROUPS: &str = "SELECT value % 5 AS k, count(*) AS n \
                      FROM (SELECT * FROM range(1000) UNION ALL SELECT * FROM range(1000, 3000)) GROUP BY 1";

/// One task of the first stage ends at once, and the other outlasts the test.
const ENDLESS: &str =
    "SELECT sum(value % 7) FROM (SELECT * FROM range(1000) UNION ALL SELECT * FROM range(10000000000000))";

#[test]
fn every_peer_tells_the_inputs_and_rows_of_a_jobs_stages_to_its_submitter_alone() {
    let mesh = Mesh::of(2);
    let (coordinator, other) = (&mesh.peers[0], &mesh.peers[1]);
    let (_, answer) = super::rows(coordinator, GROUPS);
    let path = format!("/v1/jobs/{}/plan", answer["job"]["id"].as_str().unwrap());
    let plan = get(other, &path);
    assert_eq!(plan, get(coordinator, &path));
    let stages = plan["stages"].as_array().unwrap();
    let all = |key: &str| stages.iter().map(|stage| stage[key].clone()).collect::<Value>();
    assert_eq!((all("rows"), all("done"), all("running")), (json!([10, 5]), json!([2, 1]), json!([0, 0])), "{plan}");
    assert_eq!((&stages[0]["inputs"], &stages[1]["inputs"][0]["stage"]), (&json!([]), &json!(0)), "{plan}");
    assert!(stages.iter().all(|stage| stage["elapsed_ms"].is_u64() && stage["task_ms"].is_u64()), "{plan}");

    let key = format!("Authorization: Bearer {}", coordinator.ok(&["key", "new", "ada", "--bucket", "mine"]).trim());
    assert_eq!(ask(&coordinator.gateway, "GET", &path, &[&key], b"").status, 404);
    coordinator.ok(&["job", "rm", answer["job"]["id"].as_str().unwrap()]);
    assert_eq!(ask(&other.gateway, "GET", &path, &[], b"").status, 404);
}

#[test]
#[ignore = "needs chromedriver"]
fn a_browser_shows_a_plan_while_its_job_runs_and_the_stages_after_a_restart() {
    let browser = Browser::start();
    let mut mesh = Mesh::of(1);
    let job = mesh.peers[0].ok(&["sql", "--detach", ENDLESS]);
    browser.open(&format!("{}#jobs/{}", page_of(&mesh.peers[0]), job.trim()));
    browser.reads("#job .plan [data-state='running']", &["0 series", "1 row", "1/2"]);
    browser.reads("#job .plan [data-state='waiting']", &["1 read", "0/1"]);
    assert_eq!(browser.value("document.querySelectorAll('#job .plan path').length"), 1);
    browser.click("#job button");
    browser.reads("#job .plan [data-state='begun']", &["0 series", "1 row", "1/2"]);

    // The record of a job has its stages, and not their inputs.
    let job = mesh.peers[0].ok(&["sql", "--detach", GROUPS]);
    get(&mesh.peers[0], &format!("/v1/jobs/{}/result", job.trim()));
    mesh.peers[0].kill();
    mesh.restart(0);
    mesh.settle();
    browser.open("about:blank");
    browser.open(&format!("{}#jobs/{}", page_of(&mesh.peers[0]), job.trim()));
    browser.reads("#job .stages:not([hidden])", &["series", "2/2"]);
}

#[test]
#[ignore = "needs chromedriver"]
fn stages_stand_before_their_consumers_without_overlap_and_their_titles_stay_text() {
    let browser = Browser::start();
    let mesh = Mesh::of(1);
    browser.open(&page_of(&mesh.peers[0]));
    // Stage 0 is read twice, and 3 has a branch of its own.
    let inputs: [&[u32]; 6] = [&[], &[], &[0, 1], &[], &[3], &[0, 2, 4]];
    let stage = |inputs: &&[u32]| {
        let inputs: Value = inputs.iter().map(|stage| json!({ "stage": stage, "broadcast": *stage == 0 })).collect();
        json!({
            "title": "<img src=x>", "tasks": 2, "running": 0, "done": 2, "reruns": 1, "inputs": inputs,
            "rows": 1234, "bytes": 9, "task_ms": 7, "elapsed_ms": 1500,
        })
    };
    let stages: Value = inputs.iter().map(stage).collect();
    let seen = browser.value(&format!(
        "import('/page/plan.js').then((plan) => {{
            const box = document.body.appendChild(Object.assign(document.createElement('div'), {{ className: 'plan' }}));
            plan.draw(box, {stages});
            const found = ['path', 'path.broadcast', 'img'].map((selector) => box.querySelectorAll(selector).length);
            return [plan.arrange({stages}).map((stage) => [stage.column, stage.row]), found, box.innerText];
        }})"
    ));
    assert_eq!(seen[0], json!([[0, 1], [0, 0], [1, 0], [0, 2], [1, 1], [2, 0]]));
    assert_eq!(seen[1], json!([6, 2, 0]));
    for words in ["5 <img src=x>", "1,234 rows", "1.5 s", "2/2 +1"] {
        assert!(seen[2].as_str().unwrap().contains(words), "{words} is not in: {}", seen[2]);
    }
}

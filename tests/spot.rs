//! A peer that gets a spot notice hands its data over and leaves.

use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU32, Ordering::SeqCst};

use crate::mesh::{Mesh, Peer, SECRET, wait};

/// A metadata service on loopback that answers as those of AWS, Azure and Google do.
#[derive(Default)]
struct Metadata {
    has_notice: AtomicBool,
    /// Tokens given so far. The first one expires at once.
    tokens: AtomicU32,
    /// Polls that were answered without a notice.
    aws_polls: AtomicU32,
    azure_polls: AtomicU32,
    google_polls: AtomicU32,
}

impl Metadata {
    fn serve(self: &Arc<Self>) -> String {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let (url, metadata) = (format!("http://{}", listener.local_addr().unwrap()), self.clone());
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let lines = BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty());
                let (status, body) = metadata.answer(&lines.collect::<Vec<_>>().join("\n"));
                let head = format!("HTTP/1.1 {status} -\r\ncontent-length: {}\r\nconnection: close", body.len());
                let _ = write!(stream, "{head}\r\n\r\n{body}");
            }
        });
        url
    }

    fn answer(&self, request: &str) -> (u16, String) {
        let has_notice = self.has_notice.load(SeqCst);
        let is = |start: &str| request.starts_with(start);
        if is("PUT /latest/api/token ") && request.contains("x-aws-ec2-metadata-token-ttl-seconds: ") {
            let token = if self.tokens.fetch_add(1, SeqCst) == 0 { "expired" } else { "valid" };
            (200, token.into())
        } else if is("GET /latest/") && !request.contains("x-aws-ec2-metadata-token: valid") {
            (401, String::new())
        } else if is("GET /latest/meta-data/spot/instance-action ") && has_notice {
            (200, r#"{"action": "terminate", "time": "2030-01-01T00:00:00Z"}"#.into())
        } else if is("GET /latest/meta-data/autoscaling/target-lifecycle-state ") {
            self.aws_polls.fetch_add(1, SeqCst);
            (200, "InService".into())
        } else if is("GET /metadata/") && !request.contains("metadata: true") {
            (400, String::new())
        } else if is("GET /metadata/instance/compute/name?") {
            (200, "set_1".into())
        } else if is("GET /metadata/scheduledevents?") {
            self.azure_polls.fetch_add(1, SeqCst);
            let machine = if has_notice { "set_1" } else { "set_2" };
            (200, format!(r#"{{"Events": [{{"EventType": "Preempt", "Resources": ["{machine}"]}}]}}"#))
        } else if is("GET /computeMetadata/") && !request.contains("metadata-flavor: Google") {
            (403, String::new())
        } else if is("GET /computeMetadata/v1/instance/preempted ") {
            self.google_polls.fetch_add(1, SeqCst);
            (200, if has_notice { "TRUE" } else { "FALSE" }.into())
        } else {
            (404, String::new())
        }
    }
}

#[test]
fn peers_with_a_spot_notice_hand_over_their_only_copies_and_leave() {
    let metadata = Arc::new(Metadata::default());
    let url = metadata.serve();
    let mut mesh = Mesh::with(1, &["--replicas", "1"]);
    let join = mesh.peers[0].address.clone();
    for cloud in ["aws", "azure", "google"] {
        let options = ["--join", &join, "--spot-notice", cloud, "--spot-notice-url", &url];
        mesh.peers.push(Peer::start(mesh.dir.path(), cloud, SECRET, &options));
    }
    wait("all clouds to be polled", || {
        let polls = [&metadata.aws_polls, &metadata.azure_polls, &metadata.google_polls];
        polls.iter().all(|polls| polls.load(SeqCst) > 1).then_some(())
    });
    mesh.settle();
    let content = |n: usize| format!("line {n}\n").repeat(1000);
    for n in 0..12 {
        mesh.file(&format!("in/{n:02}.txt"), content(n).as_bytes());
    }
    mesh.peers[0].ok(&["put", &mesh.path("in"), "b/"]);

    metadata.has_notice.store(true, SeqCst);
    for (at, cloud, notice) in
        [(1, "aws", "terminate at 2030"), (2, "azure", "Preempt of set_1"), (3, "google", "is preempted")]
    {
        assert_eq!(mesh.peers[at].ended(), Some(0));
        let log = std::fs::read_to_string(mesh.path(&format!("{cloud}.log"))).unwrap();
        assert!(log.contains(notice) && log.contains("left the mesh"), "{log}");
    }
    assert_eq!(mesh.peers[0].ok(&["cat", "b/*.txt"]), (0..12).map(content).collect::<String>());
}

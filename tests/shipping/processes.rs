//! The peers and programs of one test.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{BufRead, BufReader, Write};
use std::os::unix::fs::{FileExt, MetadataExt};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};

use serde_json::Value;
use tempfile::TempDir;

const PROBE: &str = env!("CARGO_BIN_EXE_shipping-probe");

/// How long anything may take before a test gives up.
const PATIENCE: Duration = Duration::from_secs(120);

/// Only executables have chunks of this size here.
const LARGE_CHUNK_BYTES: u64 = 100_000;

/// Peers of `shoal up`, named `peer-0` and so on. Commands go to the first.
pub(crate) struct Mesh {
    peers: Vec<Option<Process>>,
    invite: String,
    dir: TempDir,
}

/// A running probe.
pub(crate) struct Program {
    process: Process,
    answers: Receiver<String>,
}

/// A folder at which tasks wait.
pub(crate) struct Gate(TempDir);

/// A process that is killed when this is dropped.
struct Process(Child);

impl Mesh {
    /// Starts a peer for each list of options.
    pub(crate) fn of(options: &[&[&str]]) -> Self {
        let mut mesh = Self { peers: Vec::new(), invite: String::new(), dir: TempDir::new().unwrap() };
        for options in options {
            mesh.add_peer(options);
        }
        mesh
    }

    pub(crate) fn add_peer(&mut self, options: &[&str]) {
        let name = format!("peer-{}", self.peers.len());
        let mut up = shoal();
        up.args(["up", "--no-mdns", "--slots=2", "--listen=127.0.0.1:0", "--gateway=127.0.0.1:0", "--name", &name]);
        up.args(options).args(["--dir", &self.path(&name)]).env("RUST_LOG", "info").stdout(Stdio::null());
        match self.peers.is_empty() {
            true => up.arg("--new"),
            false => up.env("SHOAL_INVITE", &self.invite),
        };
        up.stderr(File::create(self.path(&format!("{name}.log"))).unwrap());
        self.peers.push(Some(Process(up.spawn().unwrap())));
        wait("the peer to listen", || Path::new(&self.path(&name)).join("peer.json").exists());
        wait("a settled layout", || {
            let layout = &self.json(&["status", "--json"])["layout"];
            layout["joint"] == false && layout["members"].as_array().map(Vec::len) == Some(self.peers.len())
        });
        self.invite = self.ok(&["invite"]).trim().to_owned();
    }

    pub(crate) fn kill(&mut self, peer: usize) {
        self.peers[peer] = None;
    }

    /// Runs a command that must succeed, and returns its output.
    pub(crate) fn ok(&self, arguments: &[&str]) -> String {
        let output = shoal().args(arguments).env("SHOAL_DIR", self.path("peer-0")).output().unwrap();
        assert!(output.status.success(), "shoal {arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    pub(crate) fn json(&self, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.ok(arguments)).unwrap()
    }

    pub(crate) fn path(&self, name: &str) -> String {
        self.dir.path().join(name).to_str().unwrap().to_owned()
    }

    /// How many executables a peer has unpacked.
    pub(crate) fn fetches(&self, peer: usize) -> usize {
        self.log(peer).matches("fetched a shipped executable").count()
    }

    /// The chunks of executables on the first peer's disk, each with its inode.
    pub(crate) fn code_chunks(&self) -> BTreeMap<PathBuf, u64> {
        let mut folders = vec![PathBuf::from(self.path("peer-0/chunks"))];
        let mut chunks = BTreeMap::new();
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
                match entry.metadata() {
                    Ok(found) if found.is_dir() => folders.push(entry.path()),
                    Ok(found) if found.len() > LARGE_CHUNK_BYTES => _ = chunks.insert(entry.path(), found.ino()),
                    _ => {}
                }
            }
        }
        chunks
    }

    /// Creates the executable that the compiler would give for another edition of the probe.
    pub(crate) fn build(&self, name: &str, edition: u8) -> String {
        const MARK: &str = "edition of the probe = ";
        fs::create_dir_all(self.path(&edition.to_string())).unwrap();
        // The symbols would be half of the bytes to send.
        let draft = self.path("draft");
        assert!(Command::new("strip").args(["-o", &draft, PROBE]).status().unwrap().success());
        let found = Command::new("grep").args(["-aboF", "-m1", MARK, &draft]).env("LC_ALL", "C").output().unwrap();
        let offset: usize = String::from_utf8(found.stdout).unwrap().split(':').next().unwrap().parse().unwrap();
        let file = File::options().write(true).open(&draft).unwrap();
        file.write_all_at(&[b'0' + edition], (offset + MARK.len()) as u64).unwrap();
        // The draft cannot be executed while a fork of another test has inherited its descriptor.
        let path = self.path(&format!("{edition}/{name}"));
        assert!(Command::new("cp").args([&draft, &path]).status().unwrap().success());
        path
    }

    pub(crate) fn start(&self, executable: &str) -> Program {
        Program::start(Command::new(executable).env("SHOAL_INVITE", &self.invite))
    }

    /// Starts a probe that has no code to offer.
    pub(crate) fn start_reader(&self) -> Program {
        Program::start(Command::new(PROBE).arg("--without-tasks").env("SHOAL_INVITE", &self.invite))
    }

    fn log(&self, peer: usize) -> String {
        fs::read_to_string(self.path(&format!("peer-{peer}.log"))).unwrap_or_default()
    }
}

impl Drop for Mesh {
    fn drop(&mut self) {
        for peer in (0..self.peers.len()).filter(|_| std::thread::panicking()) {
            let log = self.log(peer);
            let lines: Vec<&str> = log.lines().collect();
            eprintln!("peer-{peer}:\n{}\n", lines[lines.len().saturating_sub(15)..].join("\n"));
        }
    }
}

impl Program {
    fn start(command: &mut Command) -> Self {
        let mut process = Process(command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().unwrap());
        let output = BufReader::new(process.0.stdout.take().unwrap());
        let (sender, answers) = mpsc::channel();
        std::thread::spawn(move || output.lines().map_while(Result::ok).try_for_each(|line| sender.send(line)));
        Self { process, answers }
    }

    pub(crate) fn ask(&self, command: &str) -> String {
        self.send(command);
        self.answer()
    }

    pub(crate) fn send(&self, command: &str) {
        writeln!(self.process.0.stdin.as_ref().unwrap(), "{command}").unwrap();
    }

    pub(crate) fn answer(&self) -> String {
        self.answers.recv_timeout(PATIENCE).expect("an answer of the probe")
    }

    /// Lets it say goodbye and exit.
    pub(crate) fn stop(mut self) {
        assert!(self.process.0.wait().unwrap().success());
    }

    pub(crate) fn kill(self) {
        drop(self);
    }
}

impl Gate {
    pub(crate) fn new() -> Self {
        Self(TempDir::new().unwrap())
    }

    pub(crate) fn path(&self) -> &str {
        self.0.path().to_str().unwrap()
    }

    /// Whether a task on this peer, or on the `submitter`, has arrived.
    pub(crate) fn is_reached_by(&self, peer: &str) -> bool {
        self.0.path().join(peer).exists()
    }

    pub(crate) fn open(&self) {
        fs::write(self.0.path().join("open"), "").unwrap();
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        _ = self.0.kill();
        _ = self.0.wait();
    }
}

/// Polls a condition, less often the longer that takes.
pub(crate) fn wait(what: &str, mut holds: impl FnMut() -> bool) {
    let began = Instant::now();
    while !holds() {
        assert!(began.elapsed() < PATIENCE, "timed out waiting for {what}");
        std::thread::sleep((began.elapsed() / 4).clamp(Duration::from_millis(50), Duration::from_secs(2)));
    }
}

/// The binary under test, without the settings of the user who runs the tests.
fn shoal() -> Command {
    let binary = std::env::var_os("SHOAL").map_or_else(|| Path::new(PROBE).with_file_name("shoal"), PathBuf::from);
    assert!(binary.exists(), "there is no {}: run cargo build, or set SHOAL to its full path", binary.display());
    let mut command = Command::new(binary);
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.as_encoded_bytes().starts_with(b"SHOAL_")) {
        command.env_remove(name);
    }
    command.env("XDG_CONFIG_HOME", "/no settings here").env("MIMALLOC_ALLOW_THP", "0").stdin(Stdio::null());
    command
}

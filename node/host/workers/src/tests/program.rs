//! The program that the tests ship.

use std::fs::{self, OpenOptions};
use std::hint::black_box;
use std::io::Write;
use std::path::PathBuf;
use std::process::{self, Command};
use std::thread::sleep;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use shoal_mesh::{
    Actor, ActorContext, Broadcast, Cached, Dataset, Function, MapReduce, Pipeline, Result, Sources, Tasks,
    is_cancelled, this_mesh,
};

/// Records its process id in a journal, performs the action, and returns the id.
pub(super) const ACT: Function<(PathBuf, Action), u32> = Function::new("act");
pub(super) const ACT_NESTED: Function<(PathBuf, Action), u32> = Function::new("act nested");
pub(super) const FIBONACCI: Function<u64, u64> = Function::new("fibonacci");
pub(super) const GET: Function<String, String> = Function::new("get");
pub(super) const ADD: Function<Option<u32>, u32> = Function::new("add");
pub(super) const ADDRESS: Function<Broadcast<String>, (usize, usize)> = Function::new("address");
pub(super) const WORDS: MapReduce<String, u64> = MapReduce::new("words");
pub(super) const LINES: Pipeline<(), String> = Pipeline::new("lines");
pub(super) const COUNT: Pipeline<Cached<String>, (String, u64)> = Pipeline::new("count");

#[derive(Clone, Copy, Serialize, Deserialize)]
pub(super) enum Action {
    Return,
    Print,
    Panic,
    Overflow,
    Abort,
    Exit,
    Allocate,
    KillItself,
    IgnoreCancel,
    AwaitCancel,
    HangOnce,
}

#[derive(Default, Serialize, Deserialize)]
struct Counter(u32);

impl Actor for Counter {
    const CLASS: &'static str = "counter";
    type Message = Option<u32>;
    type Reply = u32;

    fn handle(&mut self, amount: Option<u32>, _: &mut ActorContext) -> u32 {
        self.0 += amount.unwrap_or_else(|| process::abort());
        self.0
    }
}

/// This is also the `main` of the workers.
#[tokio::test]
async fn ship_returns_except_in_a_worker() {
    if std::env::var_os("MESH_BEFORE_SHIP").is_some() {
        shoal_mesh::Mesh::builder().temporary().listen(([127, 0, 0, 1], 0)).start().await.unwrap();
    }
    assert!(shoal_mesh::ship(tasks).shipping_options().unwrap().is_some());
}

pub(super) fn tasks() -> Tasks {
    if std::env::var_os("OTHER_TASKS").is_some() {
        return Tasks::new();
    }
    Tasks::new()
        .function(ACT, act)
        .function(ACT_NESTED, |input| this_mesh()?.call(ACT, input))
        .function(FIBONACCI, fibonacci)
        .function(GET, |name| this_mesh()?.get(&name).map(|bytes| String::from_utf8(bytes).unwrap()))
        .function(ADD, |amount| this_mesh()?.call_actor::<Counter>("counters/a", amount))
        .function(ADDRESS, |text| (text.get().len(), text.get().as_ptr().addr()))
        .map_reduce(WORDS, |chunk| chunk.text().map(count_words), |a, b| a + b)
        .pipeline(LINES, |from, ()| from.lines("texts/"))
        .pipeline(COUNT, count_lines)
        .actor::<Counter>()
}

fn act((journal, action): (PathBuf, Action)) -> u32 {
    let is_first = !journal.exists();
    let mut file = OpenOptions::new().create(true).append(true).open(&journal).unwrap();
    file.write_all(format!("{}\n", process::id()).as_bytes()).unwrap();
    match action {
        Action::Return => {}
        Action::Print => print_everywhere(),
        Action::Panic => panic!("out of tea"),
        Action::Overflow => _ = recurse(0),
        Action::Abort => process::abort(),
        Action::Exit => process::exit(0),
        Action::Allocate => {
            let memory = vec![1_u8; 96 << 20];
            wait_while(|| !black_box(&memory).is_empty());
        }
        Action::KillItself => super::kill(process::id()),
        Action::IgnoreCancel => wait_while(|| true),
        Action::AwaitCancel => {
            wait_while(|| !is_cancelled());
            println!("cancelled");
            fs::remove_file(journal).unwrap();
        }
        Action::HangOnce => wait_while(|| is_first),
    }
    process::id()
}

fn print_everywhere() {
    println!("to stdout");
    eprintln!("to stderr");
    let script = "cat; echo sockets of a child: $(ls -l /proc/self/fd | grep -c socket)";
    assert!(Command::new("sh").args(["-c", script]).status().unwrap().success());
    print!("unfinished");
}

fn wait_while(holds: impl Fn() -> bool) {
    while holds() {
        sleep(Duration::from_millis(10));
    }
}

fn recurse(depth: u64) -> u64 {
    if black_box(depth) == u64::MAX { 0 } else { black_box(recurse(depth + 1)) + 1 }
}

fn fibonacci(n: u64) -> Result<u64> {
    Ok(if n < 2 { n } else { this_mesh()?.run(FIBONACCI, [n - 1, n - 2])?.iter().sum() })
}

fn count_words(text: &str) -> Vec<(String, u64)> {
    text.split_whitespace().map(|word| (word.to_owned(), 1)).collect()
}

fn count_lines(from: &Sources, lines: Cached<String>) -> Dataset<(String, u64)> {
    from.cached(&lines).map(|line| (line, 1)).reduce_by_key(|a, b| a + b)
}

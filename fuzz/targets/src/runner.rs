//! Runs a target on mutated seeds: a fixed number in each test run, or as many as fit into a given time.
//!
//! `fuzz/README.md` describes the environment variables.

use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};
use std::{env, fs};

use crate::Target;
use crate::mutate::{Random, mutated, mutated_text};

/// In a long run, an input that takes longer is a failure.
const INPUT_TIME_MAX: Duration = Duration::from_secs(20);

/// The number of different failures at which a long run ends early.
const FAILURES_MAX: usize = 20;

/// The kind of a target's inputs, which decides how they are mutated.
#[derive(Clone, Copy)]
pub enum InputKind {
    Bytes,
    /// Most mutations keep words whole, so that an input gets past the tokenizer.
    Text,
}

impl Target {
    /// Runs the seeds and `inputs` mutations of them, which are always the same, or does what the environment asks for.
    ///
    /// # Panics
    /// If the target fails on some input. The message names a file with that input.
    pub fn fuzz(&self, kind: InputKind, inputs: u64) {
        if let Some(path) = env::var_os("SHOAL_FUZZ_INPUT") {
            return (self.run)(&fs::read(path).expect("SHOAL_FUZZ_INPUT names a file"));
        }
        let seeds = (self.seeds)();
        assert!(!seeds.is_empty());
        let mutation = |number| match kind {
            InputKind::Bytes => mutated(&seeds, &mut Random(number)),
            InputKind::Text => mutated_text(&seeds, &mut Random(number)),
        };
        let mut run = Run { target: self, failures: BTreeMap::new() };
        run.check(&[]);
        seeds.iter().for_each(|seed| run.check(seed));
        match env::var("SHOAL_FUZZ_SECONDS") {
            Ok(seconds) => run.go_on_for(seconds.parse().expect("SHOAL_FUZZ_SECONDS is an integer"), mutation),
            Err(_) => (0..inputs).for_each(|number| run.check(&mutation(number))),
        }
        assert!(run.failures.is_empty(), "{}", Vec::from_iter(run.failures.into_values()).join("\n"));
    }
}

struct Run<'a> {
    target: &'a Target,
    /// The report of the first failure of each kind.
    failures: BTreeMap<String, String>,
}

impl Run<'_> {
    fn go_on_for(&mut self, seconds: u64, mutation: impl Fn(u64) -> Vec<u8>) {
        let first = SystemTime::UNIX_EPOCH.elapsed().map_or(0, |since| since.as_nanos() as u64);
        let (end, mut count) = (Instant::now() + Duration::from_secs(seconds), 0);
        while Instant::now() < end && self.failures.len() < FAILURES_MAX {
            let (input, start) = (mutation(first.wrapping_add(count)), Instant::now());
            // A stack overflow or the memory cap ends the process, and this file remains.
            self.save("current", &input);
            self.check(&input);
            if start.elapsed() > INPUT_TIME_MAX {
                self.fail(&format!("it took {:?}", start.elapsed()), &input);
            }
            count += 1;
        }
        eprintln!("{}: {count} inputs", self.target.name);
    }

    fn check(&mut self, input: &[u8]) {
        if let Err(panic) = catch_unwind(AssertUnwindSafe(|| (self.target.run)(input))) {
            let formatted = panic.downcast_ref::<String>().map(String::as_str);
            self.fail(formatted.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("it panicked"), input);
        }
    }

    fn fail(&mut self, why: &str, input: &[u8]) {
        let kind: String = why.chars().filter(|sign| !sign.is_ascii_digit()).take(120).collect();
        if !self.failures.contains_key(&kind) {
            let path = self.save(&self.failures.len().to_string(), input);
            self.failures.insert(kind, format!("{}: {why:.400}", path.display()));
        }
    }

    fn save(&self, suffix: &str, input: &[u8]) -> PathBuf {
        let path = env::temp_dir().join(format!("shoal-fuzz-{}-{suffix}", self.target.name));
        fs::write(&path, input).expect("the temporary directory is writable");
        path
    }
}

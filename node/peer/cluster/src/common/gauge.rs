use std::sync::atomic::{AtomicUsize, Ordering};

/// The fill level of something with a bound.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Gauge {
    pub name: &'static str,
    pub now: usize,
    /// `now` is never above it.
    pub bound: usize,
}

impl Gauge {
    pub fn new(name: &'static str, now: usize, bound: usize) -> Self {
        Self { name, now, bound }
    }
}

/// The length of an actor's queue, as it last reported it.
#[derive(Default)]
pub struct Level(AtomicUsize);

impl Level {
    /// Reports the length.
    pub fn set(&self, now: usize) {
        self.0.store(now, Ordering::Relaxed);
    }

    /// The length that was reported last.
    pub fn get(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }
}

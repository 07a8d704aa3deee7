use std::fs;

use crate::mesh::Mesh;

/// A command for `--each` that notes each start, and prints its line once the test lets it.
pub(super) struct Gate {
    /// A file of the numbers from 1 on.
    pub(super) lines: String,
    pub(super) command: String,
    dir: String,
}

impl Gate {
    /// Lines up to `open` pass at once.
    pub(super) fn new(mesh: &Mesh, lines: usize, open: usize) -> Self {
        let dir = mesh.path("gate");
        let lines = mesh.file("gate/lines", (1..=lines).map(|n| format!("{n}\n")).collect::<String>().as_bytes());
        let command = format!(
            "echo {{}} >>{dir}/starts; for n in $(seq 2000); do [ {{}} -le $(cat {dir}/open) ] && break; sleep 0.1; done; echo {{}}"
        );
        let gate = Self { lines, command, dir };
        gate.open(open);
        gate
    }

    pub(super) fn open(&self, lines: usize) {
        fs::write(format!("{}/next", self.dir), lines.to_string()).unwrap();
        fs::rename(format!("{}/next", self.dir), format!("{}/open", self.dir)).unwrap();
    }

    pub(super) fn open_all(&self) {
        self.open(1_000);
    }

    /// The line of each start, sorted.
    pub(super) fn starts(&self) -> Vec<usize> {
        let text = fs::read_to_string(format!("{}/starts", self.dir)).unwrap_or_default();
        let mut starts: Vec<usize> = text.lines().map(|line| line.parse().unwrap()).collect();
        starts.sort_unstable();
        starts
    }
}

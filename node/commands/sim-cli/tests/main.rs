//! Parts of `shoal sim`, each by itself. `tests/simulation.rs` at the root of the workspace runs the command.

mod progress;

//! Opens a peer's live page in a browser.

use std::process::{Command, Stdio};

/// The program that opens a URL in the user's default browser.
const OPENER: &str = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };

/// The URL of the live page of the peer with this gateway.
pub fn page(gateway: &str) -> String {
    format!("http://{gateway}/")
}

/// Opens a URL in the user's browser. Returns `false` if the opener cannot be started.
pub fn open(address: &str) -> bool {
    let mut command = Command::new(OPENER);
    command.arg(address).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let Ok(mut child) = command.spawn() else { return false };
    // Wait on a thread: the opener may run as long as the browser.
    std::thread::spawn(move || child.wait());
    true
}

//! The page that each peer has for people with a browser.

use std::process::{Command, Stdio};

/// What opens an address as the user has chosen.
const OPENER: &str = if cfg!(target_os = "macos") { "open" } else { "xdg-open" };

/// Where the page of the peer with this gateway is.
pub fn page(gateway: &str) -> String {
    format!("http://{gateway}/")
}

/// Opens an address in the user's browser; whether there is something that does.
pub fn open(address: &str) -> bool {
    let mut command = Command::new(OPENER);
    command.arg(address).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let Ok(mut child) = command.spawn() else { return false };
    // It may last as long as the browser does.
    std::thread::spawn(move || child.wait());
    true
}

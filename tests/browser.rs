//! A real browser for tests of the live page: Chromium, driven over WebDriver.

use std::io::{BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use data_encoding::BASE64;
use serde_json::{Value, json};

use crate::http::ask;
use crate::mesh::PATIENCE;

/// Nothing but the page is to be fetched by it, and nothing to be asked of anybody.
const FLAGS: [&str; 9] = [
    "--headless",
    "--disable-gpu",
    "--disable-quic",
    "--no-first-run",
    "--disable-background-networking",
    "--disable-component-update",
    "--disable-sync",
    "--disable-dev-shm-usage",
    "--lang=en",
];

/// The key under which WebDriver names an element.
const ELEMENT: &str = "element-6066-11e4-a52e-4f735466cecf";

/// A browser with one tab, closed when dropped.
pub(crate) struct Browser {
    driver: Child,
    address: String,
    session: String,
}

impl Browser {
    pub(crate) fn start() -> Self {
        let browser = on_path("chromium");
        let mut driver = Command::new(on_path("chromedriver"))
            .arg("--port=0")
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .spawn()
            .unwrap();
        let lines = BufReader::new(driver.stdout.take().unwrap()).lines();
        let port = lines.map_while(Result::ok).find_map(|line| {
            line.split_once("started successfully on port ").map(|(_, port)| port.trim_end_matches('.').to_owned())
        });
        let mut args = FLAGS.to_vec();
        // Chromium starts as root only without its sandbox.
        args.extend(rustix::process::geteuid().is_root().then_some("--no-sandbox"));
        let mut this = Self { driver, address: format!("127.0.0.1:{}", port.unwrap()), session: String::new() };
        let options = json!({ "binary": browser, "args": args });
        let wanted = json!({ "alwaysMatch": { "browserName": "chrome", "goog:chromeOptions": options } });
        let session = this.call("POST", "/session", &json!({ "capabilities": wanted }));
        this.session = format!("/session/{}", session["sessionId"].as_str().unwrap());
        // Elements are waited for: the page draws what it has asked for when it comes.
        this.post("timeouts", &json!({ "implicit": PATIENCE.as_secs() * 1000 }));
        this
    }

    fn call(&self, method: &str, path: &str, body: &Value) -> Value {
        self.attempt(method, path, body).unwrap_or_else(|error| panic!("{method} {path} {body}: {error}"))
    }

    fn attempt(&self, method: &str, path: &str, body: &Value) -> Result<Value, Value> {
        let answer = ask(&self.address, method, path, &[], body.to_string().as_bytes());
        let value = serde_json::from_slice::<Value>(&answer.body).unwrap()["value"].take();
        if answer.status == 200 { Ok(value) } else { Err(value) }
    }

    fn post(&self, command: &str, body: &Value) -> Value {
        self.call("POST", &format!("{}/{command}", self.session), body)
    }

    pub(crate) fn open(&self, address: &str) {
        self.post("url", &json!({ "url": address }));
    }

    pub(crate) fn resize(&self, width: u32, height: u32) {
        let metrics = json!({ "width": width, "height": height, "deviceScaleFactor": 1, "mobile": false });
        self.tell("Emulation.setDeviceMetricsOverride", &metrics);
    }

    /// What a user has chosen in the system: `light` or `dark`.
    pub(crate) fn prefer(&self, scheme: &str) {
        let features = json!([{ "name": "prefers-color-scheme", "value": scheme }]);
        self.tell("Emulation.setEmulatedMedia", &json!({ "features": features }));
    }

    fn tell(&self, command: &str, params: &Value) {
        self.post("goog/cdp/execute", &json!({ "cmd": command, "params": params }));
    }

    fn element(&self, selector: &str) -> String {
        let element = self.post("element", &json!({ "using": "css selector", "value": selector }));
        format!("element/{}", element[ELEMENT].as_str().unwrap())
    }

    /// Clicks as a person does: on what can be seen and is not covered.
    pub(crate) fn click(&self, selector: &str) {
        self.post(&format!("{}/click", self.element(selector)), &json!({}));
    }

    pub(crate) fn write(&self, selector: &str, text: &str) {
        self.post(&format!("{}/value", self.element(selector)), &json!({ "text": text }));
    }

    /// What an expression of JavaScript is in the page.
    pub(crate) fn value(&self, expression: &str) -> Value {
        self.post("execute/sync", &json!({ "script": format!("return {expression}"), "args": [] }))
    }

    /// Waits until an element's text has all of `words`; gives the text.
    pub(crate) fn reads(&self, selector: &str, words: &[&str]) -> String {
        let script = format!("return document.querySelector({})?.innerText ?? ''", Value::from(selector));
        let (path, body) = (format!("{}/execute/sync", self.session), json!({ "script": script, "args": [] }));
        let started = Instant::now();
        loop {
            // While it goes to another page, there is none to ask.
            let text = self.attempt("POST", &path, &body).unwrap_or_default();
            let text = text.as_str().unwrap_or_default();
            if words.iter().all(|word| text.contains(word)) {
                return text.to_owned();
            }
            assert!(started.elapsed() < PATIENCE, "{selector} never reads {words:?}, but: {text}");
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Leaves a picture where people can look at it.
    pub(crate) fn picture(&self, name: &str) {
        let picture = self.call("GET", &format!("{}/screenshot", self.session), &json!({}));
        let bytes = BASE64.decode(picture.as_str().unwrap().as_bytes()).unwrap();
        std::fs::write(Path::new(env!("CARGO_TARGET_TMPDIR")).join(name), bytes).unwrap();
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        // The browser ends with its session, not with its driver.
        if !self.session.is_empty() {
            let _ = self.attempt("DELETE", &self.session, &json!({}));
        }
        let _ = self.driver.kill();
        let _ = self.driver.wait();
    }
}

fn on_path(program: &str) -> PathBuf {
    let path = std::env::var_os("PATH").unwrap_or_default();
    let found = std::env::split_paths(&path).map(|folder| folder.join(program)).find(|file| file.is_file());
    found.unwrap_or_else(|| panic!("{program} is not on the PATH"))
}

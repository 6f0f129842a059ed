//! Headless Chromium, driven through chromedriver's WebDriver protocol.

use std::process::{Child, Command, Stdio};

use millrace_tests::{cluster::eventually, kernel, port::free_port};
use serde_json::{Value, json};

/// It resolves only names that end in `.test`, to this machine, so it reaches only the broker.
const FLAGS: [&str; 5] = [
    "--headless",
    "--disable-gpu",
    "--disable-background-networking",
    "--no-proxy-server",
    "--host-resolver-rules=MAP *.test 127.0.0.1, MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

pub(super) struct Browser {
    driver: Child,
    /// The URL of the session, once there is one.
    session: String,
}

impl Browser {
    pub(super) fn open(url: &str) -> Self {
        let (port, mut command) = (free_port(), Command::new("chromedriver"));
        kernel::end_with_parent(command.arg(format!("--port={port}")).stdout(Stdio::null()));
        let driver = command.spawn().expect("chromedriver is installed");
        let mut browser = Self { driver, session: format!("http://127.0.0.1:{port}/session") };
        let status = format!("http://127.0.0.1:{port}/status");
        eventually("chromedriver listens", || minreq::get(&status).send().ok());
        // Chromium refuses to start as root with its sandbox.
        let flags: Vec<_> =
            FLAGS.into_iter().chain(kernel::is_root().then_some("--no-sandbox")).collect();
        let wanted = json!({
            "acceptInsecureCerts": true,
            "goog:chromeOptions": { "args": flags },
            "goog:loggingPrefs": { "browser": "ALL" },
        });
        let session = browser.post("", &json!({ "capabilities": { "alwaysMatch": wanted } }));
        browser.session += &format!("/{}", session["sessionId"].as_str().expect("an ID"));
        browser.go_to(url);
        browser
    }

    pub(super) fn go_to(&self, url: &str) {
        self.post("/url", &json!({ "url": url }));
    }

    /// Clicks the first element that matches a CSS selector, once one is shown.
    pub(super) fn click(&self, selector: &str) {
        let script = "const it = document.querySelector(arguments[0]); \
                      return it?.checkVisibility() ? (it.click(), true) : false";
        eventually(selector, || (self.run(script, selector) == true).then_some(()));
    }

    /// Sets fields of the form for records, and submits it.
    pub(super) fn query(&self, fields: &[(&str, &str)]) {
        let script = "for (const [name, value] of JSON.parse(arguments[0])) { \
                      const field = document.getElementById('query').elements[name]; \
                      field.value = value; field.dispatchEvent(new Event('change')); }";
        self.run(script, &json!(fields).to_string());
        self.click("#query-start");
    }

    /// Calls a method of Chromium's `Emulation`, which changes the screen or the time zone.
    pub(super) fn emulate(&self, method: &str, parameters: &Value) {
        let call = json!({ "cmd": format!("Emulation.{method}"), "params": parameters });
        self.post("/goog/cdp/execute", &call);
    }

    /// Sets the value of the first field that matches, once one is shown. A checkbox is checked by
    /// any value but the empty one.
    pub(super) fn fill(&self, selector: &str, value: &str) {
        let script = "const [selector, value] = JSON.parse(arguments[0]); \
                      const it = document.querySelector(selector); \
                      if (!it?.checkVisibility()) return false; \
                      it[it.type === 'checkbox' ? 'checked' : 'value'] = value; \
                      it.dispatchEvent(new Event('input', { bubbles: true })); return true";
        let argument = json!([selector, value]).to_string();
        eventually(selector, || (self.run(script, &argument) == true).then_some(()));
    }

    /// Fills in the form for signing in, once it is shown, and submits it.
    pub(super) fn sign_in(&self, user: &str, password: &str) {
        self.fill("#sign-in [name=user]", user);
        self.fill("#sign-in [name=password]", password);
        self.click("#sign-in button");
    }

    /// Fills in the form of the open dialog by its fields' names, and returns the preview's text.
    pub(super) fn preview(&self, fields: &[(&str, &str)]) -> String {
        for (name, value) in fields {
            self.fill(&format!("#change-form [name='{name}']"), value);
        }
        self.click("#change-preview");
        self.dialog("preview")
    }

    /// Waits until the dialog shows its `form`, a `preview` or a `result`, or has `failed`, and
    /// returns its text.
    pub(super) fn dialog(&self, stage: &str) -> String {
        let text = |stage: &str| self.texts(&format!("#change[data-stage={stage}]")).pop();
        eventually(&format!("the dialog shows its {stage}"), || {
            let failure = text("failed");
            assert!(stage == "failed" || failure.is_none(), "the dialog says {failure:?}");
            text(stage)
        })
    }

    /// Applies the preview, and returns the result's text. It starts with a heading such as `Done`.
    pub(super) fn try_apply(&self) -> String {
        let preview = self.dialog("preview");
        assert_eq!(self.texts("#change-apply:enabled").len(), 1, "{preview}");
        self.click("#change-apply");
        self.dialog("result")
    }

    /// Applies the preview, which must succeed. The result stays open.
    pub(super) fn apply(&self) {
        let result = self.try_apply();
        assert!(result.starts_with("Done"), "{result}");
    }

    /// Undoes the change whose result is open, and closes the dialog.
    pub(super) fn undo(&self) {
        self.click("#change-undo");
        self.apply();
        self.click("#change-close");
    }

    /// Waits until the first element that matches has `part` in its text, and returns the text.
    pub(super) fn wait_for_part(&self, selector: &str, part: &str) -> String {
        let text = || self.texts(selector).into_iter().next().filter(|it| it.contains(part));
        eventually(&format!("{selector} shows {part:?}"), text)
    }

    fn post(&self, path: &str, body: &Value) -> Value {
        let request = minreq::post(format!("{}{path}", self.session)).with_body(body.to_string());
        let response = request.send().expect("chromedriver responds");
        let text = response.as_str().expect("text");
        assert_eq!(response.status_code, 200, "{path}: {text}");
        serde_json::from_str::<Value>(text).expect("JSON")["value"].take()
    }

    /// The value of a JavaScript function body, which gets `argument` as `arguments[0]`.
    pub(super) fn run(&self, script: &str, argument: &str) -> Value {
        self.post("/execute/sync", &json!({ "script": script, "args": [argument] }))
    }

    /// The text of each element that matches a CSS selector.
    pub(super) fn texts(&self, selector: &str) -> Vec<String> {
        let script =
            "return [...document.querySelectorAll(arguments[0])].map(it => it.textContent)";
        serde_json::from_value(self.run(script, selector)).expect("strings")
    }

    pub(super) fn wait_for(&self, selector: &str, texts: &[&str]) {
        let what = format!("{selector} shows {texts:?}");
        eventually(&what, || (self.texts(selector) == texts).then_some(()));
    }

    /// Script errors, failed requests and violations of the content security policy.
    pub(super) fn complaints(&self) -> Value {
        self.post("/se/log", &json!({ "type": "browser" }))
    }
}

impl Drop for Browser {
    fn drop(&mut self) {
        let _may_have_ended = minreq::delete(&self.session).send();
        kernel::end_tree(self.driver.id());
        self.driver.wait().expect("our own child");
    }
}

//! A mock Ollama server on loopback, which records its calls.
//!
//! A text's vector is its number of `a`s, its number of `b`s, and 1. The model `wide` adds a fourth
//! element, and the model `missing` does not exist. A text of more than 100 bytes is too long.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex, MutexGuard};
use std::thread::JoinHandle;

use alluvium_stdx::loopback::free_address;
use serde_json::{Value, json};

/// How the server responds.
#[derive(Clone, Copy, Default)]
pub(super) enum Behavior {
    #[default]
    Normal,
    /// Closes the connection.
    Down,
    /// Never responds.
    Slow,
    /// Responds normally this many times, then with status 500.
    FailsAfter(u32),
    /// Responds with status 503 this many times, then normally.
    Busy(u32),
    /// Responds with this body.
    Body(&'static str),
}

#[derive(Default)]
struct State {
    behavior: Behavior,
    calls: Vec<String>,
    last_body: Value,
    loaded: BTreeSet<String>,
    /// Like the real server, it still lists a model right after its unload.
    unloading: BTreeSet<String>,
    unanswered: Vec<TcpStream>,
    is_stopped: bool,
}

pub(super) struct Mock {
    pub(super) url: String,
    state: Arc<Mutex<State>>,
    thread: Option<JoinHandle<()>>,
}

impl Mock {
    #[expect(clippy::disallowed_methods, reason = "a server for this test")]
    pub(super) fn start() -> Self {
        let address = free_address();
        let listener = TcpListener::bind(address).expect("the address is free");
        let state = Arc::new(Mutex::new(State::default()));
        let shared = Arc::clone(&state);
        let thread = std::thread::spawn(move || {
            for stream in listener.incoming().flatten() {
                let mut state = shared.lock().expect("no panic");
                if state.is_stopped {
                    return;
                }
                // A client that timed out may be gone.
                drop(state.serve(stream));
            }
        });
        Self { url: format!("http://{address}"), state, thread: Some(thread) }
    }

    pub(super) fn set(&self, behavior: Behavior) {
        self.state().behavior = behavior;
    }

    pub(super) fn restart(&self) {
        *self.state() = State::default();
    }

    /// Returns the calls since the last time.
    pub(super) fn calls(&self) -> Vec<String> {
        std::mem::take(&mut self.state().calls)
    }

    /// Returns the last request about a model.
    pub(super) fn last_body(&self) -> Value {
        self.state().last_body.clone()
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic")
    }
}

impl Drop for Mock {
    #[expect(clippy::disallowed_methods, reason = "wakes the server's thread")]
    fn drop(&mut self) {
        if let Ok(mut state) = self.state.lock() {
            state.is_stopped = true;
        }
        drop(TcpStream::connect(self.url.trim_start_matches("http://")));
        drop(self.thread.take().map(JoinHandle::join));
    }
}

impl State {
    fn serve(&mut self, mut stream: TcpStream) -> std::io::Result<()> {
        let mut reader = BufReader::new(&stream);
        let lines = (&mut reader).lines().map_while(Result::ok);
        let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
        let length = head.iter().find_map(|it| it.strip_prefix("content-length: ")?.parse().ok());
        let mut body = vec![0; length.unwrap_or(0)];
        reader.read_exact(&mut body)?;
        let path = head.first().and_then(|line| line.split(' ').nth(1)).unwrap_or_default();
        let body = serde_json::from_slice(&body).unwrap_or(Value::Null);
        let (status, response) = match self.behavior {
            Behavior::Normal | Behavior::Busy(0) => self.respond(path, &body),
            Behavior::Busy(left) => {
                self.behavior = Behavior::Busy(left - 1);
                (503, json!({ "error": "server busy" }).to_string())
            }
            Behavior::Down => return Ok(()),
            Behavior::Slow => {
                self.unanswered.push(stream);
                return Ok(());
            }
            Behavior::FailsAfter(0) => (500, json!({ "error": "out of memory" }).to_string()),
            Behavior::FailsAfter(left) => {
                self.behavior = Behavior::FailsAfter(left - 1);
                self.respond(path, &body)
            }
            Behavior::Body(text) => (200, text.to_owned()),
        };
        let headers = format!("content-length: {}\r\nconnection: close", response.len());
        stream.write_all(format!("HTTP/1.1 {status} X\r\n{headers}\r\n\r\n{response}").as_bytes())
    }

    fn respond(&mut self, path: &str, body: &Value) -> (u16, String) {
        if path == "/api/ps" {
            self.calls.push("ps".to_owned());
            let unloading = std::mem::take(&mut self.unloading);
            let models: Vec<Value> = self
                .loaded
                .union(&unloading)
                .map(|name| json!({ "name": name, "size": 900, "size_vram": 600 }))
                .collect();
            return (200, json!({ "models": models }).to_string());
        }
        let model = body["model"].as_str().expect("a model");
        let texts = body["input"].as_array().cloned().unwrap_or_default();
        let (api, keep_alive) = (path.trim_start_matches("/api/"), &body["keep_alive"]);
        self.calls.push(format!("{api} {model} texts={} keep={keep_alive}", texts.len()));
        self.last_body = body.clone();
        if model == "missing" {
            return (404, json!({ "error": "model not found" }).to_string());
        }
        if texts.iter().filter_map(Value::as_str).any(|text| 100 < text.len()) {
            return (400, json!({ "error": "the input exceeds the context length" }).to_string());
        }
        let tagged = format!("{}:latest", model.trim_end_matches(":latest"));
        match keep_alive == 0 {
            true => self.unloading.extend(self.loaded.take(&tagged)),
            false => self.loaded.extend([tagged]),
        }
        let embed = |text: &Value| {
            let count = |letter| text.as_str().expect("a text").matches(letter).count();
            [count('a'), count('b'), 1, 0][..3 + usize::from(model == "wide")].to_vec()
        };
        (200, json!({ "embeddings": texts.iter().map(embed).collect::<Vec<_>>() }).to_string())
    }
}

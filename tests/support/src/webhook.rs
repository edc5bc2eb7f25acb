//! An HTTP server that records the JSON documents that are posted to it.

use std::fs::File;
use std::net::{SocketAddr, TcpListener};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use anyhow::{Context, Result, anyhow};
use bytes::Bytes;
use http_body_util::{BodyExt, Full};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use nix::sched::{CloneFlags, setns};
use serde_json::Value;
use tokio::task::JoinSet;

use crate::lab::Host;
use crate::wait::wait_for_some;

const LIMIT: Duration = Duration::from_secs(90);

/// A webhook receiver on a lab's host. It stops when it is dropped.
#[derive(Debug)]
pub struct WebhookReceiver {
    address: SocketAddr,
    state: Arc<Mutex<State>>,
    _server: JoinSet<()>,
}

#[derive(Debug, Default)]
struct State {
    /// The path and body of each request that was accepted.
    accepted: Vec<(String, Value)>,
    rejection: Option<(u16, String)>,
}

impl WebhookReceiver {
    /// Starts it on a free port.
    ///
    /// # Errors
    /// Fails if it cannot listen.
    pub fn start(host: &Host) -> Result<Self> {
        let (namespace, any_port) = (host.namespace().map(str::to_owned), host.socket(0));
        // A socket stays in the network namespace of the thread that created it.
        let binding = std::thread::spawn(move || -> Result<TcpListener> {
            if let Some(name) = namespace {
                setns(File::open(format!("/run/netns/{name}"))?, CloneFlags::CLONE_NEWNET)?;
            }
            Ok(TcpListener::bind(any_port)?)
        });
        let listener = binding.join().map_err(|_| anyhow!("the thread panicked"))??;
        listener.set_nonblocking(true)?;
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let (address, state) = (listener.local_addr()?, Arc::<Mutex<State>>::default());
        let (mut server, shared) = (JoinSet::new(), Arc::clone(&state));
        server.spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let service = service_fn(|request| respond(Arc::clone(&shared), request));
                let mut http = http1::Builder::new();
                let _closed =
                    http.keep_alive(false).serve_connection(TokioIo::new(stream), service).await;
            }
        });
        Ok(Self { address, state, _server: server })
    }

    /// The URL of `path`, which starts with a slash.
    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address)
    }

    /// Sets the status and body with which requests are rejected. `None` accepts them again.
    pub fn reject_with(&self, response: Option<(u16, &str)>) {
        lock(&self.state).rejection = response.map(|(status, body)| (status, body.to_owned()));
    }

    /// The documents that were accepted at `path`, oldest first.
    pub fn documents(&self, path: &str) -> Vec<Value> {
        let state = lock(&self.state);
        state.accepted.iter().filter(|it| it.0 == path).map(|it| it.1.clone()).collect()
    }

    /// The events in those documents, each as "TYPE CODE RESOURCE from NODE".
    pub fn events(&self, path: &str) -> Vec<String> {
        let mut events = Vec::new();
        for document in self.documents(path) {
            for event in document["events"].as_array().into_iter().flatten() {
                let [kind, code, name, node] =
                    [&event["type"], &event["code"], &event["resource"]["name"], &document["node"]]
                        .map(|it| it.as_str().unwrap_or("-"));
                events.push(format!("{kind} {code} {name} from {node}"));
            }
        }
        events
    }

    /// Waits for an event that starts with `prefix`, and returns it.
    ///
    /// # Errors
    /// Fails if it does not arrive.
    pub async fn wait_for_event(&self, path: &str, prefix: &str) -> Result<String> {
        let find = async || self.events(path).into_iter().find(|it| it.starts_with(prefix));
        let found = wait_for_some(prefix, LIMIT, find).await;
        found.with_context(|| format!("{path} received {:?}", self.events(path)))
    }
}

fn lock(state: &Mutex<State>) -> MutexGuard<'_, State> {
    state.lock().unwrap_or_else(PoisonError::into_inner)
}

async fn respond(
    state: Arc<Mutex<State>>,
    request: Request<Incoming>,
) -> Result<Response<Full<Bytes>>> {
    let path = request.uri().path().to_owned();
    let document = serde_json::from_slice(&request.into_body().collect().await?.to_bytes())?;
    let mut state = lock(&state);
    let (status, body) = state.rejection.clone().unwrap_or_else(|| {
        state.accepted.push((path, document));
        (200, r#"{"errcode":0}"#.to_owned())
    });
    Ok(Response::builder().status(status).body(Full::new(body.into()))?)
}

//! The two kinds of failover hook: a program and a webhook.
//!
//! Invariant: names and addresses reach a program as arguments, never through a shell. Errors never contain the
//! webhook's URL or headers, which may hold secrets.

use std::path::PathBuf;
use std::process::Stdio;
use std::sync::Arc;

use anyhow::{Context, Result};
use ballast_ha::hooks::{Hook, HookCall};
use ballast_model::pem::text_of;
use ballastd_config::HaConfig;
use ballastd_exports::otlp;
use ballastd_outbound::HttpClient;
use futures_util::future::BoxFuture;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::{HeaderMap, Method};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt;
use tokio::process::{Child, ChildStderr, Command};

/// How much of the end of a program's standard error is kept, in bytes.
const STDERR_MAX_BYTES: usize = 240;
/// How much of a webhook's response is read, in bytes.
const RESPONSE_MAX_BYTES: usize = 64 * 1024;

/// The hooks that `node.toml` sets.
pub(super) fn configured(config: &HaConfig, node: &str) -> Vec<Arc<dyn Hook>> {
    let mut hooks: Vec<Arc<dyn Hook>> = Vec::new();
    if !config.hook_program.as_os_str().is_empty() {
        hooks.push(Arc::new(Program { path: config.hook_program.clone(), node: node.to_owned() }));
    }
    if !config.hook_url.is_empty() {
        hooks.push(Arc::new(Webhook { config: config.clone(), node: node.to_owned() }));
    }
    hooks
}

struct Program {
    path: PathBuf,
    node: String,
}

/// A program in a process group of its own. If it is dropped while it runs, its children are killed with it.
struct ProcessGroup(Child);

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        // There is no id once the program has been reaped.
        if let Some(leader) = self.0.id().and_then(|id| Pid::from_raw(id.try_into().ok()?)) {
            let _ended = kill_process_group(leader, Signal::KILL);
        }
    }
}

impl Program {
    async fn run(&self, call: &HookCall) -> Result<()> {
        let child = Command::new(&self.path)
            .args([call.event.as_str(), &call.group])
            .args(call.addresses.iter().map(ToString::to_string))
            .envs([("BALLAST_NODE", self.node.as_str()), ("BALLAST_REASON", call.reason)])
            .env_remove("NOTIFY_SOCKET")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::piped())
            .process_group(0)
            .spawn();
        let mut child =
            ProcessGroup(child.with_context(|| format!("cannot run {}", self.path.display()))?);
        let mut stderr =
            child.0.stderr.take().context("cannot capture the hook program's standard error")?;
        let (mut tail, mut buffer, mut is_open) = (Vec::new(), [0; 4_096], true);
        // The exit decides, not the end of the output: a daemon that the program starts keeps the pipe open.
        let status = loop {
            // Cancel-safe: both branches only wait.
            tokio::select! {
                biased;
                read = stderr.read(&mut buffer), if is_open => {
                    let length = read.unwrap_or_default();
                    is_open = length > 0;
                    tail.extend_from_slice(&buffer[..length]);
                    tail.drain(..tail.len().saturating_sub(STDERR_MAX_BYTES));
                }
                status = child.0.wait() => break status?,
            }
        };
        if is_open && let Err(error) = discard(stderr) {
            tracing::warn!(
                %error,
                "cannot keep standard error open for the hook program's background processes"
            );
        }
        let output = String::from_utf8_lossy(&tail);
        match output.split_whitespace().collect::<Vec<_>>().join(" ") {
            _ if status.success() => Ok(()),
            output if output.is_empty() => anyhow::bail!("{status}"),
            output => anyhow::bail!("{status}: {output}"),
        }
    }
}

/// Keeps the pipe open for the hook's background processes, which would otherwise die of SIGPIPE. The reader is a
/// process so that it outlives an upgrade. It exits with the last writer, and tokio reaps it.
fn discard(stderr: ChildStderr) -> std::io::Result<()> {
    let pipe: Stdio = stderr.try_into()?;
    let mut cat = Command::new("cat");
    cat.stdin(pipe).stdout(Stdio::null()).stderr(Stdio::null()).process_group(0).spawn().map(drop)
}

impl Hook for Program {
    fn name(&self) -> &'static str {
        "program"
    }

    fn call<'a>(&'a self, call: &'a HookCall) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(async move { self.run(call).await.map_err(|error| format!("{error:#}")) })
    }
}

struct Webhook {
    config: HaConfig,
    node: String,
}

impl Webhook {
    async fn post(&self, call: &HookCall) -> Result<(), String> {
        let config = self.config.clone();
        let prepared = tokio::task::spawn_blocking(move || prepare(&config)).await;
        let prepared = prepared.map_err(|error| error.to_string())?;
        let (client, headers) = prepared.map_err(|error| format!("{error:#}"))?;
        let body = serde_json::json!({
            "event": call.event.as_str(),
            "group": call.group,
            "node": self.node,
            "addresses": call.addresses,
            "reason": call.reason,
        });
        let mut request = client.request(Method::POST, body.to_string());
        request.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
        request.headers_mut().extend(headers);
        client.deliver(request, RESPONSE_MAX_BYTES).await.map_err(|error| error.to_string())
    }
}

/// Reads the files for each request, so that a rotated token needs no restart. Blocks.
fn prepare(config: &HaConfig) -> Result<(HttpClient, HeaderMap)> {
    let ca = config.hook_ca_file.as_ref().map(std::fs::read).transpose();
    let ca = ca.context("ha.hook_ca_file")?;
    let client = HttpClient::new(&config.hook_url, ca.as_deref().map(text_of).as_deref())?;
    let headers = config.hook_headers_file.as_deref().map(otlp::headers).transpose();
    Ok((client, headers.context("ha.hook_headers_file")?.unwrap_or_default()))
}

impl Hook for Webhook {
    fn name(&self) -> &'static str {
        "url"
    }

    fn call<'a>(&'a self, call: &'a HookCall) -> BoxFuture<'a, Result<(), String>> {
        Box::pin(self.post(call))
    }
}

#[cfg(test)]
mod tests;

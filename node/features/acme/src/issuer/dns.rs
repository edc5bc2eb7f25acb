//! TXT records that prove control of a name (dns-01, RFC 8555 §8.4), created by a hook or by dynamic update.
//!
//! Invariant: only `node.toml` defines which program runs; the API just selects it by name. Values from the CA are
//! passed as arguments, and never through a shell.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use aws_lc_rs::digest::{SHA256, digest};
use ballast_model::issuance::{Challenge, IssuanceTask, Order};
use ballast_model::{ChallengeType, Config, Message, message};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use tokio::io::AsyncReadExt;
use tokio::process::Command;

use super::{Context, preflight};

mod rfc2136;

/// The most bytes of a hook's standard error that are kept.
const STDERR_MAX_BYTES: u64 = 1_024;

/// The action that a hook is called with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Action {
    Present,
    Cleanup,
}

impl Action {
    fn as_str(self) -> &'static str {
        match self {
            Self::Present => "present",
            Self::Cleanup => "cleanup",
        }
    }
}

/// The TXT records of one order.
#[derive(Clone, Debug)]
pub(super) struct Records {
    /// The name of the hook or name server in `node.toml`.
    pub(super) provider: String,
    challenges: Vec<Challenge>,
}

impl Records {
    /// The records that `order` needs at a DNS provider, or `None` if it needs none.
    pub(super) fn of(config: &Config, task: &IssuanceTask<'_>, order: &Order) -> Option<Self> {
        let mut challenges = order.challenges.clone();
        challenges.retain(|it| {
            !(task.account.spec.use_dns_zones && config.serves_dns_challenge(&it.name))
        });
        let provider = Self::provider_of(task).filter(|_| !challenges.is_empty())?;
        Some(Self { provider: provider.clone(), challenges })
    }

    /// The provider of the task's account, if that uses dns-01.
    pub(super) fn provider_of<'a>(task: &IssuanceTask<'a>) -> Option<&'a String> {
        let account = &task.account.spec;
        let dns = account.dns.as_ref().filter(|_| account.challenge == ChallengeType::Dns01);
        dns.map(|dns| &dns.hook)
    }

    /// Creates the records.
    ///
    /// # Errors
    /// A record could not be created.
    pub(super) async fn create(&self, context: &Context) -> Result<(), Message> {
        for challenge in &self.challenges {
            self.change(context, Action::Present, challenge).await?;
        }
        Ok(())
    }

    /// Deletes the records. A failure is only logged, because a leftover record does not affect the certificate.
    pub(super) async fn delete(self, context: &Context) {
        for challenge in &self.challenges {
            if let Err(error) = self.change(context, Action::Cleanup, challenge).await {
                tracing::warn!(error = error.text, "cannot delete a dns-01 record");
            }
        }
    }

    async fn change(
        &self,
        context: &Context,
        action: Action,
        challenge: &Challenge,
    ) -> Result<(), Message> {
        let (config, limit) = (&context.config, context.config.dns_hook_timeout);
        if let Some(program) = config.dns_hooks.get(&self.provider) {
            return run(program, limit, action, challenge).await;
        }
        let Some(server) = config.rfc2136.get(&self.provider) else {
            return Err(preflight::no_hook(&self.provider, context.store.node_name()));
        };
        let (name, value) = record(challenge);
        let updated =
            tokio::time::timeout(limit, rfc2136::update(server, action, &name, &value)).await;
        let server = &server.server;
        match updated {
            Ok(updated) => updated.map_err(|error| {
                message!(
                    "acme.dns_update_failed",
                    "DNS update of {name} at {server} failed: {error}",
                    name,
                    server,
                    error = rfc2136::to_message(error)
                )
            }),
            Err(_) => Err(message!(
                "acme.dns_update_timeout",
                "DNS update of {name} at {server} timed out after {seconds} s",
                name,
                server,
                seconds = limit.as_secs()
            )),
        }
    }
}

/// The name and value of the TXT record that answers `challenge`.
fn record(challenge: &Challenge) -> (String, String) {
    let value = URL_SAFE_NO_PAD.encode(digest(&SHA256, challenge.key_authorization.as_bytes()));
    (format!("_acme-challenge.{}", challenge.name), value)
}

/// Runs `program` to create or delete the TXT record for `challenge`.
///
/// # Errors
/// The program cannot be started, fails or times out.
async fn run(
    program: &Path,
    limit: Duration,
    action: Action,
    challenge: &Challenge,
) -> Result<(), Message> {
    let (name, value) = record(challenge);
    let command = format!("{} {} {name}", program.display(), action.as_str());
    let child = Command::new(program)
        .args([action.as_str(), &name, &value])
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(Stdio::piped())
        .kill_on_drop(true)
        .spawn();
    let mut child = child.map_err(|error| {
        message!("acme.hook_not_started", "cannot run {command}: {error}", command, error)
    })?;
    let mut complaint = Vec::new();
    let ended = tokio::time::timeout(limit, async {
        if let Some(mut output) = child.stderr.take() {
            (&mut output).take(STDERR_MAX_BYTES).read_to_end(&mut complaint).await?;
            // Discard the rest, so that the program does not block on a full pipe.
            tokio::io::copy(&mut output, &mut tokio::io::sink()).await?;
        }
        child.wait().await
    });
    match ended.await {
        Ok(Ok(status)) if status.success() => Ok(()),
        Ok(Ok(status)) => {
            let complaint = String::from_utf8_lossy(&complaint);
            let complaint = match complaint.trim() {
                "" => message!("acme.hook_no_output", "no error output"),
                complaint => Message::verbatim(complaint),
            };
            Err(message!(
                "acme.hook_failed",
                "{command} failed ({status}): {complaint}",
                command,
                status,
                complaint
            ))
        }
        Ok(Err(error)) => Err(message!(
            "acme.hook_wait_failed",
            "cannot wait for {command}: {error}",
            command,
            error
        )),
        Err(_) => Err(message!(
            "acme.hook_timeout",
            "{command} timed out after {seconds} s",
            command,
            seconds = limit.as_secs()
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::fs;

    use super::*;

    #[tokio::test]
    async fn hook_gets_the_record_as_arguments_and_its_stderr_is_reported() {
        let place = tempfile::tempdir().unwrap();
        let (program, called) = (place.path().join("hook"), place.path().join("called"));
        let script = format!(
            "#!/bin/sh\nprintf '%s|' \"$@\" >> {}\n[ \"$1\" = present ] || {{ echo no zone >&2; exit 3; }}\n",
            called.display()
        );
        let source = place.path().join("source");
        fs::write(&source, script).unwrap();
        // Copy the script in a child process. A file that this process has just written cannot be executed while a
        // concurrent test spawns a process (`ETXTBSY`).
        let copied = std::process::Command::new("install").args([&source, &program]).status();
        assert!(copied.unwrap().success());
        let challenge = Challenge {
            name: "a.test; rm".to_owned(),
            key_authorization: "token.thumb".to_owned(),
        };
        let limit = Duration::from_secs(20);
        run(&program, limit, Action::Present, &challenge).await.unwrap();
        let refused = run(&program, limit, Action::Cleanup, &challenge).await.unwrap_err();
        assert!(refused.text.ends_with("failed (exit status: 3): no zone"), "{refused}");
        let value = URL_SAFE_NO_PAD.encode(digest(&SHA256, b"token.thumb"));
        let record = format!("_acme-challenge.a.test; rm|{value}|");
        assert_eq!(
            fs::read_to_string(called).unwrap(),
            format!("present|{record}cleanup|{record}")
        );
        let missing = run(&place.path().join("none"), limit, Action::Present, &challenge).await;
        assert!(missing.unwrap_err().text.contains("cannot run"));
    }
}

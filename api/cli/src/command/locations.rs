//! Runs a command at several contexts, one at a time.
//!
//! Invariant: the exit code is 0 only if the command succeeded at every context. Once a cluster has been contacted, the
//! output accounts for all of them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use ballast_client::ClientError;
use clap::Parser;
use serde_json::{Value, json};

use super::apply::Apply;
use super::cache::Cache;
use super::certificate::Certificate;
use super::cluster::Cluster;
use super::gslb::Gslb;
use super::ha::Ha;
use super::node::Node;
use super::security::Security;
use super::server::Server;
use super::waf::Waf;
use super::{Cli, Command, Context};
use crate::failure::Failure;
use crate::output::{self, Output, note};
use crate::text::safe;

pub(super) mod rollout;

/// Runs `command` at each of the `contexts`, whose outputs are [parts](Output::part) of `output`.
pub(super) async fn run(
    command: Command,
    contexts: &[Context],
    output: Output,
    keep_going: bool,
) -> Result<(), Failure> {
    let default = on_failure(&command).ok_or_else(|| {
        let why = "this command takes a single --context; run it for each context in turn";
        Failure::Usage(why.to_owned())
    })?;
    let mut run = Run {
        contexts,
        on_failure: if keep_going { OnFailure::Continue } else { default },
        is_offline: matches!(command, Command::Validate(_)),
        outcomes: BTreeMap::new(),
        has_changes: false,
    };
    if run.on_failure == OnFailure::Stop {
        contexts.iter().try_for_each(|context| context.client().map(drop))?;
    }
    let can_keep_going = !matches!(&command, Command::Apply(it) if !it.dry_run);
    if keep_going && !can_keep_going {
        let why = "apply does not accept --keep-going; to leave a location out, list the others in --context";
        return Err(Failure::Usage(why.to_owned()));
    }
    match command {
        Command::Apply(command) => run.apply(&command).await?,
        Command::Plan(command) => run.apply(&command.planned()).await?,
        Command::Validate(command) => {
            check_rereadable(&command.files)?;
            run.each(async |_, it, _| command.run(it)).await;
        }
        Command::Confirm(command) => {
            run.each(async |_, it, cluster| rollout::confirm(&command, it, cluster).await).await;
        }
        Command::Undo(command) => {
            run.each(async |_, it, cluster| rollout::undo(&command, it, cluster).await).await;
        }
        // Running a command consumes it, so each context parses the arguments again.
        _ => run.each(async |_, it, _| Box::pin(Cli::parse().command.run(it)).await).await,
    }
    if default == OnFailure::Stop {
        run.suggest_retry(can_keep_going);
    }
    run.report(output)
}

/// Changes stop at the first failure, and reads continue. None for a command that streams, writes a file, or takes an
/// argument that belongs to one cluster, such as an index or a node.
fn on_failure(command: &Command) -> Option<OnFailure> {
    match command {
        Command::Confirm(it) => it.change.is_none().then_some(OnFailure::Continue),
        Command::Undo(it) => it.change.is_none().then_some(OnFailure::Continue),
        Command::Bgp(_)
        | Command::Cache(Cache::Stats { .. })
        | Command::Certificate(Certificate::Status(_))
        | Command::Cluster(Cluster::Status)
        | Command::Get(_)
        | Command::Gslb(Gslb::Status | Gslb::Explain(_))
        | Command::Ha(Ha::Status)
        | Command::Node(Node::List)
        | Command::Security(Security::Report { .. } | Security::Bans { .. })
        | Command::Server(Server::List | Server::Show { .. })
        | Command::Status(_)
        | Command::Validate(_)
        | Command::Waf(Waf::Events { .. }) => Some(OnFailure::Continue),
        Command::Apply(_)
        | Command::Cache(_)
        | Command::Certificate(_)
        | Command::Gslb(_)
        | Command::Member(_)
        | Command::Plan(_)
        | Command::Region(_)
        | Command::Security(_)
        | Command::Server(_)
        | Command::Site(_) => Some(OnFailure::Stop),
        _ => None,
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum OnFailure {
    Stop,
    Continue,
}

struct Run<'a> {
    contexts: &'a [Context],
    on_failure: OnFailure,
    is_offline: bool,
    /// By the position of the context. The others were skipped.
    outcomes: BTreeMap<usize, Outcome>,
    /// For `--detailed-exitcode`.
    has_changes: bool,
}

/// It has both fields if a change was saved, but a node has not applied it.
struct Outcome {
    document: Option<Value>,
    failure: Option<Failure>,
}

impl Outcome {
    /// Whether the command must be repeated. After `purge_incomplete`, the missing node catches up automatically.
    fn needs_retry(&self) -> bool {
        self.failure.as_ref().is_some_and(|it| it.document()["error"]["code"] != "purge_incomplete")
    }
}

impl Run<'_> {
    /// Reads all files and plans everywhere before it changes anything, so that most errors leave all locations alike.
    async fn apply(&mut self, command: &Apply) -> Result<(), Failure> {
        check_rereadable(&command.files)?;
        let mut steps = Vec::new();
        for context in self.contexts {
            let step = command.for_one_of_several(context)?;
            let declaration = step.read(context).inspect_err(|_| note(&heading(context)))?;
            steps.push((step, declaration));
        }
        let mut indexes = Vec::new();
        if !command.dry_run {
            let mut clusters = BTreeMap::new();
            for (position, context) in self.contexts.iter().enumerate() {
                note(&format!("checking the plan at {}", name(context)));
                let (step, declaration) = &steps[position];
                let checked = async {
                    identify(context, &mut clusters).await?;
                    step.check(declaration, context).await.map(|index| indexes.push(index))
                };
                if !self.record(position, checked.await) {
                    note("nothing was applied at any context");
                    return Ok(());
                }
                self.outcomes.clear();
            }
        }
        self.each(async |at, context, cluster| {
            steps[at].0.send(&steps[at].1, context).await?;
            if let Some(index) = indexes.get(at) {
                rollout::record_apply(context, cluster, *index);
            }
            Ok(())
        })
        .await;
        Ok(())
    }

    /// Calls `step` with the position of each context, the context, and the [identity](identify) of its cluster.
    async fn each(&mut self, step: impl AsyncFn(usize, &Context, &str) -> Result<(), Failure>) {
        let mut clusters = BTreeMap::new();
        for (position, context) in self.contexts.iter().enumerate() {
            let result = async {
                match context.output.is_json() {
                    true => note(&heading(context)),
                    false => context.output.print(&heading(context))?,
                }
                let cluster = if self.is_offline {
                    String::new()
                } else {
                    identify(context, &mut clusters).await?
                };
                step(position, context, &cluster).await
            };
            let result = result.await;
            self.record(position, result);
            if self.on_failure == OnFailure::Stop && self.is_left(position) {
                break;
            }
        }
    }

    fn is_left(&self, position: usize) -> bool {
        self.outcomes.get(&position).is_none_or(Outcome::needs_retry)
    }

    fn suggest_retry(&self, can_keep_going: bool) {
        let left = self.contexts.iter().enumerate().filter(|it| self.is_left(it.0));
        let left: Vec<_> = left.map(|it| name(it.1)).collect();
        if left.is_empty() {
            return;
        }
        let line = crate::contexts::command_line(&left);
        note(&format!(
            "locations do not catch up automatically; when the cause is fixed, run:\n  {}",
            safe(&line)
        ));
        if can_keep_going && self.outcomes.len() < self.contexts.len() {
            note("add --keep-going to reach the skipped locations now");
        }
    }

    /// Returns whether the step succeeded.
    fn record(&mut self, position: usize, result: Result<(), Failure>) -> bool {
        self.has_changes |= matches!(result, Err(Failure::Differs));
        let failure = result.err().filter(|it| !matches!(it, Failure::Differs));
        if let Some(failure) = &failure {
            note(&failure.render_in(Some(name(&self.contexts[position]))));
        }
        let is_done = failure.is_none();
        self.outcomes.insert(position, Outcome { document: output::take_part(), failure });
        is_done
    }

    fn report(&self, output: Output) -> Result<(), Failure> {
        let (mut items, mut by_state) = (Vec::new(), BTreeMap::<_, Vec<_>>::new());
        for (position, context) in self.contexts.iter().enumerate() {
            let outcome = self.outcomes.get(&position);
            let (state, mut item) = match outcome.map(|it| &it.failure) {
                Some(None) => ("done", json!({})),
                Some(Some(failure)) => ("failed", failure.document()),
                None => ("skipped", json!({})),
            };
            (item["context"], item["state"]) = (name(context).into(), state.into());
            if let Some(document) = outcome.and_then(|it| it.document.clone()) {
                item["result"] = document;
            }
            items.push(item);
            by_state.entry(state).or_default().push(name(context));
        }
        // The lists have the syntax of `--context`.
        let summary = by_state.iter().map(|(state, names)| format!("{state}: {}", names.join(",")));
        let summary = summary.collect::<Vec<_>>().join("; ");
        let failure = by_state.contains_key("failed").then(|| Failure::Unfinished(summary.clone()));
        let mut document = failure.as_ref().map_or_else(|| json!({}), Failure::document);
        document["contexts"] = items.into();
        let printed = if output.is_json() { output.json(&document) } else { Ok(()) };
        if let Some(failure) = failure {
            return Err(failure);
        }
        note(&summary);
        if self.has_changes { Err(Failure::Differs) } else { printed }
    }
}

/// Returns the cluster's ID, or its URL if the account cannot read the ID. It fails for a cluster that was `seen` before,
/// because two contexts for one cluster would overwrite each other's resources, and leave a location unchanged.
async fn identify<'a>(
    context: &'a Context,
    seen: &mut BTreeMap<String, &'a str>,
) -> Result<String, Failure> {
    let client = context.client()?;
    // A scoped account must not try, because each refusal enters the audit trail.
    let uid = match client.account().await {
        Err(error @ ClientError::Transport { .. }) => return Err(error.into()),
        Ok(account) if account.scope.is_empty() => Some(client.cluster().await?.uid),
        _ => None,
    };
    let url = client.base_url().to_string();
    let earlier = uid.iter().chain([&url]).find_map(|it| seen.insert(it.clone(), name(context)));
    match earlier {
        None => Ok(uid.unwrap_or(url)),
        Some(other) => Err(Failure::Usage(format!(
            "contexts {other} and {} are the same cluster; check their URLs with `ballastctl context list`",
            name(context)
        ))),
    }
}

/// Each context reads the files again, and would find a pipe empty.
fn check_rereadable(files: &[PathBuf]) -> Result<(), Failure> {
    let is_stream = |path: &Path| {
        path == Path::new("-") || path.metadata().is_ok_and(|it| !it.is_file() && !it.is_dir())
    };
    if files.iter().any(|path| is_stream(path)) {
        let why = "standard input and pipes cannot be read for several contexts; save the configuration to a file";
        return Err(Failure::Usage(why.to_owned()));
    }
    Ok(())
}

fn name(context: &Context) -> &str {
    context.name().unwrap_or_default()
}

fn heading(context: &Context) -> String {
    format!("==> {} <==", name(context))
}

//! Runs a command at several contexts, one at a time.
//!
//! Invariant: the exit code is 0 only if the command succeeded at every context. Once a cluster has been contacted, the
//! output accounts for all of them.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::apply::Apply;
use super::cache::Cache;
use super::{Command, Context};
use crate::failure::Failure;
use crate::output::{self, Output, note};

/// Runs `command` at each of the `contexts`, whose outputs are [parts](Output::part) of `output`.
pub(super) async fn run(
    command: Command,
    contexts: &[Context],
    output: Output,
) -> Result<(), Failure> {
    let mut run = Run { contexts, outcomes: BTreeMap::new(), has_changes: false };
    match command {
        Command::Apply(command) => run.apply(&command).await?,
        Command::Plan(command) => run.apply(&command.planned()).await?,
        Command::Cache(command @ Cache::Purge { .. }) => {
            run.check_signed_in()?;
            run.each(OnFailure::Stop, async |_, it| command.clone().run(it).await).await;
            if run.outcomes.values().any(|it| it.failure.is_some()) {
                note(
                    "locations do not pass purges on: purge any skipped one now with --context, and an unreachable one when it is back",
                );
            }
        }
        Command::Cache(command) => {
            run.each(OnFailure::Continue, async |_, it| command.clone().run(it).await).await;
        }
        Command::Status(command) => {
            run.each(OnFailure::Continue, async |_, it| command.run(it).await).await;
        }
        Command::Validate(command) => {
            check_rereadable(&command.files)?;
            run.each(OnFailure::Continue, async |_, it| command.run(it)).await;
        }
        Command::Confirm(command) if command.change.is_none() => {
            run.each(OnFailure::Continue, async |_, it| command.run(it).await).await;
        }
        Command::Undo(command) if command.change.is_none() => {
            run.each(OnFailure::Continue, async |_, it| command.run(it).await).await;
        }
        _ => {
            let why = "this command takes a single --context; several are accepted by validate, plan, apply, status and \
                       cache, and by confirm and undo without an index";
            return Err(Failure::Usage(why.to_owned()));
        }
    }
    run.report(output)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum OnFailure {
    Stop,
    Continue,
}

struct Run<'a> {
    contexts: &'a [Context],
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

impl Run<'_> {
    /// Reads all files and plans everywhere before it changes anything, so that most errors leave all locations alike.
    async fn apply(&mut self, command: &Apply) -> Result<(), Failure> {
        check_rereadable(&command.files)?;
        self.check_signed_in()?;
        let mut steps = Vec::new();
        for context in self.contexts {
            let step = command.for_one_of_several(context)?;
            let declaration = step.read(context).inspect_err(|_| note(&heading(context)))?;
            steps.push((step, declaration));
        }
        if !command.dry_run {
            let mut clusters = BTreeMap::new();
            for (position, context) in self.contexts.iter().enumerate() {
                note(&format!("checking the plan at {}", name(context)));
                let (step, declaration) = &steps[position];
                let checked = async {
                    step.check(declaration, context).await?;
                    check_distinct(context, &mut clusters).await
                };
                if !self.record(position, checked.await) {
                    note("nothing was applied at any context");
                    return Ok(());
                }
                self.outcomes.clear();
            }
        }
        self.each(OnFailure::Stop, async |at, context| {
            steps[at].0.send(&steps[at].1, context).await
        })
        .await;
        Ok(())
    }

    fn check_signed_in(&self) -> Result<(), Failure> {
        self.contexts.iter().try_for_each(|context| context.client().map(drop))
    }

    async fn each(
        &mut self,
        on_failure: OnFailure,
        step: impl AsyncFn(usize, &Context) -> Result<(), Failure>,
    ) {
        for (position, context) in self.contexts.iter().enumerate() {
            let result = async {
                match context.output.is_json() {
                    true => note(&heading(context)),
                    false => context.output.print(&heading(context))?,
                }
                step(position, context).await
            };
            let result = result.await;
            // That location has accepted the purge, and its missing node will catch up.
            let is_accepted = result
                .as_ref()
                .is_err_and(|it| it.document()["error"]["code"] == "purge_incomplete");
            if !self.record(position, result) && on_failure == OnFailure::Stop && !is_accepted {
                break;
            }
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

/// Two contexts for one cluster would overwrite each other's resources, and leave a location unchanged.
async fn check_distinct<'a>(
    context: &'a Context,
    seen: &mut BTreeMap<String, &'a str>,
) -> Result<(), Failure> {
    let client = context.client()?;
    let cluster = match client.cluster().await {
        Err(error) if error.status() == Some(403) => client.base_url().to_string(),
        cluster => cluster?.uid,
    };
    seen.insert(cluster, name(context)).map_or(Ok(()), |other| {
        Err(Failure::Usage(format!(
            "contexts {other} and {} are the same cluster; check their URLs with `ballastctl context list`",
            name(context)
        )))
    })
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

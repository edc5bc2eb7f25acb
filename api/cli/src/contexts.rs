//! Named contexts: a saved sign-in for each of several clusters.
//!
//! Invariant: a context's URL, trust and credential all come from its own file. They are never combined with those of
//! another context or of the environment, so a credential cannot reach the wrong cluster.

use std::io::ErrorKind;
use std::path::PathBuf;

use clap::Args;

use crate::environment::Environment;
use crate::failure::Failure;
use crate::output::note;

/// Stands for the context's name in the paths of configuration files.
const PLACEHOLDER: &str = "{context}";
const NAME_MAX_BYTES: usize = 63;

/// The options that select contexts.
#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// Use the cluster that `login --context NAME` saved; separate several with commas to run at each in turn
    #[arg(long = "context", global = true, value_name = "NAME", value_parser = names)]
    contexts: Option<Names>,
    /// Run at every named context in turn, in alphabetical order
    #[arg(long, global = true)]
    all_contexts: bool,
    /// With several contexts: continue at the others after one fails, and then exit with 1 (not for `apply`)
    #[arg(long, global = true)]
    pub(crate) keep_going: bool,
}

#[derive(Clone, Debug)]
struct Names(Vec<String>);

/// Where a command runs.
pub(crate) enum Target {
    One(Environment),
    /// `--all-contexts` gives this even for one context, so that the form of the output does not depend on their number.
    Several(Vec<Environment>),
}

impl Selection {
    /// Combines the options with the `environment` of the process.
    pub(crate) fn target(&self, environment: Environment) -> Result<Target, Failure> {
        let usage = |why: &str| Err(Failure::Usage(why.to_owned()));
        let has_variables = environment.url.is_some() || environment.token.is_some();
        let names = match (&self.contexts, self.all_contexts, &environment.context) {
            (Some(_), true, _) => return usage("use either --context or --all-contexts"),
            (Some(Names(names)), false, _) => names.clone(),
            (None, true, _) => list(&environment)?,
            (None, false, None) => return Ok(Target::One(environment)),
            (None, false, Some(_)) if has_variables => {
                return usage(
                    "BALLAST_CONTEXT cannot be combined with BALLAST_URL or BALLAST_TOKEN; unset one of them",
                );
            }
            (None, false, Some(text)) => {
                vec![
                    name(text)
                        .map_err(|why| Failure::Usage(format!("invalid BALLAST_CONTEXT: {why}")))?,
                ]
            }
        };
        if has_variables {
            note(
                "note: BALLAST_URL and BALLAST_TOKEN are ignored, because each context has its own",
            );
        }
        match &names[..] {
            [] => usage(
                "there are no contexts; create one with `ballastctl login URL --context NAME`",
            ),
            [name] if !self.all_contexts => Ok(Target::One(enter(&environment, name)?)),
            _ => names
                .iter()
                .map(|it| enter(&environment, it))
                .collect::<Result<_, _>>()
                .map(Target::Several),
        }
    }
}

/// The environment of the context `name`, which need not exist yet.
pub(crate) fn enter(environment: &Environment, name: &str) -> Result<Environment, Failure> {
    Ok(Environment {
        context: Some(name.to_owned()),
        settings_path: Some(path(environment, name)?),
        contexts_dir: environment.contexts_dir.clone(),
        ..Environment::default()
    })
}

/// The file of the context `name`.
pub(crate) fn path(environment: &Environment, name: &str) -> Result<PathBuf, Failure> {
    let path = environment.contexts_dir.as_ref().map(|it| it.join(format!("{name}.toml")));
    path.ok_or_else(|| {
        Failure::Usage(
            "cannot use contexts because neither HOME nor XDG_CONFIG_HOME is set".to_owned(),
        )
    })
}

/// The names of all contexts, in alphabetical order.
pub(crate) fn list(environment: &Environment) -> Result<Vec<String>, Failure> {
    let Some(directory) = &environment.contexts_dir else { return Ok(Vec::new()) };
    let entries: Vec<_> = match std::fs::read_dir(directory).and_then(Iterator::collect) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        entries => entries.map_err(|error| Failure::unreadable(directory, &error))?,
    };
    let names =
        entries.iter().filter_map(|it| name(it.file_name().to_str()?.strip_suffix(".toml")?).ok());
    let mut names: Vec<_> = names.collect();
    names.sort();
    Ok(names)
}

/// Explains why there is no saved sign-in, if contexts have to do with it.
pub(crate) fn not_signed_in(environment: &Environment) -> Option<Failure> {
    let names = list(environment).unwrap_or_default();
    let known = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    Some(Failure::Usage(match &environment.context {
        Some(name) if names.contains(name) => {
            format!("context {name} is signed out; run `ballastctl login URL --context {name}`")
        }
        Some(name) => format!(
            "context {name} does not exist (contexts: {known}); create it with `ballastctl login URL --context {name}`"
        ),
        None if names.is_empty() || environment.url.is_some() => return None,
        None => format!(
            "no context is selected; pass --context or set BALLAST_CONTEXT (contexts: {known})"
        ),
    }))
}

/// Adds `--context` to the commands that `text` suggests, which would otherwise go to another cluster.
pub(crate) fn add_option(text: &str, context: Option<&str>) -> String {
    const PROGRAM: &str = "`ballastctl ";
    let Some(name) = context else { return text.to_owned() };
    let parts = text.split(PROGRAM).enumerate().map(|(at, part)| {
        let (command, rest) = part.split_once('`').unwrap_or((part, ""));
        let is_elsewhere = command.contains("--context")
            || command.starts_with("context ")
            || rest.starts_with(" at that location");
        if at == 0 || is_elsewhere { part.to_owned() } else { format!("--context {name} {part}") }
    });
    parts.collect::<Vec<_>>().join(PROGRAM)
}

/// This process's command line for the contexts `names`, quoted for a POSIX shell.
pub(crate) fn command_line(names: &[&str]) -> String {
    let mut arguments = std::env::args_os().skip(1).map(|it| it.to_string_lossy().into_owned());
    let mut words = vec!["ballastctl".to_owned(), "--context".to_owned(), names.join(",")];
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--" => words.extend([argument].into_iter().chain(arguments.by_ref())),
            "--context" => drop(arguments.next()),
            other if other == "--all-contexts" || other.starts_with("--context=") => {}
            _ => words.push(argument),
        }
    }
    let quoted = words.into_iter().map(|word| {
        let is_plain = !word.is_empty()
            && word.bytes().all(|it| it.is_ascii_alphanumeric() || b"-_.,:/=@".contains(&it));
        if is_plain { word } else { format!("'{}'", word.replace('\'', r"'\''")) }
    });
    quoted.collect::<Vec<_>>().join(" ")
}

/// Replaces the placeholder in the paths of configuration files.
pub(crate) fn expand(paths: &[PathBuf], context: Option<&str>) -> Result<Vec<PathBuf>, Failure> {
    let expand =
        |path: &PathBuf| match (path.to_str().filter(|it| it.contains(PLACEHOLDER)), context) {
            (Some(text), Some(name)) => Ok(text.replace(PLACEHOLDER, name).into()),
            (Some(text), None) if !path.exists() => Err(Failure::Usage(format!(
                "{text}: {PLACEHOLDER} requires --context or --all-contexts"
            ))),
            _ => Ok(path.clone()),
        };
    paths.iter().map(expand).collect()
}

/// Parses a name. It becomes part of file paths.
pub(crate) fn name(text: &str) -> Result<String, String> {
    let is_valid = text.len() <= NAME_MAX_BYTES
        && text.starts_with(|c: char| c.is_ascii_alphanumeric())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    is_valid.then(|| text.to_owned()).ok_or_else(|| {
        format!("a name must start with a letter or digit, and have up to {NAME_MAX_BYTES} letters, digits, '-', '_' or '.'")
    })
}

fn names(list: &str) -> Result<Names, String> {
    let mut names = Vec::new();
    for text in list.split(',') {
        let name = name(text.trim())?;
        if names.contains(&name) {
            return Err(format!("{name} is listed twice"));
        }
        names.push(name);
    }
    Ok(Names(names))
}

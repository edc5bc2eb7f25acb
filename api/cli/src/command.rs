//! The command line: one module for each command.

mod account;
mod apply;
mod audit;
mod autopilot;
mod backup;
mod bgp;
mod cache;
mod capture;
mod certificate;
mod cluster;
mod completion;
mod connections;
mod context;
mod convert;
mod delete;
mod events;
mod explain;
mod export;
mod get;
mod graph;
mod gslb;
mod ha;
mod history;
mod identity_provider;
mod import;
mod incident;
mod locations;
mod login;
mod logout;
mod manual;
mod member;
mod mesh;
mod node;
mod notifier;
mod region;
mod requests;
mod restore;
mod rollout;
mod schema;
mod script;
mod security;
mod server;
mod simulate;
mod site;
mod status;
mod support_bundle;
mod tail;
mod token;
mod unconfirmed;
mod user;
mod validate;
mod waf;

use std::fmt::Display;
use std::str::FromStr;

use ballast_client::{Client, WriteOptions, Written};
use ballast_model::{Kind, Message, Role};
use clap::{Parser, Subcommand, ValueEnum};
use serde::Serialize;
use serde_json::json;

use crate::connection;
use crate::contexts::{Selection, Target};
use crate::environment::Environment;
use crate::failure::Failure;
use crate::output::{self, Format, Output};
use crate::text::safe;

const AFTER_HELP: &str = "\
Environment:
  BALLAST_URL             API URL of a node, such as https://10.0.0.1:7443; separate several with commas
  BALLAST_TOKEN           API token to use instead of signing in
  BALLAST_CA_FINGERPRINT  SHA-256 fingerprint of the cluster CA, as printed by `ballastd init`
  BALLAST_CA_CERT         CA certificate to use instead of the fingerprint: a PEM file or PEM text
  BALLAST_CONTEXT         named context to use instead of the variables above
  NO_COLOR                disable colored output

Exit codes:
  0  success
  1  the request was refused, failed, or was not applied in time
  2  invalid arguments, environment or input file; nothing was sent

Exit codes with --detailed-exitcode:
  0  no changes
  1  any error
  2  there are changes to apply";

/// Manage a Ballast cluster. Any command can be sent to any node.
#[derive(Debug, Parser)]
#[command(name = "ballastctl", version, after_help = AFTER_HELP)]
pub(crate) struct Cli {
    #[command(subcommand)]
    command: Command,
    /// Output format
    #[arg(short, long, global = true, value_enum, default_value_t)]
    output: Format,
    /// Reason for the change, shown by `history`
    #[arg(short = 'm', long, global = true, value_name = "TEXT")]
    note: Option<String>,
    #[command(flatten)]
    pub(crate) selection: Selection,
}

#[derive(Debug, Subcommand)]
enum Command {
    Apply(apply::Apply),
    Audit(audit::Audit),
    #[command(subcommand)]
    Autopilot(autopilot::Autopilot),
    #[command(subcommand)]
    Backup(backup::Backup),
    #[command(subcommand)]
    Bgp(bgp::Bgp),
    Convert(convert::Convert),
    #[command(subcommand)]
    Cache(cache::Cache),
    #[command(subcommand)]
    Script(script::Script),
    #[command(subcommand)]
    Security(security::Security),
    #[command(subcommand)]
    Waf(waf::Waf),
    Capture(capture::Capture),
    #[command(subcommand)]
    Certificate(certificate::Certificate),
    #[command(subcommand)]
    Cluster(cluster::Cluster),
    Completion(completion::Completion),
    Confirm(unconfirmed::Confirm),
    Connections(connections::Connections),
    #[command(subcommand)]
    Context(context::Contexts),
    Delete(delete::Delete),
    Diff(history::Diff),
    Events(events::Events),
    Explain(explain::Explain),
    Export(export::Export),
    Get(get::Get),
    Graph(graph::Graph),
    #[command(subcommand)]
    Gslb(gslb::Gslb),
    #[command(subcommand)]
    Ha(ha::Ha),
    History(history::History),
    #[command(subcommand)]
    IdentityProvider(identity_provider::IdentityProvider),
    Import(import::Import),
    Login(login::Login),
    Logout(logout::Logout),
    #[command(hide = true)]
    Manual(manual::Manual),
    #[command(subcommand)]
    Member(member::Member),
    #[command(subcommand)]
    Server(server::Server),
    #[command(subcommand)]
    Mesh(mesh::Mesh),
    #[command(subcommand)]
    Node(node::Node),
    #[command(subcommand)]
    Notifier(notifier::Notifier),
    Password(account::Password),
    /// Preview the changes that configuration files would make (same as `apply --dry-run`)
    #[command(
        mut_arg("dry_run", |it| it.help("Has no effect on a plan").long_help(None)),
        mut_arg("confirm_within", |it| it.help("Has no effect on a plan").long_help(None)),
        mut_arg("auto_confirm", |it| it.help("Has no effect on a plan").long_help(None)),
        mut_arg("wait", |it| it.help("Has no effect on a plan").long_help(None)),
        mut_arg("detailed_exitcode", |it| it.help("Exit with 0 if there are no changes, 2 if there are changes, and 1 on any error"))
    )]
    Plan(apply::Apply),
    #[command(subcommand)]
    Region(region::Region),
    Restore(restore::Restore),
    Rollback(history::Rollback),
    Schema(schema::Schema),
    Simulate(Box<simulate::Simulate>),
    #[command(subcommand)]
    Rollout(rollout::Rollout),
    #[command(subcommand)]
    Site(site::Site),
    Status(status::Status),
    SupportBundle(support_bundle::SupportBundle),
    Tail(tail::Tail),
    Requests(requests::Requests),
    #[command(subcommand)]
    Token(token::Token),
    #[command(subcommand)]
    Totp(account::Totp),
    Undo(unconfirmed::Undo),
    #[command(subcommand)]
    User(user::User),
    Validate(validate::Validate),
}

/// What every command gets.
pub(crate) struct Context {
    pub(crate) output: Output,
    pub(crate) environment: Environment,
    /// Why something is changed.
    pub(crate) note: Option<String>,
}

impl Context {
    /// The named context that the command runs in, if any.
    pub(crate) fn name(&self) -> Option<&str> {
        self.environment.context.as_deref()
    }

    /// Makes the commands that `text` suggests run in this context.
    fn with_option(&self, text: &str) -> String {
        crate::contexts::add_option(text, self.name())
    }

    /// The cluster, as whoever is signed in.
    pub(crate) fn client(&self) -> Result<Client, Failure> {
        let client = connection::client(&self.environment)?;
        client.set_note(self.note.clone());
        client.on_warning(|warning| output::note(&format!("warning: {}", safe(warning))));
        Ok(client)
    }
}

impl Cli {
    /// Where errors for programs go. `export` and `schema` are redirected to files, which must not get an error instead.
    pub(crate) fn error_output(&self) -> Output {
        let is_file = matches!(self.command, Command::Export(_) | Command::Schema(_));
        Output::new(if is_file { Format::Table } else { self.output })
    }

    /// The same for a command line that cannot be parsed.
    pub(crate) fn error_output_of(mut arguments: impl Iterator<Item = String>) -> Output {
        let (mut format, mut command) = (None, None);
        while let Some(argument) = arguments.next() {
            let attached = argument.strip_prefix("--output=").or(argument.strip_prefix("-o"));
            match (argument.as_str(), attached) {
                ("--", _) => break,
                ("-o" | "--output", _) => format = arguments.next(),
                ("-m" | "--note" | "--context", _) => drop(arguments.next()),
                (_, Some(value)) => format = Some(value.trim_start_matches('=').to_owned()),
                (word, None) if command.is_none() && !word.starts_with('-') => {
                    command = Some(word.to_owned());
                }
                _ => {}
            }
        }
        let format = format.filter(|_| !matches!(command.as_deref(), Some("export" | "schema")));
        Output::new(format.and_then(|it| Format::from_str(&it, false).ok()).unwrap_or_default())
    }

    /// Does what is asked for.
    pub(crate) async fn run(self, target: Target) -> Result<(), Failure> {
        let output = Output::new(self.output);
        let environment = match target {
            Target::One(environment) => environment,
            Target::Several(environments) => {
                let context = |environment| Context {
                    output: output.part(),
                    environment,
                    note: self.note.clone(),
                };
                let contexts: Vec<_> = environments.into_iter().map(context).collect();
                return locations::run(self.command, &contexts, output, self.selection.keep_going)
                    .await;
            }
        };
        self.command.run(&Context { output, environment, note: self.note }).await
    }
}

impl Command {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            Self::Apply(command) => command.run(context).await,
            Self::Audit(command) => command.run(context).await,
            Self::Backup(command) => command.run(context).await,
            Self::Convert(command) => command.run(context).await,
            Self::Cache(command) => command.run(context).await,
            Self::Security(command) => command.run(context).await,
            Self::Waf(command) => command.run(context).await,
            Self::Script(command) => command.run(context).await,
            Self::Capture(command) => command.run(context).await,
            Self::Connections(command) => command.run(context).await,
            Self::Certificate(command) => command.run(context).await,
            Self::Cluster(command) => command.run(context).await,
            Self::Completion(command) => command.run(context),
            Self::Confirm(command) => command.run(context).await,
            Self::Context(command) => command.run(context).await,
            Self::Delete(command) => command.run(context).await,
            Self::Diff(command) => command.run(context).await.map_err(history::advised),
            Self::Events(command) => command.run(context).await,
            Self::Explain(command) => command.run(context).await,
            Self::Export(command) => command.run(context).await,
            Self::Get(command) => command.run(context).await,
            Self::Graph(command) => command.run(context).await,
            Self::Ha(command) => command.run(context).await,
            Self::History(command) => command.run(context).await.map_err(history::advised),
            Self::IdentityProvider(command) => command.run(context).await,
            Self::Import(command) => command.run(context),
            Self::Login(command) => command.run(context).await,
            Self::Logout(command) => command.run(context).await,
            Self::Manual(command) => command.run(),
            Self::Member(command) => command.run(context).await,
            Self::Node(command) => command.run(context).await,
            Self::Notifier(command) => command.run(context).await,
            Self::Password(command) => command.run(context).await,
            Self::Plan(command) => command.planned().run(context).await,
            Self::Autopilot(command) => command.run(context).await,
            Self::Simulate(command) => command.run(context).await,
            Self::Bgp(command) => command.run(context).await,
            Self::Gslb(command) => command.run(context).await,
            Self::Mesh(command) => command.run(context).await,
            Self::Region(command) => command.run(context).await,
            Self::Restore(command) => command.run(context).await,
            Self::Rollback(command) => command.run(context).await.map_err(history::advised),
            Self::Rollout(command) => command.run(context).await,
            Self::Schema(command) => command.run(context),
            Self::Site(command) => command.run(context).await,
            Self::Status(command) => command.run(context).await,
            Self::SupportBundle(command) => command.run(context).await,
            Self::Requests(command) => command.run(context).await,
            Self::Server(command) => command.run(context).await,
            Self::Tail(command) => command.run(context).await,
            Self::Token(command) => command.run(context).await,
            Self::Totp(command) => command.run(context).await,
            Self::Undo(command) => command.run(context).await,
            Self::User(command) => command.run(context).await,
            Self::Validate(command) => command.run(context),
        }
    }
}

/// The kind that people mean: plural, singular, declaration key, or a short form.
fn kind(noun: &str) -> Result<Kind, String> {
    let kind = match noun {
        "vs" => Some(Kind::VirtualServer),
        "cert" | "certs" => Some(Kind::Certificate),
        other => Kind::from_noun(&other.to_lowercase()),
    };
    kind.ok_or_else(|| {
        let nouns: Vec<_> = Kind::ALL.iter().map(|kind| kind.plural()).collect();
        format!("expected one of: {}", nouns.join(", "))
    })
}

/// `key=value`.
fn label(text: &str) -> Result<(String, String), String> {
    match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => Err("expected KEY=VALUE".to_owned()),
    }
}

/// A whole number from `min` to `max`.
fn between<T>(min: T, max: T) -> impl Fn(&str) -> Result<T, String> + Clone
where
    T: Copy + Display + FromStr + PartialOrd,
{
    move |text| {
        let number = text.parse().ok().filter(|number| (min..=max).contains(number));
        number.ok_or_else(|| format!("expected a whole number between {min} and {max}"))
    }
}

/// Warns of a filter that names no resource. It is not an error: the resource may be deleted, or not created yet.
async fn warn_if_missing(client: &Client, kind: Kind, name: Option<&str>) {
    let Some(name) = name else { return };
    if client.get_value(kind, name).await.is_err_and(|error| error.code() == Some("not_found")) {
        let resource = Message::resource(kind, name);
        output::note(&format!("warning: {} does not exist", safe(&resource.text)));
    }
}

/// An RBAC role.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum RoleName {
    /// Read everything except secrets
    Viewer,
    /// Also enable, disable and drain
    Operator,
    /// Also change the configuration
    Editor,
    /// Full access
    Admin,
}

impl From<RoleName> for Role {
    fn from(role: RoleName) -> Self {
        match role {
            RoleName::Viewer => Self::Viewer,
            RoleName::Operator => Self::Operator,
            RoleName::Editor => Self::Editor,
            RoleName::Admin => Self::Admin,
        }
    }
}

fn write_options(wait: bool) -> WriteOptions {
    if wait { WriteOptions::new().wait_applied() } else { WriteOptions::new() }
}

/// Prints what was written: `sentence`, or the resource.
fn print_written<T: Serialize>(
    output: Output,
    written: &Written<T>,
    sentence: &str,
) -> Result<(), Failure> {
    if output.is_json() {
        output.json(&json!({
            "index": written.index,
            "not_applied": written.not_applied,
            "resource": written.value,
        }))?;
    } else {
        output.print(&format!("{} (index {})", safe(sentence), written.index))?;
    }
    carried_out(&written.not_applied)
}

/// Prints a write that may have had no effect. Then `sentence` says why, and the index is that of an earlier change.
fn print_outcome<T: Serialize>(
    output: Output,
    written: &Written<T>,
    is_changed: bool,
    sentence: &str,
) -> Result<(), Failure> {
    if output.is_json() {
        output.json(&json!({
            "changed": is_changed,
            "index": written.index,
            "not_applied": written.not_applied,
            "resource": written.value,
        }))?;
    } else if is_changed {
        return print_written(output, written, sentence);
    } else {
        output.print(&format!("{}; nothing was changed", safe(sentence)))?;
    }
    carried_out(&written.not_applied)
}

/// Names the nodes that do not carry a change out yet. A node that does not answer catches up when
/// it is back and is a note; one that answers and has not applied it is a failure.
fn carried_out(not_applied: &[String]) -> Result<(), Failure> {
    let mut late = Vec::new();
    for entry in not_applied {
        match entry.split_once('=') {
            Some((node, "unreachable")) => output::note(&format!(
                "note: node {} is not responding; it will catch up when it reconnects",
                safe(node)
            )),
            Some((node, "disk_full")) => late.push(format!("{node} (disk full)")),
            Some((node, _)) => late.push(node.to_owned()),
            None => late.push(entry.clone()),
        }
    }
    if late.is_empty() {
        return Ok(());
    }
    Err(Failure::Unfinished(format!(
        "the change was saved, but has not been applied on {} yet; run `ballastctl status` for details",
        late.join(", ")
    )))
}

#[cfg(test)]
mod tests;

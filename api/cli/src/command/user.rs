//! `user`: people who sign in.

use std::path::PathBuf;

use ballast_client::WriteOptions;
use ballast_model::{Draft, LabelSelector, UserSpec};
use clap::{Args, Subcommand};
use serde_json::json;

use super::{Context, RoleName, print_outcome, print_written};
use crate::failure::Failure;
use crate::prompt;
use crate::text::safe;

/// Manage users (see also: get users, delete user)
#[derive(Debug, Subcommand)]
pub(crate) enum User {
    /// Create a user
    Add(Add),
    /// Set a user's password
    SetPassword(SetPassword),
    /// Reset a user's 2FA, for example after a lost phone
    ResetSecondFactor(Named),
    /// End all sessions of a local or SSO user, such as ann@corp
    EndSessions(Named),
}

#[derive(Debug, Args)]
pub(crate) struct Named {
    /// Username
    name: String,
}

#[derive(Debug, Args)]
pub(crate) struct Add {
    /// Username
    name: String,
    /// Role of the user
    #[arg(long, value_enum)]
    role: RoleName,
    /// Limit the user to resources with this label, plus shared ones; repeat to match any of several labels
    #[arg(long, value_name = "KEY=VALUE")]
    scope: Vec<LabelSelector>,
    /// Require the user to set up 2FA before doing anything else
    #[arg(long)]
    require_second_factor: bool,
    /// Read the password from a file (- for standard input) instead of prompting
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

#[derive(Debug, Args)]
pub(crate) struct SetPassword {
    /// Username
    name: String,
    /// Read the password from a file (- for standard input) instead of prompting
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

impl User {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            Self::Add(command) => command.run(context).await,
            Self::SetPassword(command) => command.run(context).await,
            Self::ResetSecondFactor(Named { name }) => reset_second_factor(context, &name).await,
            Self::EndSessions(Named { name }) => {
                context.client()?.end_sessions_of(&name).await?;
                context.output.print(&format!("ended all sessions of user {}", safe(&name)))
            }
        }
    }
}

async fn reset_second_factor(context: &Context, name: &str) -> Result<(), Failure> {
    // Since never: that takes it away.
    let patch = json!({ "spec": { "second_factor": { "enrolled_at_ms": 0 } } });
    let client = context.client()?;
    // If this fails, so does the write, with a better error.
    let before = client.get_fresh::<UserSpec>(name).await.ok();
    let written = client.patch::<UserSpec>(name, &patch, &WriteOptions::new()).await?;
    let is_changed = before.is_none_or(|user| user.spec.second_factor.is_some());
    let sentence = match is_changed {
        true => format!("reset 2FA for user {name}"),
        false => format!("user {name} has not set up 2FA"),
    };
    print_outcome(context.output, &written, is_changed, &sentence)
}

impl Add {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let password = prompt::new_password(self.password_file.as_deref(), &safe(&self.name))?;
        let spec = UserSpec {
            role: self.role.into(),
            password: Some(password),
            scope: self.scope.into_iter().collect(),
            second_factor_required: self.require_second_factor,
            ..UserSpec::default()
        };
        let options = WriteOptions::new().if_absent();
        let written = client.put(&Draft::new(&self.name, spec), &options).await?;
        print_written(context.output, &written, &format!("created users/{}", self.name))
    }
}

impl SetPassword {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let password = prompt::new_password(self.password_file.as_deref(), &safe(&self.name))?;
        let patch = json!({ "spec": { "password": password } });
        let written = client.patch::<UserSpec>(&self.name, &patch, &WriteOptions::new()).await?;
        print_written(
            context.output,
            &written,
            &format!("changed the password of user {}", self.name),
        )
    }
}

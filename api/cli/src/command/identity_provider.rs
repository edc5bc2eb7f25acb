//! `identity-provider`: tests OIDC providers and LDAP directories.

use std::path::PathBuf;

use ballast_model::sign_in::ProviderTestRequest;
use clap::{Args, Subcommand};

use super::Context;
use crate::failure::Failure;
use crate::output::{Field, Table, Tone};
use crate::prompt;
use crate::text::safe;

/// Test identity providers for single sign-on (SSO) with LDAP or OIDC
#[derive(Debug, Subcommand)]
pub(crate) enum IdentityProvider {
    Test(Test),
}

/// Test an identity provider and show the result of each step
#[derive(Debug, Args)]
pub(crate) struct Test {
    /// Identity provider name
    name: String,
    /// User to look up in the LDAP directory
    #[arg(short, long, value_name = "USER")]
    user: Option<String>,
    /// Prompt for the user's password and verify it too
    #[arg(long, requires = "user")]
    password: bool,
    /// Read the user's password from a file (- for standard input) and verify it too
    #[arg(long, value_name = "FILE", requires = "user", conflicts_with = "password")]
    password_file: Option<PathBuf>,
}

impl IdentityProvider {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        match self {
            Self::Test(command) => command.run(context).await,
        }
    }
}

impl Test {
    async fn run(self, context: &Context) -> Result<(), Failure> {
        let password = match (&self.password_file, &self.user) {
            (Some(file), _) => Some(prompt::secret_of_file(file)?),
            (None, Some(user)) if self.password => {
                Some(prompt::password(&format!("Password for {}: ", safe(user)))?)
            }
            _ => None,
        };
        let whom = ProviderTestRequest { username: self.user, password };
        let report = context.client()?.test_identity_provider(&self.name, &whom).await?;
        if context.output.is_json() {
            context.output.json(&report)?;
        } else {
            let mut table = Table::new(&["STEP", "RESULT", "DETAIL"]);
            for step in &report.steps {
                let result = match step.ok {
                    true if step.skipped => Field::toned("not checked", Tone::Between),
                    true => Field::toned("ok", Tone::Good),
                    false => Field::toned("failed", Tone::Bad),
                };
                table.row(vec![step.step.as_str().into(), result, step.detail.as_str().into()]);
            }
            context.output.print(&table.render(context.output.colours()))?;
        }
        if report.ok {
            return Ok(());
        }
        Err(Failure::Unfinished(format!("identity provider {} failed the test", self.name)))
    }
}

//! `password`, `totp`: self-service commands for a user's own account.

use std::path::{Path, PathBuf};

use ballast_client::Client;
use ballast_model::Role;
use ballast_model::api::{
    AccountRules, PasswordChange, SecondFactorConfirmation, SecondFactorRequest,
};
use clap::{Args, Subcommand};

use super::{Context, RoleName};
use crate::failure::Failure;
use crate::output;
use crate::prompt;
use crate::settings::{Credential, Settings};
use crate::text::safe;

/// Change your password and end your other sessions
#[derive(Debug, Args)]
pub(crate) struct Password {
    /// Read the current password from a file (- for standard input) instead of prompting
    #[arg(long, value_name = "FILE")]
    old_password_file: Option<PathBuf>,
    /// Read the new password from a file instead of prompting
    #[arg(long, value_name = "FILE")]
    new_password_file: Option<PathBuf>,
}

/// Manage two-factor authentication (2FA) with an authenticator app (TOTP)
#[derive(Debug, Subcommand)]
pub(crate) enum Totp {
    /// Enable 2FA for your account: scan or type the secret, then enter the first code
    Enable(Enable),
    /// Disable 2FA for your account
    Disable(Enable),
    /// Require 2FA for local users with a given role or higher; does not apply to LDAP and OIDC users
    Require(Require),
}

#[derive(Debug, Args)]
pub(crate) struct Require {
    /// Lowest role that requires 2FA
    #[arg(long, value_enum, required_unless_present = "nobody", conflicts_with = "nobody")]
    role: Option<RoleName>,
    /// Require 2FA for no role; per-user requirements still apply
    #[arg(long)]
    nobody: bool,
}

#[derive(Debug, Args)]
pub(crate) struct Enable {
    /// Read your password from a file (- for standard input) instead of prompting
    #[arg(long, value_name = "FILE")]
    password_file: Option<PathBuf>,
}

impl Password {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        let old_password = current_password(self.old_password_file.as_deref())?;
        let user = client.session().await?.user;
        let new_password = prompt::new_password(self.new_password_file.as_deref(), &safe(&user))?;
        let change = PasswordChange { old_password, new_password };
        let session = client.change_password(&change).await?;
        keep_session(context, &client, &session.user)?;
        output::note("password changed; your other sessions were signed out");
        Ok(())
    }
}

impl Totp {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let client = context.client()?;
        match self {
            Self::Enable(command) => {
                let password = current_password(command.password_file.as_deref())?;
                enable(context, &client, password).await
            }
            Self::Require(command) => {
                let role = command.role.filter(|_| !command.nobody);
                let second_factor_role = role.map(Into::into);
                client.set_account_rules(&AccountRules { second_factor_role }).await?;
                output::note(&match role.map(Role::from) {
                    Some(role) => format!(
                        "2FA is required for local users with the {} role or higher, but not for LDAP or OIDC users",
                        role.as_str()
                    ),
                    None => "2FA is not required for any role; per-user requirements still apply"
                        .to_owned(),
                });
                Ok(())
            }
            Self::Disable(command) => {
                let password = current_password(command.password_file.as_deref())?;
                let code = Some(prompt::line("Authenticator code or recovery code: ")?);
                client.disable_second_factor(&SecondFactorRequest { password, code }).await?;
                output::note("2FA disabled; you now sign in with your password only");
                Ok(())
            }
        }
    }
}

async fn enable(context: &Context, client: &Client, password: String) -> Result<(), Failure> {
    let request = SecondFactorRequest { password, code: None };
    let offer = client.begin_second_factor(&request).await?;
    output::note(
        "Add this account to your authenticator app. Scan the URI as a QR code, or enter the secret:",
    );
    output::note(&format!("  {}", safe(&offer.otpauth_uri)));
    output::note(&format!("  {}", safe(&offer.secret)));
    let code = prompt::line("Authenticator code: ")?;
    let confirmation = SecondFactorConfirmation { enrolment: offer.enrolment, code };
    let codes = client.confirm_second_factor(&confirmation).await?;
    if context.output.is_json() {
        return context.output.json(&codes);
    }
    output::note(
        "2FA enabled. Store these recovery codes separately from your phone. Each can be used once:",
    );
    let codes: Vec<_> = codes.recovery_codes.iter().map(|code| safe(code)).collect();
    context.output.print(&codes.join("\n"))
}

fn current_password(file: Option<&Path>) -> Result<String, Failure> {
    match file {
        Some(file) => prompt::secret_of_file(file),
        None if prompt::is_interactive() => prompt::password("Current password: "),
        None => Err(Failure::Usage(
            "cannot prompt for the password without a terminal; pass it in a file (see --help)"
                .to_owned(),
        )),
    }
}

/// Saves the new session in place of the one that `login` stored.
fn keep_session(context: &Context, client: &Client, user: &str) -> Result<(), Failure> {
    let Some(path) = &context.environment.settings_path else { return Ok(()) };
    let Some(mut settings) = Settings::load(path)? else { return Ok(()) };
    let is_mine = settings.user == user && matches!(settings.credential, Credential::Session(_));
    match client.bearer().filter(|_| is_mine) {
        Some(session) => {
            settings.credential = Credential::Session(session);
            settings.save(path)
        }
        None => Ok(()),
    }
}

//! `token`: credentials of programs.

use ballast_client::WriteOptions;
use ballast_clock::now_ms;
use ballast_model::{Cidr, Draft, LabelSelector, TokenSpec};
use clap::{Args, Subcommand};

use super::{Context, RoleName};
use crate::failure::Failure;
use crate::output;
use crate::text::{safe, utc};

const DAY_MS: u64 = 24 * 60 * 60 * 1_000;

/// Manage API tokens (see also: get tokens, delete token)
#[derive(Debug, Subcommand)]
pub(crate) enum Token {
    /// Create an API token; its secret is shown only once
    Create(Create),
}

#[derive(Debug, Args)]
pub(crate) struct Create {
    /// Token name
    name: String,
    /// Role that the token grants
    #[arg(long, value_enum)]
    role: RoleName,
    /// Days until the token expires, up to 36500 [default: never]
    #[arg(long, value_name = "N", value_parser = super::between(1_u64, 36_500))]
    expires_in_days: Option<u64>,
    /// Limit the token to resources with this label, plus shared ones; repeat to match any of several labels
    #[arg(long, value_name = "KEY=VALUE")]
    scope: Vec<LabelSelector>,
    /// Accept the token only from this network, such as 192.0.2.0/24; can be repeated
    #[arg(long, value_name = "NETWORK")]
    allow_from: Vec<Cidr>,
}

impl Token {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let Self::Create(command) = self;
        let spec = TokenSpec {
            role: command.role.into(),
            expires_at_ms: command.expires_in_days.map(|days| now_ms() + days * DAY_MS),
            scope: command.scope.into_iter().collect(),
            allowed_networks: command.allow_from,
            ..TokenSpec::default()
        };
        let options = WriteOptions::new().if_absent();
        let draft = Draft::new(&command.name, spec);
        let written = context.client()?.create_token(&draft, &options).await?.value;
        if context.output.is_json() {
            return context.output.json(&written);
        }
        let spec = &written.token.spec;
        let until = spec.expires_at_ms.map_or_else(|| "it is deleted".to_owned(), utc);
        output::note(&format!(
            "Created token {} ({}), valid until {until}. Copy the secret now; it will not be shown again:",
            safe(&command.name),
            spec.role.as_str(),
        ));
        // Alone on standard output, so that it can be put where it belongs.
        context.output.print(&safe(&written.secret))
    }
}

//! `logout`: ends the session and forgets it.

use clap::Args;

use super::Context;
use crate::connection;
use crate::failure::Failure;
use crate::output;
use crate::settings::{Credential, Settings};

/// Sign out and delete the saved session
#[derive(Debug, Args)]
pub(crate) struct Logout {}

impl Logout {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let Some(path) = &context.environment.settings_path else {
            return Err(Failure::Usage(
                "not signed in: HOME is not set, so there is no saved session".to_owned(),
            ));
        };
        let stored = Settings::load(path);
        // Forgotten first: whatever the server says, this machine keeps nothing.
        match context.name() {
            // The name stays, so that `--all-contexts` fails instead of leaving the location out.
            Some(_) => Settings::clear(path)?,
            None => Settings::remove(path)?,
        }
        let Some(settings) = stored? else {
            output::note("not signed in");
            return Ok(());
        };
        if let Credential::Session(session) = &settings.credential {
            let client = connection::open(&settings.url, settings.trust.to_trust(), Some(session))?;
            client.set_note(context.note.clone());
            match client.log_out().await {
                Err(error) if error.status() != Some(401) => output::note(&format!(
                    "the saved session was removed, but the server could not end it:\n{}",
                    Failure::from(error).render_in(context.name())
                )),
                _ => {}
            }
        } else {
            output::note(
                "the saved token was removed; it remains valid until it is deleted from the cluster",
            );
        }
        Ok(())
    }
}

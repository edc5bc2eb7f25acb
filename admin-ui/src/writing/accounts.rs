//! Administrative actions on other users' accounts.

use ballast_client::{Method, Request, WriteOptions};
use ballast_model::api::AccountRules;
use ballast_model::{Kind, Problem, Role};
use serde_json::{Value, json};

use super::Writer;
use crate::i18n::{say, tr};
use crate::session::{explain, explain_write};

impl Writer {
    /// Ends all sessions of these users, and reports the outcome.
    pub(crate) async fn end_sessions(self, users: Vec<String>) {
        let client = self.session.client();
        for user in &users {
            match client.end_sessions_of(user).await {
                Ok(()) => {}
                Err(error) if error.status() == Some(401) => return self.session.expired(),
                Err(error) => {
                    let title = say!("Sessions of {user} may still be active", user);
                    return self.toasts.bad(title, &explain_write(&error));
                }
            }
        }
        let names = users.join(", ");
        self.toasts.good(say!("{names}: all sessions ended", names));
    }

    /// Resets two-factor authentication (2FA) for these users one at a time, stopping at the first failure.
    pub(crate) async fn reset_factors(self, users: &[String]) -> Result<(), Problem> {
        let client = self.session.client();
        // An enrollment time of 0 removes the second factor.
        let patch = json!({ "spec": { "second_factor": { "enrolled_at_ms": 0 } } });
        for user in users {
            let path = [Kind::User.plural(), user.as_str()];
            let request = Request::api(Method::PATCH, path).merge_patch(&patch);
            let request = request.map_err(|error| explain(&error))?;
            let done = client.send(&request.options(&WriteOptions::new())).await;
            self.live.refresh();
            let done = done.and_then(|answer| answer.written::<Value>());
            done.map_err(|error| explain_write(&error))?;
        }
        let names = users.join(", ");
        let title = say!("{names}: 2FA reset", names);
        self.toasts.good(title);
        Ok(())
    }

    /// Requires 2FA for `role` and all higher roles. `None` removes the requirement.
    pub(crate) async fn require_factor(self, role: Option<Role>) -> Result<(), Problem> {
        let rules = AccountRules { second_factor_role: role };
        let set = self.session.client().set_account_rules(&rules).await;
        self.live.refresh();
        set.map_err(|error| explain_write(&error))?;
        self.toasts.good(tr!("2FA requirement saved"));
        Ok(())
    }
}

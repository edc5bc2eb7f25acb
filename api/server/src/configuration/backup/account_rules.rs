//! Restores the 2FA requirement, which is cluster state and not a resource.
//!
//! Invariant: a restore never weakens the requirement, and sets it before the accounts that it protects exist.

use ballast_model::backup::{Backup, RestoreChoice};
use ballast_model::plan::{ACCOUNT_RULES_RESTORED, Warning};
use ballast_model::{CommandBody, Outcome, Role, Snapshot, message};

use crate::base::failure::Answer;
use crate::changes::write;
use crate::context::call::Call;
use crate::scope;

/// What a restore does about the requirement.
#[derive(Default)]
pub(super) struct Decision {
    /// The role to require 2FA from, if that changes.
    pub(super) role: Option<Role>,
    pub(super) warning: Option<Warning>,
}

/// Compares the requirement in `backup` with the `present` one.
pub(super) fn decide(backup: &Backup, choice: &RestoreChoice, present: Option<Role>) -> Decision {
    let Some(saved) = backup.account_rules.as_ref().map(|rules| rules.second_factor_role) else {
        return Decision::default();
    };
    let stricter = saved.filter(|saved| present.is_none_or(|present| *saved < present));
    let (code, message) = match (stricter, present, choice.with_accounts) {
        (Some(role), _, true) => (
            ACCOUNT_RULES_RESTORED,
            message!(
                "restore.2fa_rule_restored",
                "the 2FA requirement is restored: local users with the role {role} or higher must \
                 set up 2FA before they can do anything else",
                role = role.as_str()
            ),
        ),
        (Some(role), _, false) => (
            "restore_note",
            message!(
                "restore.2fa_rule_skipped",
                "the backup requires 2FA for the role {role} and higher; set with_accounts to \
                 restore this requirement",
                role = role.as_str()
            ),
        ),
        (None, Some(role), true) if saved != present => (
            "restore_note",
            message!(
                "restore.2fa_rule_kept",
                "2FA remains required for the role {role} and higher, which is stricter than in \
                 the backup",
                role = role.as_str()
            ),
        ),
        _ => return Decision::default(),
    };
    let role = stricter.filter(|_| choice.with_accounts);
    Decision { role, warning: Some(Warning::general(code, message)) }
}

/// Whether `edits` would be accepted: a restore that is refused must not change the requirement.
pub(super) fn would_pass(call: &Call, snapshot: &Snapshot, edits: &CommandBody) -> Answer<bool> {
    let (command, mut after) = (call.command(edits.clone())?, snapshot.state.clone());
    let (before, maker) = (&snapshot.state, call.caller.as_ref().and_then(|it| it.token.as_ref()));
    let outcome = after.rehearse(snapshot.index + 1, &command);
    let after = Some(&after.config);
    Ok(!matches!(outcome, Outcome::Rejected { .. })
        && scope::check_command(call.scope(), before, edits, after).is_ok()
        && maker
            .is_none_or(|it| scope::check_no_escalation(it, &before.config, edits, after).is_ok()))
}

/// Writes the requirement and returns the index of that entry.
pub(super) async fn require(call: &Call, role: Role) -> Answer<u64> {
    let mut command = call.command(CommandBody::RequireSecondFactor { role: Some(role) })?;
    // The key belongs to the entry with the resources.
    command.idempotency = None;
    call.app.snapshot().state.check(&command)?;
    match call.app.store.propose(command).await? {
        Outcome::Applied { index, .. } | Outcome::Replayed { index } => {
            write::caught_up(&call.app, index).await;
            Ok(index)
        }
        Outcome::Rejected { rejection } => Err(rejection.into()),
    }
}

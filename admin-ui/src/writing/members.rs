//! Takes pool members out of service and puts them back.

use std::sync::Arc;

use ballast_client::{MemberAction, MemberGuard, WriteOptions};
use ballast_model::{AdminState, Kind, Problem};
use leptos::task::spawn_local;
use serde_json::Value;

use super::Writer;
use crate::components::Undo;
use crate::document::member_name;
use crate::i18n::{self, say, tr};
use crate::impact::Impact;
use crate::session::{explain_write, may_be_done};

/// An action on a member, and the action that undoes it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Step {
    pub(crate) member: String,
    pub(crate) action: MemberAction,
    pub(crate) before: MemberAction,
}

/// Steps that were not done because too few healthy members would remain. They can be forced.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Refused {
    pub(crate) steps: Vec<Step>,
    pub(crate) problem: Problem,
}

impl Step {
    /// A step for a member that is currently in `state`.
    pub(crate) fn new(member: String, action: MemberAction, state: AdminState) -> Self {
        Self { member, action, before: action_for(state) }
    }

    fn back(&self) -> Self {
        Self { member: self.member.clone(), action: self.before, before: self.action }
    }
}

impl Writer {
    /// The impact of these steps, as far as it can be determined. Nothing is changed.
    pub(crate) async fn plan_members(self, pool: &str, steps: &[Step]) -> Impact {
        let Ok(mut document) = self.session.client().get_value(Kind::Pool, pool).await else {
            return Impact::default();
        };
        let members = document.pointer_mut("/spec/members").and_then(Value::as_array_mut);
        for entry in members.into_iter().flatten() {
            let name = member_name(entry);
            let step = steps.iter().find(|step| name.as_deref() == Some(step.member.as_str()));
            if let Some(step) = step {
                entry["admin_state"] = Value::from(state_after(step.action).as_str());
            }
        }
        self.plan(Kind::Pool, &document).await.unwrap_or_default()
    }

    /// Applies the steps one at a time, stopping at the first failure, and reports the outcome.
    /// Returns the steps that need `force`, so that the caller can ask for confirmation.
    pub(crate) async fn set_members(
        self,
        pool: String,
        steps: Vec<Step>,
        force: bool,
    ) -> Option<Refused> {
        let client = self.session.client();
        let mut guard = MemberGuard::default();
        guard.force = force;
        let mut refused = None;
        let (mut done, mut not_applied, mut failed) = (Vec::new(), Vec::new(), None);
        let last = steps.len().saturating_sub(1);
        for (i, step) in steps.iter().cloned().enumerate() {
            // Only wait for the last step: a node that has applied it has also applied the earlier ones.
            let options = WriteOptions::new();
            let options = if i == last { options.wait_applied() } else { options };
            let Step { member, action, .. } = &step;
            match client
                .guarded_member_action::<Value>(&pool, member, *action, guard, &options)
                .await
            {
                Ok(written) => {
                    not_applied = written.not_applied;
                    done.push(step);
                }
                Err(error) if error.code() == Some("too_few_healthy_members") => {
                    refused = Some(Refused {
                        steps: steps[i..].to_vec(),
                        problem: explain_write(&error),
                    });
                    break;
                }
                Err(error) => {
                    failed = Some((step.member, error));
                    break;
                }
            }
        }
        if !done.is_empty() {
            let undo = self.undo_members(pool, done.iter().map(Step::back).collect());
            self.toasts.undoable(done_text(&done), &not_applied, undo);
        }
        match failed {
            Some((_, error)) if error.status() == Some(401) => self.session.expired(),
            Some((member, error)) => {
                let problem = explain_write(&error);
                let title = match may_be_done(&problem) {
                    true => say!("{member} may have been changed", member),
                    false => say!("{member} was not changed", member),
                };
                self.toasts.bad(title, &problem);
            }
            None => {}
        }
        self.live.refresh();
        refused
    }

    fn undo_members(self, pool: String, steps: Vec<Step>) -> Undo {
        Arc::new(move || {
            let (pool, steps) = (pool.clone(), steps.clone());
            spawn_local(async move {
                if let Some(Refused { steps, problem }) = self.set_members(pool, steps, false).await
                    && let Some(step) = steps.first()
                {
                    self.toasts
                        .bad(say!("{member} was not changed", member = step.member), &problem);
                }
            });
        })
    }
}

/// Summarizes the completed steps, such as "web-1: disabled".
fn done_text(done: &[Step]) -> String {
    let count = done.len();
    let Some(first) = done.first() else { return String::new() };
    let is_alike = done.iter().all(|step| state_after(step.action) == state_after(first.action));
    let who = match count {
        1 => first.member.clone(),
        _ => say!("{count} members", count),
    };
    match is_alike {
        true => i18n::state_changed(&who, state_text(first.action)),
        false => crate::format::spaced(&say!("{who} reverted", who)),
    }
}

/// The action that puts a member into `state`.
pub(super) fn action_for(state: AdminState) -> MemberAction {
    match state {
        AdminState::Disabled => MemberAction::Disable,
        AdminState::Draining => MemberAction::Drain { deadline_s: None },
        AdminState::Enabled => MemberAction::Enable,
        AdminState::ForcedOffline => MemberAction::ForceOffline,
    }
}

/// The administrative state that results from an action.
fn state_after(action: MemberAction) -> AdminState {
    match action {
        MemberAction::Disable => AdminState::Disabled,
        MemberAction::Drain { .. } => AdminState::Draining,
        MemberAction::Enable => AdminState::Enabled,
        MemberAction::ForceOffline => AdminState::ForcedOffline,
    }
}

pub(super) fn state_text(action: MemberAction) -> &'static str {
    match action {
        MemberAction::Disable => tr!("Disabled"),
        MemberAction::Drain { .. } => tr!("Draining"),
        MemberAction::Enable => tr!("Enabled"),
        MemberAction::ForceOffline => tr!("Forced offline"),
    }
}

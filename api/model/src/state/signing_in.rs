//! Sign-in state other than accounts: revoked sessions, used one-time codes and the 2FA requirement.

use std::sync::Arc;

use super::{EndedSessions, State, bounded};
use crate::base::limits::{REVOKED_SESSION_MAX_COUNT, USED_CODE_MAX_COUNT};
use crate::config::rejection::Rejection;
use crate::log::command::CommandBody;
use crate::message;

impl State {
    pub(super) fn change_sign_in_state(
        &mut self,
        body: &CommandBody,
        index: u64,
        at_ms: u64,
    ) -> Result<(), Rejection> {
        let cluster = Arc::make_mut(&mut self.cluster);
        match body {
            CommandBody::EndSessions { user, expires_at_ms } => {
                let ended = &mut cluster.ended_people;
                ended.retain(|other, it| it.expires_at_ms > at_ms && other != user);
                let what =
                    || message!("rejection.limit_signed_out", "SSO users with revoked sessions");
                bounded(ended.len(), REVOKED_SESSION_MAX_COUNT, what)?;
                let expires_at_ms = *expires_at_ms;
                ended.insert(user.clone(), EndedSessions { index, expires_at_ms });
            }
            CommandBody::RequireSecondFactor { role } => cluster.second_factor_role = *role,
            CommandBody::RevokeSession { id, expires_at_ms } => {
                let sessions = &mut cluster.revoked_sessions;
                sessions.retain(|_, expires_at_ms| *expires_at_ms > at_ms);
                bounded(sessions.len(), REVOKED_SESSION_MAX_COUNT, || {
                    message!("rejection.limit_revoked_sessions", "revoked sessions")
                })?;
                sessions.insert(id.clone(), *expires_at_ms);
            }
            CommandBody::UseOnce { id, expires_at_ms } => {
                let used = &mut cluster.used_once;
                used.retain(|_, expires_at_ms| *expires_at_ms > at_ms);
                bounded(used.len(), USED_CODE_MAX_COUNT, || {
                    message!("rejection.limit_used_codes", "recently used one-time codes")
                })?;
                if used.insert(id.clone(), *expires_at_ms).is_some() {
                    return Err(Rejection::AlreadyUsed);
                }
            }
            _ => {}
        }
        Ok(())
    }
}

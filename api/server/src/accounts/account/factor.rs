//! Verifies the second factor at sign-in: a TOTP code or a recovery code.
//!
//! Invariant: each code opens at most one session in the whole cluster. Without a quorum, a used TOTP code is recorded
//! on this node only. Sign-in still succeeds, because operators need access most during an outage.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use ballast_clock::now_ms;
use ballast_model::{AnyDraft, CommandBody, Outcome, Rejection, message};
use ballast_raft_store::ProposeError;
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

use super::{User, store};
use crate::accounts::sign_in::too_many;
use crate::base::crypto::{equal_in_constant_time, sha256_hex};
use crate::base::failure::{Answer, Failure};
use crate::context::call::Call;
use crate::credentials::sealed::Carried;
use crate::credentials::totp;

/// How long a used code is remembered, in ms. This exceeds its validity to allow for clock skew between nodes.
const USED_CODE_TTL_MS: u64 = 5 * 60 * 1_000;
/// Maximum number of used codes that this node remembers.
const USED_MAX_COUNT: usize = 10_000;
/// Length of a recovery code, in bytes. It has enough entropy to be stored as a plain hash.
const RECOVERY_BYTES: usize = 10;

/// Codes that were used on this node.
#[derive(Default)]
pub(crate) struct UsedCodes(Mutex<BTreeMap<String, u64>>);

impl UsedCodes {
    /// Marks a code as used. Returns false if it was already used or the table is full.
    fn use_once(&self, id: &str, expires_at_ms: u64, now_ms: u64) -> bool {
        let mut used = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        used.retain(|_, expires_at_ms| *expires_at_ms > now_ms);
        used.len() < USED_MAX_COUNT && used.insert(id.to_owned(), expires_at_ms).is_none()
    }
}

/// A TOTP secret that awaits its first code. The client holds it in encrypted form, so any node can confirm it.
#[derive(Serialize, Deserialize)]
pub(super) struct Enrolment {
    user_uid: String,
    secret: String,
    expires_at_ms: u64,
}

impl Carried for Enrolment {
    const PURPOSE: &'static str = "2fa enrolment";
}

impl Enrolment {
    pub(super) fn new(user_uid: &str, secret: &[u8], expires_at_ms: u64) -> Self {
        let secret = URL_SAFE_NO_PAD.encode(secret);
        Self { user_uid: user_uid.to_owned(), secret, expires_at_ms }
    }

    pub(super) fn is_of(&self, user_uid: &str, now_ms: u64) -> bool {
        self.user_uid == user_uid && self.expires_at_ms > now_ms
    }

    pub(super) fn secret(&self) -> Option<Vec<u8>> {
        URL_SAFE_NO_PAD.decode(&self.secret).ok()
    }
}

/// Checks the second factor after the password was verified. Succeeds if the user has no 2FA.
///
/// # Errors
/// `code_required` without a code, `code_invalid` for a wrong or used one.
pub(crate) async fn check_code(call: &Call, user: &User, code: Option<&str>) -> Answer<()> {
    let Some(factor) = &user.spec.second_factor else { return Ok(()) };
    let Some(code) = code.map(normalize_code).filter(|code| !code.is_empty()) else {
        // A missing code does not count as a failed attempt.
        call.app.throttle.take_back(&user.name, &call.source);
        let detail = message!(
            "auth.code_required",
            "send a 2FA code or a recovery code in the `code` field"
        );
        return Err(Failure::new(401, "code_required", "2FA code required", detail));
    };
    let hash = sha256_hex(code.as_bytes());
    let is_same = |known: &String| equal_in_constant_time(known.as_bytes(), hash.as_bytes());
    if factor.recovery_hashes.iter().any(is_same) {
        let mut draft = user.to_draft();
        if let Some(factor) = &mut draft.spec.second_factor {
            factor.recovery_hashes.retain(|known| !is_same(known));
        }
        // If two requests use the same code, the revision check rejects one of them.
        return store(call, user, AnyDraft::User(draft), "used a recovery code").await;
    }
    // The caller knows the password, so limit TOTP attempts per user. Recovery codes still work while that limit is
    // reached. The key is not a valid username, so it cannot collide with one.
    let counted = format!("(code) {}", user.uid);
    let attempt = call.app.throttle.attempt(&counted, &user.uid, now_ms());
    attempt.map_err(too_many)?;
    let sealed = factor.secret_sealed.as_ref();
    let secret = sealed.map(|sealed| call.app.store.keys().open(sealed)).transpose();
    let secret = secret.map_err(Failure::internal)?;
    let step = secret.and_then(|secret| totp::matching_step(&secret, &code, now_ms()));
    let Some(step) = step else {
        // Base32 encodes 5 bits per character.
        let is_recovery_code = code.len() == RECOVERY_BYTES * 8 / 5;
        return Err(if is_recovery_code { wrong_recovery_code() } else { wrong_code(401) });
    };
    mark_used(call, user, step).await?;
    call.app.throttle.succeeded(&counted, &user.uid);
    Ok(())
}

/// Marks the code for a time step as used on all nodes.
pub(super) async fn mark_used(call: &Call, user: &User, step: u64) -> Answer<()> {
    let now_ms = now_ms();
    let expires_at_ms = now_ms + USED_CODE_TTL_MS;
    let id = sha256_hex(format!("totp {} {step}", user.uid).as_bytes());
    if !call.app.state::<UsedCodes>().use_once(&id, expires_at_ms, now_ms) {
        return Err(Rejection::AlreadyUsed.into());
    }
    let mut command = call.command(CommandBody::UseOnce { id, expires_at_ms })?;
    // An idempotency key would allow the replay that this command prevents.
    command.idempotency = None;
    command.origin.actor.clone_from(&user.name);
    match call.app.store.propose(command).await {
        Ok(Outcome::Applied { .. }) => Ok(()),
        Ok(Outcome::Replayed { .. }) => Err(Rejection::AlreadyUsed.into()),
        Ok(Outcome::Rejected { rejection }) => Err(rejection.into()),
        Err(error @ ProposeError::NoQuorum { .. }) => {
            tracing::warn!(%error, user = user.name, "no quorum: use of a 2FA code was recorded on this node only");
            Ok(())
        }
        Err(error) => Err(error.into()),
    }
}

/// Normalizes a code for comparison: removes whitespace and hyphens, and converts it to uppercase.
pub(super) fn normalize_code(code: &str) -> String {
    let plain = code.chars().filter(|c| !c.is_whitespace() && *c != '-');
    plain.map(|c| c.to_ascii_uppercase()).collect()
}

/// A new recovery code, such as `ABCD-EFGH-IJKL-MNOP`.
pub(super) fn recovery_code() -> String {
    let random: [u8; RECOVERY_BYTES] = rand::random();
    let text: Vec<char> = totp::base32(&random).chars().collect();
    let groups: Vec<String> = text.chunks(4).map(|group| group.iter().collect()).collect();
    groups.join("-")
}

fn wrong_recovery_code() -> Failure {
    let detail = message!(
        "auth.recovery_code_invalid",
        "the recovery code is incorrect or was already used; each code works once"
    );
    Failure::new(401, "code_invalid", "Invalid code", detail)
}

pub(super) fn wrong_code(status: u16) -> Failure {
    let detail = message!(
        "auth.code_invalid",
        "the code is incorrect or has expired; check the clock of your authenticator device"
    );
    Failure::new(status, "code_invalid", "Invalid code", detail)
}

//! Sessions: signed values that every node of the cluster understands.
//!
//! Nothing is stored: a session is a list of claims with a signature (HMAC-SHA256 with a key that
//! only the cluster's nodes have). It dies with its time, with its user, with the user's password
//! hash, and when it is revoked. ADR 6 says why.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use aws_lc_rs::hmac;
use axum::http::{HeaderMap, header};
use ballast_model::limits::{REVOKED_SESSION_MAX_COUNT, SIGN_IN_LIFETIME_MAX_S};
use ballast_model::{
    AnyDraft, CommandBody, Edit, Precondition, Role, Scope, Snapshot, State, UserSpec, hex,
};
use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::{Deserialize, Serialize};

use crate::base::crypto::{equal_in_constant_time, random_id};
use crate::credentials::password;

/// How long a session lasts, in ms (12 h).
pub(crate) const SESSION_LIFETIME_MS: u64 = 12 * 60 * 60 * 1_000;
/// The cookie of a session, to which each cluster adds its own mark. The prefix makes browsers insist on `Secure`, `/`
/// and the whole host (draft-ietf-httpbis-rfc6265bis §4.1.3.2).
pub(crate) const COOKIE: &str = "__Host-ballast-session";
/// Most sessions that this node remembers as ended although the log does not say so.
const LOCALLY_REVOKED_MAX_COUNT: usize = 10_000;
/// Most sessions of one user that are in the log as ended, so that nobody takes all places.
const REVOKED_PER_USER_MAX_COUNT: usize = 1_000;
/// How far clocks of nodes may be apart, in ms (1 h), without a session that was ended being good again somewhere.
const CLOCKS_APART_MAX_MS: u64 = 60 * 60 * 1_000;
/// Longest `name@provider` whose sessions are ended all at once, in bytes.
const PERSON_MAX_BYTES: usize = 512;
/// Which form of claims is written; others are not accepted.
const CLAIMS_VERSION: u8 = 1;
/// How long the mark of a cluster's cookies is.
const MARK_CHARS: usize = 12;

/// What a session says of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Claims {
    version: u8,
    /// Starts with the digest of the user's name.
    pub(crate) id: String,
    pub(crate) user: String,
    pub(crate) expires_at_ms: u64,
    /// Keyed digest of the user's password hash, so that a new password ends the session.
    password: String,
    /// Where the user is from, if not from here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) provider: Option<FromProvider>,
}

/// The user of an identity provider, as signing in found them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct FromProvider {
    /// The provider.
    pub(crate) name: String,
    /// Its revision: whatever is changed of a provider ends the sessions that it opened.
    pub(crate) revision: u64,
    /// The index of the configuration by which the user was let in: all sessions end up to one.
    #[serde(default)]
    pub(crate) index: u64,
    /// What the provider calls the user for good.
    pub(crate) subject: String,
    pub(crate) role: Role,
    /// The labels that the user is limited to.
    #[serde(default, skip_serializing_if = "Scope::is_unlimited")]
    pub(crate) scope: Scope,
}

impl FromProvider {
    /// What a local user would be who may do the same.
    pub(crate) fn account(&self) -> UserSpec {
        UserSpec { role: self.role, scope: self.scope.clone(), ..UserSpec::default() }
    }
}

/// Makes sessions and checks them.
pub(crate) struct Sessions {
    key: hmac::Key,
    /// What this cluster's cookies are told by.
    mark: String,
    locally_revoked: Mutex<BTreeMap<String, u64>>,
}

impl Sessions {
    pub(crate) fn new(key: &[u8; 32]) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, key);
        let mark = digest(&key, "cookie", "")[..MARK_CHARS].to_owned();
        Self { key, mark, locally_revoked: Mutex::default() }
    }

    /// What this cluster's cookies are told by: browsers send a host's cookies to all its ports, where other clusters
    /// may be.
    pub(crate) fn mark(&self) -> &str {
        &self.mark
    }

    /// `Set-Cookie` that keeps a session, or drops it where `value` is empty. Clients of earlier versions know the name
    /// without a mark, and look at the first alone.
    pub(crate) fn cookies(&self, value: &str) -> [String; 2] {
        let max_age_s = if value.is_empty() { 0 } else { SESSION_LIFETIME_MS / 1_000 };
        let set = |name: &str| {
            format!(
                "{name}={value}; Path=/; Max-Age={max_age_s}; HttpOnly; Secure; SameSite=Strict"
            )
        };
        [set(COOKIE), set(&marked(COOKIE, &self.mark))]
    }

    /// A new session of `user`, whose password has this hash: its claims and its value.
    pub(crate) fn open(&self, user: &str, password_hash: &str, now_ms: u64) -> (Claims, String) {
        let claims = Claims {
            version: CLAIMS_VERSION,
            id: format!("{}{}", self.digest("user", user), random_id()),
            user: user.to_owned(),
            expires_at_ms: now_ms + SESSION_LIFETIME_MS,
            password: self.digest("password", password_hash),
            provider: None,
        };
        let value = self.signed(&claims);
        (claims, value)
    }

    /// A new session of somebody whom an identity provider has vouched for.
    pub(crate) fn open_from(
        &self,
        user: &str,
        provider: FromProvider,
        expires_at_ms: u64,
    ) -> (Claims, String) {
        let claims = Claims {
            version: CLAIMS_VERSION,
            id: format!("{}{}", self.digest("user", user), random_id()),
            user: user.to_owned(),
            expires_at_ms,
            password: String::new(),
            provider: Some(provider),
        };
        let value = self.signed(&claims);
        (claims, value)
    }

    fn signed(&self, claims: &Claims) -> String {
        // A struct of strings and numbers always has a JSON form.
        let body = serde_json::to_vec(claims).unwrap_or_default();
        let signature = hmac::sign(&self.key, &body);
        let encode = |bytes: &[u8]| URL_SAFE_NO_PAD.encode(bytes);
        format!("{}.{}", encode(&body), encode(signature.as_ref()))
    }

    /// The claims of a session that is signed by this cluster and still good.
    pub(crate) fn verify(&self, value: &str, snapshot: &Snapshot, now_ms: u64) -> Option<Claims> {
        let (body, signature) = value.split_once('.')?;
        let body = URL_SAFE_NO_PAD.decode(body).ok()?;
        let signature = URL_SAFE_NO_PAD.decode(signature).ok()?;
        hmac::verify(&self.key, &body, &signature).ok()?;
        let claims: Claims = serde_json::from_slice(&body).ok()?;
        let is_good = claims.version == CLAIMS_VERSION
            && claims.expires_at_ms > now_ms
            && self.user_stands_by(&claims, snapshot)
            && !snapshot.state.cluster.revoked_sessions.contains_key(&claims.id)
            && !self.revoked().contains_key(&claims.id);
        is_good.then_some(claims)
    }

    /// What the console has to send with every change, so that other sites can't make the browser
    /// do one.
    pub(crate) fn csrf_token(&self, claims: &Claims) -> String {
        self.digest("csrf", &claims.id)
    }

    /// Ends a session on this node at once, whether or not the log can be written.
    pub(crate) fn revoke(&self, claims: &Claims, now_ms: u64) {
        let mut revoked = self.revoked();
        revoked.retain(|_, expires_at_ms| *expires_at_ms > now_ms);
        if revoked.len() >= LOCALLY_REVOKED_MAX_COUNT {
            // The one that ends by itself soonest is forgotten.
            let soonest = revoked.iter().min_by_key(|(_, at_ms)| **at_ms);
            if let Some(soonest) = soonest.map(|(id, _)| id.clone()) {
                revoked.remove(&soonest);
            }
        }
        revoked.insert(claims.id.clone(), claims.expires_at_ms);
    }

    /// What ends a session on all nodes. Where there is no room to remember it as ended, all sessions of its
    /// user end.
    pub(crate) fn ending(&self, claims: &Claims, state: &State, now_ms: u64) -> CommandBody {
        let revoked = state.cluster.revoked_sessions.iter();
        let revoked = revoked.filter(|(_, expires_at_ms)| **expires_at_ms > now_ms);
        let user = self.digest("user", &claims.user);
        let (own, others): (Vec<_>, Vec<_>) = revoked.partition(|(id, _)| id.starts_with(&user));
        let is_full = own.len() >= REVOKED_PER_USER_MAX_COUNT
            || own.len() + others.len() >= REVOKED_SESSION_MAX_COUNT;
        let all = if is_full { end_all(&claims.user, state, now_ms) } else { None };
        all.unwrap_or_else(|| {
            // A node whose clock is behind would let it in again.
            let expires_at_ms = claims.expires_at_ms.saturating_add(CLOCKS_APART_MAX_MS);
            let id = claims.id.clone();
            CommandBody::RevokeSession { id, expires_at_ms }
        })
    }

    fn user_stands_by(&self, claims: &Claims, snapshot: &Snapshot) -> bool {
        if let Some(from) = &claims.provider {
            let provider = snapshot.state.config.identity_providers.get(&from.name);
            let ended = snapshot.state.cluster.ended_people.get(&claims.user.to_lowercase());
            return provider.is_some_and(|it| it.revision == from.revision && !it.spec.disabled)
                && ended.is_none_or(|ended| from.index >= ended.index);
        }
        let Some(user) = snapshot.state.config.users.get(&claims.user) else { return false };
        let digest = self.digest("password", user.spec.password_hash.as_deref().unwrap_or(""));
        !user.spec.disabled && equal_in_constant_time(digest.as_bytes(), claims.password.as_bytes())
    }

    fn digest(&self, purpose: &str, text: &str) -> String {
        digest(&self.key, purpose, text)
    }

    fn revoked(&self) -> std::sync::MutexGuard<'_, BTreeMap<String, u64>> {
        self.locally_revoked.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn digest(key: &hmac::Key, purpose: &str, text: &str) -> String {
    let tag = hmac::sign(key, format!("{purpose}\0{text}").as_bytes());
    hex::encode(&tag.as_ref()[..16])
}

/// What ends all sessions of a user: of a local one, or of an identity provider's, called `name@provider`. None where
/// there is no such user or provider.
pub(crate) fn end_all(name: &str, state: &State, now_ms: u64) -> Option<CommandBody> {
    let Some(user) = state.config.users.get(name) else {
        let (person, provider) = name.rsplit_once('@')?;
        state.config.identity_providers.get(provider)?;
        if person.is_empty() || name.len() > PERSON_MAX_BYTES {
            return None;
        }
        let longest_ms = u64::from(SIGN_IN_LIFETIME_MAX_S) * 1_000 + CLOCKS_APART_MAX_MS;
        let expires_at_ms = now_ms.saturating_add(longest_ms);
        return Some(CommandBody::EndSessions { user: name.to_lowercase(), expires_at_ms });
    };
    let mut draft = user.to_draft();
    draft.spec.password_hash = Some(password::renamed(user.spec.password_hash.as_deref()?)?);
    let edit = Edit::put(AnyDraft::User(draft), random_id());
    Some(CommandBody::Edit { edits: vec![edit.only_if(Precondition::Revision(user.revision))] })
}

/// The name of a cluster's own cookie.
pub(crate) fn marked(name: &str, mark: &str) -> String {
    format!("{name}-{mark}")
}

/// What a request's cookies of that name hold: the cluster's own first, then the one without a mark, which may be
/// another cluster's.
pub(crate) fn from_cookies<'a>(
    headers: &'a HeaderMap,
    name: &str,
    mark: &str,
) -> impl Iterator<Item = &'a str> + use<'a> {
    let names = [marked(name, mark), name.to_owned()];
    names.into_iter().filter_map(move |name| cookie(headers, &name))
}

fn cookie<'a>(headers: &'a HeaderMap, wanted: &str) -> Option<&'a str> {
    let lines = headers.get_all(header::COOKIE).iter().filter_map(|value| value.to_str().ok());
    let pairs = lines.flat_map(|line| line.split(';'));
    let mut pairs = pairs.filter_map(|pair| pair.trim().split_once('='));
    pairs.find_map(|(name, value)| (name == wanted).then_some(value))
}

#[cfg(test)]
mod tests;

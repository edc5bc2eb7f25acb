//! Credential sets as workers see them.
//!
//! Invariant: filters hold a slot, not a copy. A revoked credential therefore stops working with the next request, even
//! on a virtual server that keeps an older configuration.

use std::collections::{BTreeMap, HashMap};
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};

use arc_swap::{ArcSwap, ArcSwapOption};
use aws_lc_rs::{digest, hmac};
use ballast_model::{Config, CredentialSetSpec, Resource, hex};
use subtle::ConstantTimeEq as _;

use super::hashes;
use super::throttle::Throttle;

pub(super) type Slot = ArcSwap<Credentials>;

/// The credential sets of a node.
#[derive(Debug, Default)]
pub struct CredentialStore {
    /// By name. Workers never take this lock.
    slots: Mutex<BTreeMap<String, Arc<Slot>>>,
    pub(super) throttle: Arc<Throttle>,
}

impl CredentialStore {
    /// Brings the sets that filters use up to date. Call it with every configuration that the node serves.
    pub fn update(&self, config: &Config) {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner).retain(|name, slot| {
            let (resource, previous) = (config.credential_sets.get(name), slot.load());
            if resource != previous.source.as_ref() {
                let compiled = resource.map(|it| Credentials::compile(it, &previous));
                slot.store(Arc::new(compiled.unwrap_or_default()));
            }
            resource.is_some()
        });
    }

    pub(super) fn slot(&self, config: &Config, name: &str) -> Result<Arc<Slot>, String> {
        let resource = config.credential_sets.get(name);
        let resource = resource.ok_or_else(|| format!("credential set {name} does not exist"))?;
        let mut slots = self.slots.lock().unwrap_or_else(PoisonError::into_inner);
        let compile =
            || Slot::from_pointee(Credentials::compile(resource, &Credentials::default()));
        Ok(Arc::clone(slots.entry(name.to_owned()).or_insert_with(|| Arc::new(compile()))))
    }
}

/// One revision of a credential set.
#[derive(Default)]
pub(super) struct Credentials {
    source: Option<Arc<Resource<CredentialSetSpec>>>,
    users: HashMap<String, Arc<User>>,
    /// The same users, in the order of the configuration.
    decoys: Vec<Arc<User>>,
    /// By SHA-256 hash. The time of a lookup reveals nothing useful, because a client cannot choose a hash.
    keys: HashMap<String, Key>,
}

pub(super) struct Key {
    pub(super) name: String,
    pub(super) expires_at_ms: Option<u64>,
}

impl Credentials {
    /// Users whose hash is unchanged keep their verified password.
    fn compile(resource: &Arc<Resource<CredentialSetSpec>>, previous: &Self) -> Self {
        let mut compiled = Self { source: Some(Arc::clone(resource)), ..Self::default() };
        for spec in &resource.spec.users {
            let Some(hash) = &spec.password_hash else { continue };
            let known = previous.users.get(&spec.name).filter(|user| user.hash == *hash).cloned();
            let user = known.unwrap_or_else(|| Arc::new(User::new(hash)));
            compiled.decoys.push(Arc::clone(&user));
            compiled.users.insert(spec.name.clone(), user);
        }
        for spec in &resource.spec.api_keys {
            let key = Key { name: spec.name.clone(), expires_at_ms: spec.expires_at_ms };
            compiled.keys.extend(spec.secret_sha256.clone().map(|hash| (hash, key)));
        }
        compiled
    }

    /// The user called `name` and true. For an unknown name, another user and false: checking that user's hash makes the
    /// name as slow as a real one. Every node picks the same decoy for a name, and clients cannot predict which.
    pub(super) fn user_or_decoy(&self, name: &str) -> Option<(Arc<User>, bool)> {
        let tag = self.decoys.first()?.tag(name.as_bytes());
        let number = tag.as_ref().iter().take(3).fold(0, |sum, byte| sum << 8 | usize::from(*byte));
        let decoy = &self.decoys[number % self.decoys.len()];
        let user = self.users.get(name);
        Some((Arc::clone(user.unwrap_or(decoy)), user.is_some()))
    }

    pub(super) fn contains(&self, name: &str, user: &Arc<User>) -> bool {
        self.users.get(name).is_some_and(|current| Arc::ptr_eq(current, user))
    }

    pub(super) fn key(&self, secret: &[u8]) -> Option<&Key> {
        self.keys.get(&hex::encode(digest::digest(&digest::SHA256, secret)))
    }
}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Credentials({} users, {} keys)", self.users.len(), self.keys.len())
    }
}

pub(super) struct User {
    hash: String,
    /// A fast hash of the last correct password. With one entry per user, wrong guesses can evict nothing.
    verified: ArcSwapOption<hmac::Tag>,
}

impl User {
    fn new(hash: &str) -> Self {
        Self { hash: hash.to_owned(), verified: ArcSwapOption::empty() }
    }

    /// Whether `password` is known to be correct. Fast, and constant in time.
    pub(super) fn has_verified(&self, password: &[u8]) -> bool {
        let tag = self.tag(password);
        self.verified
            .load()
            .as_deref()
            .is_some_and(|known| known.as_ref().ct_eq(tag.as_ref()).into())
    }

    /// Checks `password` against the slow hash. A decoy (`is_known` is false) does the work, and never matches.
    pub(super) fn verify(&self, password: &[u8], is_known: bool) -> bool {
        let is_valid = hashes::verify(password, &self.hash) & is_known;
        if is_valid {
            self.verified.store(Some(Arc::new(self.tag(password))));
        }
        is_valid
    }

    fn tag(&self, data: &[u8]) -> hmac::Tag {
        hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, self.hash.as_bytes()), data)
    }
}

//! The keyed identities of a pool's members. They are computed lazily, because most pools have no persistence and a
//! large configuration has many members.
//!
//! Invariant: no thread waits while another computes an identity. Both compute the same value.

use std::sync::{Arc, OnceLock};

use super::{CookieTag, MemberKey, PersistenceKey};

/// The key and UID from which the identities of a pool and its members are derived.
#[derive(Debug)]
pub(crate) struct PoolIdentity {
    key: Arc<PersistenceKey>,
    pool_uid: String,
    cookie_tag: OnceLock<CookieTag>,
}

impl PoolIdentity {
    pub(crate) fn new(key: &Arc<PersistenceKey>, pool_uid: &str) -> Self {
        let (key, pool_uid) = (Arc::clone(key), pool_uid.to_owned());
        Self { key, pool_uid, cookie_tag: OnceLock::new() }
    }

    pub(crate) fn cookie_tag(&self) -> CookieTag {
        get_or_compute(&self.cookie_tag, || self.key.cookie_tag(&self.pool_uid))
    }
}

/// The identity of one member.
#[derive(Debug)]
pub(crate) struct MemberIdentity {
    key: OnceLock<MemberKey>,
    pool: Arc<PoolIdentity>,
    name: Arc<str>,
}

impl MemberIdentity {
    pub(crate) fn new(pool: &Arc<PoolIdentity>, name: &Arc<str>) -> Self {
        Self { key: OnceLock::new(), pool: Arc::clone(pool), name: Arc::clone(name) }
    }

    pub(crate) fn key(&self) -> MemberKey {
        get_or_compute(&self.key, || self.pool.key.member_key(&self.pool.pool_uid, &self.name))
    }
}

/// Returns the cached value, or computes it with `make` and caches it. `make` runs outside the lock.
fn get_or_compute<T: Copy>(held: &OnceLock<T>, make: impl FnOnce() -> T) -> T {
    match held.get() {
        Some(value) => *value,
        None => {
            let value = make();
            *held.get_or_init(|| value)
        }
    }
}

//! Keyed member identities, and the cookie that carries one.
//!
//! A cookie names a member by a 128-bit MAC over pool and member, so that it shows neither address
//! nor position, means the same on every node of the cluster, and stays good across any change that
//! keeps pool and member. Whatever else a client sends is ignored.
//!
//! So a failover costs no persistence, and nodes need not tell each other of sessions. A persistence
//! that remembers (by source address, say) yields a [`MemberKey`] as well, from a [table] that the
//! nodes feed each other with; what follows, [`Pool::index_of`](crate::Pool::index_of), is the same.

use std::collections::BTreeMap;
use std::fmt;

use aws_lc_rs::hmac;

pub mod client;
pub(crate) mod group;
pub(crate) mod identity;
pub mod table;

use crate::failback::ActiveMember;
use client::ClientHasher;

/// The key under which member identities are made: derived from the cluster's key. And which node
/// makes them, for what it tells others.
pub struct PersistenceKey {
    key: hmac::Key,
    client_hasher: ClientHasher,
    node_id: u64,
    /// By pool uid.
    active_members: BTreeMap<String, ActiveMember>,
}

impl PersistenceKey {
    /// Takes 32 bytes that every node of the cluster derives alike and nobody else knows.
    pub fn new(bytes: &[u8; 32]) -> Self {
        let key = hmac::Key::new(hmac::HMAC_SHA256, bytes);
        let tag = hmac::sign(&key, b"ballast client v1\0");
        let mut client_key = [0; 16];
        client_key.copy_from_slice(&tag.as_ref()[..16]);
        let client_hasher = ClientHasher::new(&client_key);
        Self { key, client_hasher, node_id: 0, active_members: BTreeMap::new() }
    }

    /// The same in the hands of that node.
    #[must_use]
    pub fn of_node(self, node_id: u64) -> Self {
        Self { node_id, ..self }
    }

    /// Adds the active members that the node stored before it restarted, by pool uid. Pools start with them, so that
    /// not even the first connection fails back.
    #[must_use]
    pub fn with_active_members(self, active_members: BTreeMap<String, ActiveMember>) -> Self {
        Self { active_members, ..self }
    }

    pub(crate) fn active_member(&self, pool_uid: &str) -> Option<ActiveMember> {
        self.active_members.get(pool_uid).copied()
    }

    pub(crate) fn node_id(&self) -> u64 {
        self.node_id
    }

    /// Makes the keys of clients in persistence tables.
    pub(crate) fn client_hasher(&self) -> ClientHasher {
        self.client_hasher.clone()
    }

    /// What tells the pool's cookie from others of the same name.
    pub(crate) fn cookie_tag(&self, pool_uid: &str) -> CookieTag {
        let mut context = hmac::Context::with_key(&self.key);
        context.update(b"ballast cookie v1\0");
        context.update(pool_uid.as_bytes());
        let mut key = MemberKey::default();
        key.0.copy_from_slice(&context.sign().as_ref()[..MEMBER_KEY_BYTES]);
        let mut tag = [0; COOKIE_TAG_BYTES];
        tag.copy_from_slice(&CookieCodec::encode(key).as_bytes()[..COOKIE_TAG_BYTES]);
        CookieTag(tag)
    }

    /// The identity of a member; `pool_uid` is never used again, unlike a pool's name.
    pub fn member_key(&self, pool_uid: &str, member_name: &str) -> MemberKey {
        let mut context = hmac::Context::with_key(&self.key);
        context.update(b"ballast member v1\0");
        // The length in front keeps ("a", "bc") and ("ab", "c") apart.
        context.update(&(pool_uid.len() as u64).to_be_bytes());
        context.update(pool_uid.as_bytes());
        context.update(member_name.as_bytes());
        let mut key = [0; MEMBER_KEY_BYTES];
        key.copy_from_slice(&context.sign().as_ref()[..MEMBER_KEY_BYTES]);
        MemberKey(key)
    }
}

impl fmt::Debug for PersistenceKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("PersistenceKey(..)")
    }
}

const MEMBER_KEY_BYTES: usize = 16;

/// The keyed identity of a member.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct MemberKey([u8; MEMBER_KEY_BYTES]);

impl MemberKey {
    /// As bytes, for other nodes.
    pub fn to_bytes(self) -> [u8; MEMBER_KEY_BYTES] {
        self.0
    }

    /// From bytes that another node sent.
    pub fn from_bytes(bytes: [u8; MEMBER_KEY_BYTES]) -> Self {
        Self(bytes)
    }

    /// Converts between a member's key and its value in a split's cookie. A value from another `epoch` names no member.
    #[must_use]
    pub fn masked(self, epoch: u64) -> Self {
        Self((u128::from_le_bytes(self.0) ^ u128::from(epoch)).to_le_bytes())
    }
}

impl fmt::Debug for MemberKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(CookieCodec::encode(*self).as_str())
    }
}

const COOKIE_TAG_BYTES: usize = 8;

/// What a pool's cookie is called besides its name, where one virtual server has several pools: a client
/// has a member in each.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct CookieTag([u8; COOKIE_TAG_BYTES]);

impl CookieTag {
    /// The tag of the cookie that records which pool a split chose. `split_id` identifies the split.
    pub fn of_split(split_id: u64) -> Self {
        let key = MemberKey(u128::from(split_id).to_le_bytes());
        let mut tag = [0; COOKIE_TAG_BYTES];
        tag.copy_from_slice(&CookieCodec::encode(key).as_bytes()[..COOKIE_TAG_BYTES]);
        Self(tag)
    }

    /// As text: hexadecimal digits.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Display for CookieTag {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&String::from_utf8_lossy(&self.0))
    }
}

/// The name of a persistence cookie: `BALLAST`, or `BALLAST-1f0c…` with a tag.
#[derive(Clone, Copy, Debug)]
pub struct CookieName<'a> {
    /// As it was declared.
    pub name: &'a str,
    /// For pools other than the virtual server's own.
    pub tag: Option<CookieTag>,
}

impl fmt::Display for CookieName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.tag {
            Some(tag) => write!(f, "{}-{tag}", self.name),
            None => f.write_str(self.name),
        }
    }
}

/// Writes and reads the value of a persistence cookie: 32 lowercase hexadecimal digits.
#[derive(Clone, Copy, Debug)]
pub struct CookieCodec;

impl CookieCodec {
    /// Length of every value, in bytes.
    pub const VALUE_BYTES: usize = 2 * MEMBER_KEY_BYTES;

    /// The value that names a member.
    pub fn encode(key: MemberKey) -> CookieValue {
        const DIGITS: &[u8; 16] = b"0123456789abcdef";
        let mut text = [0; Self::VALUE_BYTES];
        for (pair, byte) in text.as_chunks_mut::<2>().0.iter_mut().zip(key.0) {
            pair[0] = DIGITS[usize::from(byte >> 4)];
            pair[1] = DIGITS[usize::from(byte & 0xf)];
        }
        CookieValue(text)
    }

    /// The member that a value names; none where it is no such value. Double quotes around it (RFC
    /// 6265 §4.1.1) are accepted.
    pub fn parse(value: &[u8]) -> Option<MemberKey> {
        let value = value.strip_prefix(b"\"").and_then(|v| v.strip_suffix(b"\"")).unwrap_or(value);
        if value.len() != Self::VALUE_BYTES {
            return None;
        }
        let mut key = [0; MEMBER_KEY_BYTES];
        for (byte, pair) in key.iter_mut().zip(value.as_chunks::<2>().0.iter()) {
            *byte = nibble(pair[0])? << 4 | nibble(pair[1])?;
        }
        Some(MemberKey(key))
    }

    /// Finds the cookie of that name in the value of one `Cookie` header field and reads it.
    ///
    /// Where a client sends the name several times, the first value that is well formed counts.
    pub fn find(header: &[u8], name: CookieName<'_>) -> Option<MemberKey> {
        header.split(|b| *b == b';').find_map(|pair| {
            let mut rest = pair.trim_ascii().strip_prefix(name.name.as_bytes())?;
            if let Some(tag) = name.tag {
                rest = rest.strip_prefix(b"-")?.strip_prefix(tag.as_bytes())?;
            }
            Self::parse(rest.strip_prefix(b"=")?)
        })
    }

    /// Every persistence cookie called `name` in one `Cookie` header, with or without a tag, in order.
    pub fn all<'a>(
        header: &'a [u8],
        name: &'a str,
    ) -> impl Iterator<Item = (Option<CookieTag>, MemberKey)> + 'a {
        header.split(|b| *b == b';').filter_map(move |pair| Self::read(pair, name))
    }

    /// Reads one `name=value` pair of a `Cookie` header, if it is a persistence cookie called `name`.
    pub fn read(pair: &[u8], name: &str) -> Option<(Option<CookieTag>, MemberKey)> {
        let rest = pair.trim_ascii().strip_prefix(name.as_bytes())?;
        let (tag, rest) = match rest.strip_prefix(b"-") {
            Some(tagged) => {
                let (tag, rest) = tagged.split_first_chunk::<COOKIE_TAG_BYTES>()?;
                (Some(CookieTag(*tag)), rest)
            }
            None => (None, rest),
        };
        Some((tag, Self::parse(rest.strip_prefix(b"=")?)?))
    }
}

/// The text of a cookie's value.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CookieValue([u8; CookieCodec::VALUE_BYTES]);

impl CookieValue {
    /// As bytes.
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// As text.
    pub fn as_str(&self) -> &str {
        // Every byte is a hexadecimal digit, see `encode`.
        std::str::from_utf8(&self.0).unwrap_or_default()
    }
}

fn nibble(digit: u8) -> Option<u8> {
    match digit {
        b'0'..=b'9' => Some(digit - b'0'),
        b'a'..=b'f' => Some(digit - b'a' + 10),
        _ => None,
    }
}

#[cfg(test)]
mod tests;

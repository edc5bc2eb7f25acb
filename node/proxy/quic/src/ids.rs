//! Connection IDs that name their owner, and the keys for Retry tokens and stateless resets.
//!
//! ```text
//!   0x12 ‖ server ID (2) ‖ AES-128(process (4) ‖ worker (2) ‖ address tag (4) ‖ random (6))
//! ```
//! The first three bytes are those of QUIC-LB, so that a load balancer or the kernel can route by them. Other versions of
//! Ballast read this layout during an upgrade.
//!
//! Invariant: an ID is recognized only at the address that it was issued for. All nodes share the reset key, so a node that
//! does not own that address must not answer with the reset token of a live connection (RFC 9000 §21.11).

use std::net::{IpAddr, SocketAddr};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use aws_lc_rs::cipher::{
    AES_128, DecryptingKey, DecryptionContext, EncryptingKey, UnboundCipherKey,
};
use aws_lc_rs::error::Unspecified;
use aws_lc_rs::{hkdf, hmac, rand};
use ballast_l4_packet::quic::{LONG_HEADER, OWN_FIRST_BYTE};
use ballast_virtual_servers::tls::tickets::{QuicSecrets, TicketKeys};
use quinn_proto::crypto::{AeadKey, CryptoError, HandshakeTokenKey, HmacKey};
use quinn_proto::{ConnectionId, ConnectionIdGenerator};

const ID_BYTES: usize = 1 + OWN_FIRST_BYTE as usize;
const BLOCK_AT: usize = 3;
/// IDs are replaced long before their key is, which is kept for at least 16 hours.
const ID_LIFETIME: Duration = Duration::from_secs(3_600);
/// In place of the worker: the ID is from a Retry packet, and any worker of any node may accept it.
const ANY_WORKER: u16 = u16::MAX;

/// The worker that has a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) struct Owner {
    pub(crate) server_id: u16,
    pub(crate) process: u32,
    pub(crate) worker: u16,
}

/// The keys of one worker. quinn requires them to be `Sync`; the lock is never contended.
#[derive(Clone)]
pub(crate) struct Ids(Arc<Mutex<State>>);

struct State {
    own: Owner,
    secrets: QuicSecrets,
    /// The cluster's, the newest first.
    keys: Vec<Key>,
    /// Used until a new cluster has its first key.
    local_key: Key,
    /// What the IDs that are issued next are for.
    address_tag: [u8; 4],
    is_for_retry: bool,
}

struct Key {
    encrypt: EncryptingKey,
    decrypt: DecryptingKey,
    reset: hmac::Key,
    token: hkdf::Prk,
}

impl Key {
    fn derive(secret: &[u8]) -> Result<Self, Unspecified> {
        let root = hmac::Key::new(hmac::HMAC_SHA256, secret);
        let derive = |label: &[u8]| hmac::sign(&root, label);
        let cipher = || UnboundCipherKey::new(&AES_128, &derive(b"id").as_ref()[..16]);
        Ok(Self {
            encrypt: EncryptingKey::ecb(cipher()?)?,
            decrypt: DecryptingKey::ecb(cipher()?)?,
            reset: hmac::Key::new(hmac::HMAC_SHA256, derive(b"reset").as_ref()),
            token: hkdf::Prk::new_less_safe(hkdf::HKDF_SHA256, derive(b"token").as_ref()),
        })
    }
}

impl State {
    fn keys(&self) -> impl Iterator<Item = &Key> {
        self.keys.iter().chain([&self.local_key])
    }

    fn newest(&self) -> &Key {
        self.keys.first().unwrap_or(&self.local_key)
    }

    /// The owner of an ID that was issued for the current address, and the key that it was made with.
    fn decode(&self, id: &[u8]) -> Option<(Owner, &Key)> {
        let [OWN_FIRST_BYTE, high, low, encrypted @ ..] = *id.first_chunk::<ID_BYTES>()? else {
            return None;
        };
        self.keys().find_map(|key| {
            let mut block = encrypted;
            key.decrypt.decrypt(&mut block, DecryptionContext::None).ok()?;
            let [p0, p1, p2, p3, w0, w1, t0, t1, t2, t3, ..] = block;
            let owner = Owner {
                server_id: u16::from_be_bytes([high, low]),
                process: u32::from_be_bytes([p0, p1, p2, p3]),
                worker: u16::from_be_bytes([w0, w1]),
            };
            ([t0, t1, t2, t3] == self.address_tag).then_some((owner, key))
        })
    }
}

impl Ids {
    pub(crate) fn new(own: Owner) -> Result<Self, Unspecified> {
        let mut secret = [0; 32];
        rand::fill(&mut secret)?;
        let (secrets, keys) = Default::default();
        let local_key = Key::derive(&secret)?;
        let state =
            State { own, secrets, keys, local_key, address_tag: [0; 4], is_for_retry: false };
        Ok(Self(Arc::new(Mutex::new(state))))
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Follows the rotation of the cluster's keys.
    pub(crate) fn refresh(&self, keys: &TicketKeys) {
        if !keys.has_quic_secrets(&self.state().secrets) {
            self.set_secrets(keys.quic_secrets());
        }
    }

    fn set_secrets(&self, secrets: QuicSecrets) {
        let mut state = self.state();
        state.keys = secrets.0.iter().filter_map(|secret| Key::derive(secret).ok()).collect();
        state.secrets = secrets;
    }

    /// Issues and recognizes IDs for `local` from now on. quinn does not say which connection an ID is for.
    pub(crate) fn select_address(&self, local: SocketAddr) {
        self.state().address_tag = address_tag(local);
    }

    /// Runs `retry`, whose IDs belong to no worker.
    pub(crate) fn for_retry<T>(&self, retry: impl FnOnce() -> T) -> T {
        self.state().is_for_retry = true;
        let result = retry();
        self.state().is_for_retry = false;
        result
    }

    /// Selects `local`, and returns the owner of a datagram that was sent there. None if its ID names no worker.
    pub(crate) fn owner(&self, datagram: &[u8], local: SocketAddr) -> Option<Owner> {
        let mut state = self.state();
        state.address_tag = address_tag(local);
        let id = match datagram {
            [first, id @ ..] if first & LONG_HEADER == 0 => id,
            [_, _, _, _, _, length, id @ ..] if usize::from(*length) == ID_BYTES => id,
            _ => return None,
        };
        state.decode(id).map(|(owner, _)| owner).filter(|owner| owner.worker != ANY_WORKER)
    }
}

/// A checksum of the address. Under encryption it also shows whether an ID was made with a key.
fn address_tag(local: SocketAddr) -> [u8; 4] {
    let bits = match local.ip() {
        IpAddr::V4(ip) => ip.to_bits().into(),
        IpAddr::V6(ip) => ip.to_bits(),
    };
    let mix =
        |hash: u64, word: u64| (hash.rotate_left(32) ^ word).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let hash = [local.port().into(), (bits >> 64) as u64, bits as u64].into_iter().fold(1, mix);
    ((hash >> 32) as u32).to_be_bytes()
}

impl ConnectionIdGenerator for Ids {
    fn generate_cid(&mut self) -> ConnectionId {
        let state = self.state();
        let Owner { server_id, process, worker } = state.own;
        let worker = if state.is_for_retry { ANY_WORKER } else { worker };
        let mut id = [OWN_FIRST_BYTE; ID_BYTES];
        id[1..BLOCK_AT].copy_from_slice(&server_id.to_be_bytes());
        let block = &mut id[BLOCK_AT..];
        block[..4].copy_from_slice(&process.to_be_bytes());
        block[4..6].copy_from_slice(&worker.to_be_bytes());
        block[6..10].copy_from_slice(&state.address_tag);
        let made =
            rand::fill(&mut block[10..]).and_then(|()| state.newest().encrypt.encrypt(block));
        debug_assert!(made.is_ok(), "aws-lc aborts without randomness, and the block is complete");
        ConnectionId::new(&id)
    }

    fn cid_len(&self) -> usize {
        ID_BYTES
    }

    fn cid_lifetime(&self) -> Option<Duration> {
        Some(ID_LIFETIME)
    }
}

/// The reset token of an ID is made with the key of that ID, so it survives a rotation.
impl HmacKey for Ids {
    fn sign(&self, id: &[u8], signature: &mut [u8]) {
        let state = self.state();
        let key = state.decode(id).map_or(&state.local_key, |(_, key)| key);
        HmacKey::sign(&key.reset, id, signature);
    }

    fn signature_len(&self) -> usize {
        hmac::HMAC_SHA256.digest_algorithm().output_len()
    }

    /// Only clients check reset tokens.
    fn verify(&self, _id: &[u8], _signature: &[u8]) -> Result<(), CryptoError> {
        Err(CryptoError)
    }
}

impl HandshakeTokenKey for Ids {
    fn aead_from_hkdf(&self, nonce: &[u8]) -> Box<dyn AeadKey> {
        // A Retry token lives for seconds, so it is from the newest key or the one before.
        let state = self.state();
        let keys = state.keys().take(2).map(|key| key.token.aead_from_hkdf(nonce));
        Box::new(TokenKeys(keys.collect()))
    }
}

/// Seals with the first key, and opens with any.
struct TokenKeys(Vec<Box<dyn AeadKey>>);

impl AeadKey for TokenKeys {
    fn seal(&self, data: &mut Vec<u8>, additional: &[u8]) -> Result<(), CryptoError> {
        self.0.first().ok_or(CryptoError)?.seal(data, additional)
    }

    fn open<'a>(&self, data: &'a mut [u8], additional: &[u8]) -> Result<&'a mut [u8], CryptoError> {
        for key in &self.0 {
            // A failed attempt overwrites its input.
            if let Ok(plain) = key.open(&mut data.to_vec(), additional) {
                let opened = &mut data[..plain.len()];
                opened.copy_from_slice(plain);
                return Ok(opened);
            }
        }
        Err(CryptoError)
    }
}

#[cfg(test)]
mod tests;

//! The keys with which locations accept each other's passes of the browser challenge.
//!
//! Invariant: the cluster's own challenge key is never shared. The shared key depends on the set of locations, so a location
//! that has been removed knows none that is still in use.

use std::sync::Arc;

use arc_swap::ArcSwapOption;
use aws_lc_rs::{constant_time, hmac};

const ID_DIGITS: usize = 8;

/// Empty unless the cluster has other locations.
#[derive(Debug, Default)]
pub struct LocationKeys(ArcSwapOption<Keys>);

#[derive(Debug)]
struct Keys {
    own: Key,
    others: Vec<Key>,
}

#[derive(Debug)]
struct Key {
    /// Starts each signature, so that a forged one costs one MAC however many locations there are.
    id: String,
    secret: hmac::Key,
}

impl LocationKeys {
    /// Sets the key that this cluster shares, and those that it has received.
    pub fn set(&self, own: Option<[u8; 32]>, others: &[[u8; 32]]) {
        let keys = own
            .map(|own| Keys { own: Key::new(&own), others: others.iter().map(Key::new).collect() });
        self.0.store(keys.map(Arc::new));
    }

    /// A signature in hexadecimal that the other locations accept, if there are any.
    pub fn sign(&self, message: &[u8]) -> Option<String> {
        self.0.load().as_ref().map(|keys| keys.own.sign(message))
    }

    /// Whether another location has signed `message`.
    pub fn verify(&self, message: &[u8], signature: &[u8]) -> bool {
        let keys = self.0.load();
        let mut others = keys.iter().flat_map(|it| &it.others);
        others.any(|key| {
            signature.starts_with(key.id.as_bytes())
                && constant_time::verify_slices_are_equal(key.sign(message).as_bytes(), signature)
                    .is_ok()
        })
    }
}

impl Key {
    fn new(bytes: &[u8; 32]) -> Self {
        let secret = hmac::Key::new(hmac::HMAC_SHA256, bytes);
        let mut id = mac(&secret, b"id");
        id.truncate(ID_DIGITS);
        Self { id, secret }
    }

    fn sign(&self, message: &[u8]) -> String {
        format!("{}{}", self.id, mac(&self.secret, message))
    }
}

fn mac(key: &hmac::Key, message: &[u8]) -> String {
    let tag = hmac::sign(key, message);
    format!("{:032x}", u128::from_be_bytes(std::array::from_fn(|at| tag.as_ref()[at])))
}

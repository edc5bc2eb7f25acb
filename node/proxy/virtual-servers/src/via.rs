//! What a virtual server is called in the requests that it forwards (`Via`, RFC 9110 §7.6.3).
//!
//! Invariant: it is the same on all nodes of a cluster, another for each virtual server of any cluster, and tells
//! nobody anything else.

use aws_lc_rs::digest;

/// What a virtual server is called, and what its marks are made with.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ViaName {
    /// The name, in hexadecimal.
    pub text: [u8; 8],
    /// Never leaves the node.
    pub key: u64,
}

impl ViaName {
    /// For the virtual server with that uid, which is random.
    pub fn new(uid: &str) -> Self {
        let hash = digest::digest(&digest::SHA256, uid.as_bytes());
        let (mut text, mut key) = ([0; 8], [0; 8]);
        for (digits, byte) in text.as_chunks_mut::<2>().0.iter_mut().zip(hash.as_ref()) {
            *digits = [byte >> 4, byte & 15].map(|digit| b"0123456789abcdef"[usize::from(digit)]);
        }
        key.copy_from_slice(&hash.as_ref()[8..16]);
        Self { text, key: u64::from_le_bytes(key) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_virtual_server_has_a_name_of_its_own_that_stays() {
        let name = ViaName::new("c0ffee");
        assert_eq!(name, ViaName::new("c0ffee"));
        assert!(name.text.iter().all(u8::is_ascii_hexdigit));
        let other = ViaName::new("c0ffef");
        assert!(name.text != other.text && name.key != other.key);
    }
}

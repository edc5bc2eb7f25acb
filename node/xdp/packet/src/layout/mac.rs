//! MAC addresses as keys of `OWN_MACS`.

use crate::bytes::{half, word};

/// A MAC address in one word, so that it takes one comparison.
#[repr(C)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Mac(pub u64);

impl Mac {
    /// Most addresses in `OWN_MACS`.
    pub const MAX_COUNT: u32 = 8_192;

    /// The address with these bytes.
    #[inline(always)]
    pub fn new(bytes: &[u8; 6]) -> Self {
        Self(u64::from(word::<0, _>(bytes)) | u64::from(half::<4, _>(bytes)) << 32)
    }

    /// Whether it is the virtual MAC of a VRRP router (RFC 9568 §7.3).
    #[inline(always)]
    pub const fn is_virtual(self) -> bool {
        let [family, _] = ((self.0 >> 32) as u16).to_ne_bytes();
        self.0 as u32 == u32::from_ne_bytes([0, 0, 0x5e, 0]) && matches!(family, 1 | 2)
    }
}

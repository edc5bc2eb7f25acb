//! TOTP codes (RFC 6238) with SHA-1, 6 digits and a 30 s time step, which every authenticator app supports.

use aws_lc_rs::hmac;

use crate::base::crypto::equal_in_constant_time;

/// Length of a time step, in seconds.
pub const STEP_S: u64 = 30;
/// Allowed clock drift of the authenticator in either direction, in time steps (RFC 6238 §5.2).
const TOLERATED_STEP_COUNT: u64 = 1;
/// Length of a secret in bytes, equal to the hash output size (RFC 4226 §4).
pub(crate) const SECRET_BYTES: usize = 20;
const ALPHABET: &[u8; 32] = b"ABCDEFGHIJKLMNOPQRSTUVWXYZ234567";

/// Returns the time step that `code` matches, if it is currently valid for `secret`.
pub(crate) fn matching_step(secret: &[u8], code: &str, now_ms: u64) -> Option<u64> {
    let now = now_ms / 1_000 / STEP_S;
    let steps = now.saturating_sub(TOLERATED_STEP_COUNT)..=now + TOLERATED_STEP_COUNT;
    let mut found = None;
    for step in steps {
        // Do not exit early, so that the timing does not reveal which step matched.
        if equal_in_constant_time(code_at(secret, step).as_bytes(), code.as_bytes()) {
            found = Some(step);
        }
    }
    found
}

/// Computes the code for a time step (RFC 4226 §5.3).
pub fn code_at(secret: &[u8], step: u64) -> String {
    let key = hmac::Key::new(hmac::HMAC_SHA1_FOR_LEGACY_USE_ONLY, secret);
    let tag = hmac::sign(&key, &step.to_be_bytes());
    let tag = tag.as_ref();
    let offset = usize::from(tag.last().copied().unwrap_or_default() & 0xf);
    let part = tag.iter().skip(offset).take(4);
    let number = part.fold(0_u32, |number, byte| (number << 8) | u32::from(*byte)) & 0x7fff_ffff;
    format!("{:06}", number % 1_000_000)
}

/// Encodes `bytes` as unpadded Base32 (RFC 4648 §6), the form that users type.
pub(crate) fn base32(bytes: &[u8]) -> String {
    let (mut text, mut held, mut bit_count) = (String::new(), 0_u32, 0);
    for byte in bytes {
        held = (held << 8) | u32::from(*byte);
        bit_count += 8;
        while bit_count >= 5 {
            bit_count -= 5;
            text.push(char::from(ALPHABET[(held >> bit_count) as usize & 31]));
        }
        held &= (1 << bit_count) - 1;
    }
    if bit_count > 0 {
        text.push(char::from(ALPHABET[(held << (5 - bit_count)) as usize & 31]));
    }
    text
}

/// Builds the `otpauth` URI that an authenticator app reads from a QR code.
pub(crate) fn uri(cluster: &str, user: &str, secret: &str) -> String {
    let issuer = percent_encoded(&format!("Ballast {cluster}"));
    let user = percent_encoded(user);
    format!("otpauth://totp/{issuer}:{user}?secret={secret}&issuer={issuer}")
}

fn percent_encoded(text: &str) -> String {
    let encode = |byte: u8| match byte {
        b'A'..=b'Z' | b'a'..=b'z' | b'0'..=b'9' | b'-' | b'.' | b'_' | b'~' => {
            char::from(byte).to_string()
        }
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(encode).collect()
}

#[cfg(test)]
mod tests;

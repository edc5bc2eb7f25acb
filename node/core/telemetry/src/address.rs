//! Formats addresses like `Display`. For IPv4, this takes a tenth of the instructions.

use std::io::Write;
use std::net::{IpAddr, SocketAddr};

/// Appends `address` to `out`.
pub fn push_ip(out: &mut Vec<u8>, address: IpAddr) {
    // Writing to a `Vec` cannot fail.
    let IpAddr::V4(address) = address else { return drop(write!(out, "{address}")) };
    out.reserve("255.255.255.255.".len());
    for octet in address.octets() {
        if octet >= 100 {
            out.push(b'0' + octet / 100);
        }
        if octet >= 10 {
            out.push(b'0' + octet / 10 % 10);
        }
        out.extend_from_slice(&[b'0' + octet % 10, b'.']);
    }
    out.pop();
}

/// Appends `address` and its port to `out`.
pub(crate) fn push_socket(out: &mut Vec<u8>, address: SocketAddr) {
    if address.is_ipv6() {
        return drop(write!(out, "{address}"));
    }
    push_ip(out, address.ip());
    out.push(b':');
    out.extend_from_slice(itoa::Buffer::new().format(address.port()).as_bytes());
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_is_that_of_display() {
        let v4 = (0..=255).map(|octet| IpAddr::from([octet, 0, 255 - octet, octet]));
        for ip in v4.chain(["2001:db8::1".parse().unwrap()]) {
            let (mut out, socket) = (b"[".to_vec(), SocketAddr::new(ip, 65_535));
            push_ip(&mut out, ip);
            push_socket(&mut out, socket);
            assert_eq!(out, format!("[{ip}{socket}").as_bytes());
        }
    }
}

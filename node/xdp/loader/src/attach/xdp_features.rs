//! Whether a driver can pass packets to and from other NICs in native XDP.
//!
//! Linux 6.3 and later report it as `xdp_features` (generic netlink family `netdev`). Before that, a short list of
//! drivers has to do. A driver that lacks the support drops redirected packets without any error.

use std::io;
use std::os::fd::OwnedFd;

use ballast_model::{Message, message};
use ballast_netlink::Link;
use rustix::net::{AddressFamily, RecvFlags, SendFlags, SocketType, netlink, recv, send, socket};

use super::{ethtool, offloads};

/// Bits of `xdp_features` (linux/netdev.h).
const BASIC: u64 = 1;
const REDIRECT: u64 = 1 << 1;
const NDO_XMIT: u64 = 1 << 2;

/// Drivers that run XDP but lack `XDP_REDIRECT` or cannot be its target, as `ethtool -i` names them.
const LIMITED_DRIVERS: [&str; 5] = ["ixgbevf", "mlx4_en", "nfp", "nfp_netvf", "nicvf"];

/// The generic netlink controller, its command and its attributes (linux/genetlink.h).
const CONTROLLER: u16 = 0x10;
const GET_FAMILY: u8 = 3;
const FAMILY_ID: u16 = 1;
const FAMILY_NAME: u16 = 2;
/// The same for the family `netdev`.
const GET_DEVICE: u8 = 1;
const DEVICE_INDEX: u16 = 1;
const XDP_FEATURES: u16 = 3;
/// The netlink header and the generic netlink header.
const HEADER_BYTES: usize = 20;

/// Why a device cannot exchange packets with other NICs in native XDP; none if it can, or if that is not known yet.
///
/// `is_running`: it has a native program and a carrier. Most drivers announce that they can be a target only then.
pub(crate) fn redirect_limit(link: &Link, links: &[Link], is_running: bool) -> Option<Message> {
    let drivers = || {
        let all = offloads::lower(link.index, links).into_iter().chain([link]);
        all.filter_map(|link| ethtool::driver(&link.name).ok()).collect()
    };
    judge(features(link.index).ok(), is_running, drivers)
}

fn judge(
    features: Option<u64>,
    is_running: bool,
    drivers: impl FnOnce() -> Vec<String>,
) -> Option<Message> {
    let lack = match features.filter(|features| features & BASIC != 0) {
        Some(features) if features & REDIRECT == 0 => {
            message!("kernel.no_redirect", "the driver does not support XDP_REDIRECT")
        }
        Some(features) if features & NDO_XMIT == 0 && is_running => {
            message!("kernel.no_redirect_target", "the driver cannot be the target of XDP_REDIRECT")
        }
        Some(_) => return None,
        None => {
            let driver = drivers().into_iter().find(|it| LIMITED_DRIVERS.contains(&it.as_str()))?;
            message!(
                "kernel.partial_redirect",
                "the driver {driver} does not fully support XDP_REDIRECT",
                driver
            )
        }
    };
    Some(message!(
        "kernel.redirect_needed",
        "{lack}, which is needed to forward packets between NICs",
        lack
    ))
}

fn features(interface: u32) -> io::Result<u64> {
    let socket = socket(AddressFamily::NETLINK, SocketType::RAW, Some(netlink::GENERIC))?;
    let family = query(&socket, (CONTROLLER, GET_FAMILY), (FAMILY_NAME, b"netdev\0"), FAMILY_ID)?;
    let device = (DEVICE_INDEX, &interface.to_ne_bytes()[..]);
    let features = query(&socket, (u16::from_ne_bytes(family), GET_DEVICE), device, XDP_FEATURES)?;
    Ok(u64::from_ne_bytes(features))
}

/// Sends a command with one attribute, and returns one attribute of the response.
fn query<const N: usize>(
    socket: &OwnedFd,
    (family, command): (u16, u8),
    (kind, value): (u16, &[u8]),
    wanted: u16,
) -> io::Result<[u8; N]> {
    let length = HEADER_BYTES + 4 + value.len().next_multiple_of(4);
    let mut request = (length as u32).to_ne_bytes().to_vec();
    request.extend(family.to_ne_bytes());
    request.extend((libc::NLM_F_REQUEST as u16).to_ne_bytes());
    // Sequence number and port, then command, version and padding.
    request.extend([0; 8]);
    request.extend([command, 1, 0, 0]);
    request.extend((4 + value.len() as u16).to_ne_bytes());
    request.extend(kind.to_ne_bytes());
    request.extend(value);
    request.resize(length, 0);
    send(socket, &request, SendFlags::empty())?;
    // The kernel has queued its response by the time that `send` returns.
    let mut response = [0; 8_192];
    let (received, _) = recv(socket, &mut response[..], RecvFlags::DONTWAIT)?;
    let value = attribute(&response[..received], family, wanted);
    value.and_then(|it| it.try_into().ok()).ok_or_else(|| io::ErrorKind::Unsupported.into())
}

/// An attribute of a response; none if the response is an error.
fn attribute(response: &[u8], family: u16, wanted: u16) -> Option<&[u8]> {
    let half = |bytes: &[u8], at: usize| Some(u16::from_ne_bytes(*bytes.get(at..)?.first_chunk()?));
    let mut rest = response.get(HEADER_BYTES..).filter(|_| half(response, 4) == Some(family))?;
    loop {
        let length = usize::from(half(rest, 0)?);
        let value = rest.get(4..length)?;
        if half(rest, 2)? == wanted {
            return Some(value);
        }
        rest = rest.get(length.next_multiple_of(4)..)?;
    }
}

#[cfg(test)]
mod tests;

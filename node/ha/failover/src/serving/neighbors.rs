//! Sends ARP requests or neighbor solicitations for the tests that are not run all the time.

use std::io;
use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use ballast_vrrp::announce::MacAddress;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::kernel::{Device, Echo, NeighbourSocket};
use crate::tracking::solicit::{self, Reply};

/// An Ethernet header and the standard MTU.
const FULL_FRAME_BYTES: usize = 14 + 1_500;
const REPLY_MAX_BYTES: usize = 128;
/// Frames that are read after the timeout.
const LATE_MAX_COUNT: usize = 256;

/// Sends the frame, and returns the MAC address in the first reply for `address` that `is_wanted`.
pub(super) async fn exchange(
    (device, address): (&Device, IpAddr),
    frame: &[u8],
    limit: Duration,
    is_wanted: impl Fn(&Reply) -> bool,
) -> io::Result<Option<MacAddress>> {
    let socket = NeighbourSocket::open(device, address)?;
    let take = |frame: &[u8]| solicit::reply(frame, address).filter(&is_wanted).map(|it| it.mac);
    let mut buffer = [0; REPLY_MAX_BYTES];
    let replies = async {
        match socket.send(frame) {
            // A full queue has dropped it, or the other end of a veth pair has.
            Err(error) if error.raw_os_error() == Some(libc::ENOBUFS) => return Ok(None),
            sent => sent?,
        }
        loop {
            let length = socket.next(&mut buffer).await?;
            if let Some(found) = take(&buffer[..length]) {
                return Ok(Some(found));
            }
        }
    };
    let found = timeout(limit, replies).await.unwrap_or_else(|_| {
        // A reply that arrived while this task waited for its turn was in time.
        let late = || socket.receive(&mut buffer).ok()?.map(|length| take(&buffer[..length]));
        Ok(std::iter::from_fn(late).take(LATE_MAX_COUNT).flatten().next())
    });
    // Closing a packet socket can block for many milliseconds.
    spawn_blocking(move || drop(socket));
    found
}

/// Does with ARP what [`echo`](crate::kernel::echo) does with pings, which a gateway may ignore. The second request is
/// padded to the full size, and goes only to the gateway.
pub(super) async fn arp_echo(
    device: &Device,
    gateway: Ipv4Addr,
    limit: Duration,
) -> io::Result<Echo> {
    let mut frame = solicit::probe(device, gateway.into()).map_err(io::Error::other)?;
    let (target, is_wanted) = ((device, gateway.into()), |reply: &Reply| reply.is_for_probe);
    let Some(mac) = exchange(target, &frame, limit, is_wanted).await? else {
        return Ok(Echo::None);
    };
    frame[..mac.len()].copy_from_slice(&mac);
    frame.resize(FULL_FRAME_BYTES, 0);
    Ok(exchange(target, &frame, limit, is_wanted).await?.map_or(Echo::Small, |_| Echo::Full))
}

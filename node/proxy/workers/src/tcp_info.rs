//! Reads what the kernel knows about a TCP connection.

use std::os::fd::{AsFd, AsRawFd};

/// The round-trip time. None after a handshake with a SYN cookie, which the kernel may not have timed.
pub(crate) fn rtt_us(socket: &impl AsFd) -> Option<u32> {
    read(socket).map(|it| it.tcpi_rtt).filter(|rtt_us| *rtt_us > 0)
}

/// The time since the last segment from the peer, in ms. None if the socket is not a TCP socket.
pub fn silent_ms(socket: &impl AsFd) -> Option<u32> {
    read(socket).map(|it| it.tcpi_last_ack_recv)
}

#[expect(unsafe_code, reason = "no safe wrapper has TCP_INFO")]
fn read(socket: &impl AsFd) -> Option<libc::tcp_info> {
    let mut length = size_of::<libc::tcp_info>() as libc::socklen_t;
    // SAFETY: all fields are integers, and the kernel writes at most `length` bytes.
    unsafe {
        let mut info: libc::tcp_info = std::mem::zeroed();
        let result = libc::getsockopt(
            socket.as_fd().as_raw_fd(),
            libc::IPPROTO_TCP,
            libc::TCP_INFO,
            (&raw mut info).cast(),
            &raw mut length,
        );
        (result == 0).then_some(info)
    }
}

//! What the kernel tells of changes of devices and addresses, without being asked.
//!
//! Invariant: it is news only where it differs from what was listed last; renewing a lease is none.

use std::collections::BTreeMap;
use std::io;
use std::os::fd::{AsFd, BorrowedFd};

use netlink_sys::{Socket, SocketAddr};

use super::decode::{self, Message};
use super::{Device, Link, receive};

/// Notices that are read before others have their turn; the rest waits for the next time.
const NOTICE_MAX_COUNT: usize = 1_024;
// rtnetlink(7): links, IPv4 and IPv6 addresses.
const GROUPS: u32 = 0x1 | 0x10 | 0x100;

/// Listens to the kernel; readable when there is something to [`Monitor::drain`].
#[derive(Debug)]
pub struct Monitor {
    socket: Socket,
    /// As they were listed last, without those of which there was news since: all of that is news.
    known: BTreeMap<u32, Device>,
    mtus: BTreeMap<u32, u32>,
}

impl Monitor {
    /// Opens it. Everything is news before the first list.
    ///
    /// # Errors
    /// What the kernel said.
    pub fn open() -> io::Result<Self> {
        let socket = Socket::new(libc::NETLINK_ROUTE)?;
        socket.bind(&SocketAddr::new(0, GROUPS))?;
        socket.set_nonblocking(true)?;
        Ok(Self { socket, known: BTreeMap::new(), mtus: BTreeMap::new() })
    }

    /// Takes note of a list. Of what changed after it was begun there is news, or was since.
    pub fn note(&mut self, devices: &[Device]) {
        self.known = devices.iter().map(|device| (device.index, device.clone())).collect();
    }

    /// Makes a change of these links' MTUs news too.
    pub fn note_mtus(&mut self, links: &[Link]) {
        self.mtus = links.iter().map(|link| (link.index, link.mtu)).collect();
    }

    /// Reads what the kernel told; whether there was any news.
    ///
    /// # Errors
    /// What the kernel said.
    pub fn drain(&mut self) -> io::Result<bool> {
        let mut is_news = false;
        for _ in 0..NOTICE_MAX_COUNT {
            match receive(&self.socket) {
                Ok(buffer) => {
                    for message in decode::messages(&buffer) {
                        is_news |= self.take(&message);
                    }
                }
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => break,
                // Notices were lost: something has changed.
                Err(error) if error.raw_os_error() == Some(libc::ENOBUFS) => {
                    self.known.clear();
                    is_news = true;
                }
                Err(error) => return Err(error),
            }
        }
        Ok(is_news)
    }

    /// Whether it is news; if so, all that comes of that device is, until it is listed again: a list that is
    /// being made may show it as it was in between.
    fn take(&mut self, message: &Message<'_>) -> bool {
        let news_of = self.news_of(message);
        if let Some(device) = news_of {
            self.known.remove(&device);
        }
        news_of.is_some()
    }

    /// The device that there is news of.
    fn news_of(&self, message: &Message<'_>) -> Option<u32> {
        match message.kind {
            libc::RTM_NEWADDR | libc::RTM_DELADDR => {
                let (index, address) = decode::address(message.body)?;
                let known = self.known.get(&index);
                let is_there = known.map(|device| device.addresses.contains(&address));
                (is_there != Some(message.kind == libc::RTM_NEWADDR)).then_some(index)
            }
            libc::RTM_NEWLINK => {
                let mut told = decode::device(message.body)?;
                let known = self.known.get(&told.index);
                let is_known = known.is_some_and(|known| {
                    told.addresses.clone_from(&known.addresses);
                    told == *known
                });
                let mtus = self.mtus.get(&told.index).zip(decode::mtu(message.body));
                let is_known = is_known && mtus.is_none_or(|(known, told)| *known == told);
                (!is_known).then_some(told.index)
            }
            libc::RTM_DELLINK => decode::device(message.body).map(|device| device.index),
            _ => None,
        }
    }
}

impl AsFd for Monitor {
    fn as_fd(&self) -> BorrowedFd<'_> {
        self.socket.as_fd()
    }
}

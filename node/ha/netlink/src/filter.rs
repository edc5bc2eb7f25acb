//! Programs that look at what comes to a device, as filters of its traffic (tc-bpf(8)): all there was before
//! Linux 6.6.
//!
//! Invariant: the filters of others stay as they are, and see a frame first.

use std::io;
use std::os::fd::{AsRawFd, BorrowedFd};

use netlink_packet_core::{NLM_F_CREATE, NLM_F_EXCL};
use netlink_packet_route::RouteNetlinkMessage;
use netlink_packet_route::tc::{
    TcAttribute, TcBpfFlags, TcFilterBpfOption, TcHandle, TcMessage, TcOption,
};

use super::Netlink;

/// The last ones to look, as far as people give priorities.
const PRIORITY: u32 = 0xfff0;
/// Filters of this priority on a device: those of groups that move at the same moment, and what killed
/// processes left.
const FILTER_MAX_COUNT: u32 = 1_024;

impl Netlink {
    /// Makes the place for filters of what comes to a device (a `clsact`), which stays. The kernel stops the
    /// device for a moment to do so, and drops what waits there to be sent.
    ///
    /// # Errors
    /// What the kernel said: without `CAP_NET_ADMIN`, or where it has no such filters.
    pub fn prepare_filters(&mut self, device: u32) -> io::Result<()> {
        let mut place = message(device, TcHandle::CLSACT, "clsact")?;
        place.header.handle = TcHandle::new(u16::MAX, 0);
        let request = RouteNetlinkMessage::NewQdisc(place);
        match self.tell(&request, NLM_F_CREATE | NLM_F_EXCL) {
            Err(error) if error.raw_os_error() == Some(libc::EEXIST) => Ok(()),
            other => other,
        }
    }

    /// Has a program look at what comes to a device, behind the filters that do already; the number by which it
    /// is removed.
    ///
    /// # Errors
    /// What the kernel said: without `CAP_NET_ADMIN`, or where no place was made for them.
    pub fn add_filter(&mut self, device: u32, program: BorrowedFd<'_>) -> io::Result<u32> {
        let descriptor = u32::try_from(program.as_raw_fd()).map_err(io::Error::other)?;
        for number in 1..=FILTER_MAX_COUNT {
            let mut filter = filter(device, number)?;
            filter.attributes.push(TcAttribute::Options(vec![
                TcOption::Bpf(TcFilterBpfOption::ProgFd(descriptor)),
                TcOption::Bpf(TcFilterBpfOption::ProgName("ballast".to_owned())),
                TcOption::Bpf(TcFilterBpfOption::Flags(TcBpfFlags::DirectAction)),
            ]));
            let request = RouteNetlinkMessage::NewFilter(filter);
            match self.tell(&request, NLM_F_CREATE | NLM_F_EXCL) {
                Err(error) if error.raw_os_error() == Some(libc::EEXIST) => {}
                other => return other.map(|()| number),
            }
        }
        Err(io::Error::from_raw_os_error(libc::EEXIST))
    }

    /// Removes a filter.
    ///
    /// # Errors
    /// What the kernel said.
    pub fn remove_filter(&mut self, device: u32, number: u32) -> io::Result<()> {
        let filter = filter(device, number)?;
        self.tell(&RouteNetlinkMessage::DelFilter(filter), 0)
    }
}

fn filter(device: u32, number: u32) -> io::Result<TcMessage> {
    let ingress = TcHandle::new(u16::MAX, TcHandle::MIN_INGRESS);
    let mut message = message(device, ingress, "bpf")?;
    message.header.handle = number.into();
    // Frames of every protocol (ETH_P_ALL), in the order of the network.
    message.header.info = PRIORITY << 16 | u32::from(3_u16.to_be());
    Ok(message)
}

fn message(device: u32, parent: TcHandle, kind: &str) -> io::Result<TcMessage> {
    let mut message = TcMessage::default();
    message.header.index = i32::try_from(device).map_err(io::Error::other)?;
    message.header.parent = parent;
    message.attributes.push(TcAttribute::Kind(kind.to_owned()));
    Ok(message)
}

//! The kernel's lock for changes of devices and addresses (RTNL), held for as long as a test needs it.
//!
//! ethtool ioctls read their argument under that lock. Here a part of it is on a page that userfaultfd(2)
//! withholds, so that the kernel waits for it with the lock in its hands.

use std::ffi::c_ulong;
use std::io;
use std::os::fd::{AsRawFd, FromRawFd, OwnedFd};
use std::thread::JoinHandle;

use rustix::event::{PollFd, PollFlags, Timespec, poll};
use socket2::{Domain, Socket, Type};

/// linux/userfaultfd.h, linux/sockios.h and linux/ethtool.h.
const UFFD_API: u64 = 0xaa;
const UFFDIO_API: c_ulong = 0xc018_aa3f;
const UFFDIO_REGISTER: c_ulong = 0xc020_aa00;
const REGISTER_MODE_MISSING: u64 = 1;
const SIOCETHTOOL: c_ulong = 0x8946;
const ETHTOOL_GSTRINGS: u32 = 0x1b;

const PAGE_BYTES: usize = 4_096;
const PATIENCE: Timespec = Timespec { tv_sec: 10, tv_nsec: 0 };

/// Holds the lock while it lives.
pub(crate) struct Rtnl {
    /// Closed, it gives the page.
    withheld: Option<OwnedFd>,
    holder: Option<JoinHandle<()>>,
}

impl Rtnl {
    /// Returns once the lock is held.
    pub(crate) fn hold() -> Self {
        let pages = map_two_pages();
        let withheld =
            withhold(pages + PAGE_BYTES).expect("this test needs userfaultfd: run it as root");
        let holder = std::thread::spawn(move || ask_ethtool(pages + PAGE_BYTES - size_of::<u32>()));
        let mut polled = [PollFd::new(&withheld, PollFlags::IN)];
        assert_eq!(poll(&mut polled, Some(&PATIENCE)).expect("poll"), 1, "the page is asked for");
        Self { withheld: Some(withheld), holder: Some(holder) }
    }
}

impl Drop for Rtnl {
    fn drop(&mut self) {
        self.withheld = None;
        let ended = self.holder.take().map(JoinHandle::join);
        assert!(matches!(ended, Some(Ok(()))), "it only asks");
    }
}

/// They stay for as long as the process.
fn map_two_pages() -> usize {
    let (bytes, anywhere) = (2 * PAGE_BYTES, std::ptr::null_mut());
    let protection = libc::PROT_READ | libc::PROT_WRITE;
    let flags = libc::MAP_PRIVATE | libc::MAP_ANONYMOUS;
    // SAFETY: new memory, at a place that the kernel chooses.
    let pages = unsafe { libc::mmap(anywhere, bytes, protection, flags, -1, 0) };
    assert_ne!(pages, libc::MAP_FAILED, "{}", io::Error::last_os_error());
    pages.expose_provenance()
}

/// Has whoever reads this page wait until the descriptor is closed.
fn withhold(page: usize) -> io::Result<OwnedFd> {
    // SAFETY: it takes flags alone, and returns a descriptor that nobody else has.
    let descriptor = unsafe {
        let descriptor = libc::syscall(libc::SYS_userfaultfd, libc::O_CLOEXEC | libc::O_NONBLOCK);
        let descriptor = i32::try_from(descriptor).ok().filter(|it| *it >= 0);
        OwnedFd::from_raw_fd(descriptor.ok_or_else(io::Error::last_os_error)?)
    };
    // struct uffdio_api, struct uffdio_register.
    let mut api = [UFFD_API, 0, 0];
    let mut register = [page as u64, PAGE_BYTES as u64, REGISTER_MODE_MISSING, 0];
    // SAFETY: both are live and as long as the numbers of the requests say.
    let results = unsafe {
        [
            libc::ioctl(descriptor.as_raw_fd(), UFFDIO_API, api.as_mut_ptr()),
            libc::ioctl(descriptor.as_raw_fd(), UFFDIO_REGISTER, register.as_mut_ptr()),
        ]
    };
    if results == [0, 0] { Ok(descriptor) } else { Err(io::Error::last_os_error()) }
}

/// Asks for something whose number, all that is read without the lock, is at the end of a page of its own.
fn ask_ethtool(argument: usize) {
    let socket = Socket::new(Domain::IPV4, Type::DGRAM, None).expect("a socket");
    let argument = std::ptr::with_exposed_provenance_mut::<u32>(argument);
    // SAFETY: the pages stay, nobody else uses them, and zeros are a valid ifreq.
    unsafe {
        argument.write(ETHTOOL_GSTRINGS);
        let mut request: libc::ifreq = std::mem::zeroed();
        for (to, from) in request.ifr_name.iter_mut().zip(*b"lo") {
            *to = from.cast_signed();
        }
        request.ifr_ifru.ifru_data = argument.cast();
        // Whatever it answers.
        libc::ioctl(socket.as_raw_fd(), SIOCETHTOOL, &raw mut request);
    }
}

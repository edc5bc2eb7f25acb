//! NIC settings through the ethtool ioctl (linux/ethtool.h).
//!
//! Invariant: a feature is changed only if it is on, and no other feature is touched.
#![expect(unsafe_code, reason = "NIC settings are reached by ioctl(2)")]

use std::io;
use std::os::fd::AsRawFd;
use std::sync::OnceLock;

use rustix::net::{AddressFamily, SocketType, socket};

const GET_DRIVER_INFO: u32 = 0x03;
const GET_STRINGS: u32 = 0x1b;
const GET_STRING_COUNT: u32 = 0x37;
const GET_FEATURES: u32 = 0x3a;
const SET_FEATURES: u32 = 0x3b;
/// The string set with the names of features.
const FEATURE_NAMES: u32 = 4;
/// The length of a feature's or driver's name, in words.
const NAME_WORDS: usize = 8;
/// The size of `struct ethtool_drvinfo`, in words.
const DRIVER_INFO_WORDS: usize = 49;

/// The name of a NIC's driver, as `ethtool -i` prints it.
pub(crate) fn driver(device: &str) -> io::Result<String> {
    let mut info = [0; DRIVER_INFO_WORDS];
    info[0] = GET_DRIVER_INFO;
    // SAFETY: the buffer has the size of the command's structure.
    unsafe { call(device, &mut info)? };
    Ok(text(&info[1..=NAME_WORDS]))
}

/// Whether a feature such as `rx-gro` is on. One that this kernel does not have is off.
pub(crate) fn is_on(device: &str, feature: &str) -> io::Result<bool> {
    let names = feature_names(device)?;
    let Some(bit) = names.iter().position(|name| name == feature) else { return Ok(false) };
    let block_count = names.len().div_ceil(32);
    // Each block: available, requested, active, never changed.
    let mut features = vec![0; 2 + 4 * block_count];
    features[..2].copy_from_slice(&[GET_FEATURES, block_count as u32]);
    // SAFETY: the kernel writes at most as many blocks as the second word says.
    unsafe { call(device, &mut features)? };
    Ok(features[2 + 4 * (bit / 32) + 2] & 1 << (bit % 32) != 0)
}

/// Turns a feature off. Returns whether it was on.
pub(crate) fn turn_off(device: &str, feature: &str) -> io::Result<bool> {
    let names = feature_names(device)?;
    let Some(bit) = names.iter().position(|name| name == feature) else { return Ok(false) };
    if !is_on(device, feature)? {
        return Ok(false);
    }
    let block_count = names.len().div_ceil(32);
    // Each block: which bits to change, and their values.
    let mut features = vec![0; 2 + 2 * block_count];
    features[..2].copy_from_slice(&[SET_FEATURES, block_count as u32]);
    features[2 + 2 * (bit / 32)] = 1 << (bit % 32);
    // SAFETY: the kernel reads as many blocks as the second word says.
    unsafe { call(device, &mut features)? };
    // A driver may keep a feature without returning an error.
    if is_on(device, feature)? {
        return Err(io::Error::other("the driver kept the feature enabled"));
    }
    Ok(true)
}

/// The names of features by bit number. They depend on the kernel's version, not on the device.
fn feature_names(device: &str) -> io::Result<&'static [String]> {
    static NAMES: OnceLock<Vec<String>> = OnceLock::new();
    if let Some(names) = NAMES.get() {
        return Ok(names);
    }
    let mask = (1_u64 << FEATURE_NAMES).to_ne_bytes();
    let half = |at: usize| u32::from_ne_bytes(std::array::from_fn(|byte| mask[at + byte]));
    let mut info = [GET_STRING_COUNT, 0, half(0), half(4), 0];
    // SAFETY: the kernel writes one count for the one bit of the mask.
    unsafe { call(device, &mut info)? };
    let count = info[4];
    let mut strings = vec![0; 3 + NAME_WORDS * count as usize];
    strings[..3].copy_from_slice(&[GET_STRINGS, FEATURE_NAMES, count]);
    // SAFETY: the number of features is a constant of the kernel, and the buffer has room for that many names.
    unsafe { call(device, &mut strings)? };
    Ok(NAMES.get_or_init(|| strings[3..].chunks(NAME_WORDS).map(text).collect()))
}

fn text(words: &[u32]) -> String {
    let bytes = words.iter().flat_map(|word| word.to_ne_bytes());
    bytes.take_while(|byte| *byte != 0).map(char::from).collect()
}

/// Runs the command in the first word of `buffer`.
///
/// # Safety
/// `buffer` must hold everything that the kernel reads and writes for this command.
pub(crate) unsafe fn call(device: &str, buffer: &mut [u32]) -> io::Result<()> {
    let socket = socket(AddressFamily::INET, SocketType::DGRAM, None)?;
    let mut ifr_name = [0; libc::IFNAMSIZ];
    for (place, byte) in ifr_name[..libc::IFNAMSIZ - 1].iter_mut().zip(device.bytes()) {
        *place = byte as libc::c_char;
    }
    let ifr_ifru = libc::__c_anonymous_ifr_ifru { ifru_data: buffer.as_mut_ptr().cast() };
    let mut request = libc::ifreq { ifr_name, ifr_ifru };
    // SAFETY: the name ends in 0, and the caller vouches for the buffer, which outlives the call.
    if unsafe { libc::ioctl(socket.as_raw_fd(), libc::SIOCETHTOOL as _, &raw mut request) } < 0 {
        return Err(io::Error::last_os_error());
    }
    Ok(())
}

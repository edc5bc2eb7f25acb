//! Checks the kernel version and the Linux capabilities that the XDP program needs.

use ballast_model::{Message, message};
use rustix::system::uname;
use rustix::thread::{CapabilitySet, capabilities};

/// The oldest kernel that the XDP program is tested on, that of Debian 12. Kernels before 5.18 lack a required helper.
const OLDEST: (u32, u32) = (6, 1);

/// A message that names the unmet requirement and how to fix it, if there is one.
pub fn missing() -> Option<Message> {
    let release = uname().release().to_string_lossy().into_owned();
    if version(&release).is_some_and(|version| version < OLDEST) {
        let (major, minor) = OLDEST;
        return Some(message!(
            "kernel.too_old",
            "kernel modes require Linux {major}.{minor} or later, but this node runs {release}",
            major,
            minor,
            release
        ));
    }
    // Even root may lack capabilities in a container.
    let held = capabilities(None).map(|sets| sets.effective).unwrap_or(CapabilitySet::empty());
    let administers = held.contains(CapabilitySet::SYS_ADMIN);
    let needed = [
        (CapabilitySet::BPF, "CAP_BPF"),
        (CapabilitySet::PERFMON, "CAP_PERFMON"),
        (CapabilitySet::NET_ADMIN, "CAP_NET_ADMIN"),
    ];
    let lacks = needed.into_iter().filter(|(capability, _)| {
        let is_implied = administers && *capability != CapabilitySet::NET_ADMIN;
        !held.contains(*capability) && !is_implied
    });
    let names: Vec<_> = lacks.map(|(_, name)| name).collect();
    (!names.is_empty()).then(|| {
        let names = names.join(", ");
        message!("kernel.missing_capabilities", "the process lacks {names}; update AmbientCapabilities and CapabilityBoundingSet in its systemd unit", names)
    })
}

/// The major and minor version of a kernel release such as `6.1.0-18-amd64`.
pub fn version(release: &str) -> Option<(u32, u32)> {
    let mut numbers = release.split(|c: char| !c.is_ascii_digit()).map(str::parse);
    Some((numbers.next()?.ok()?, numbers.next()?.ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distribution_kernel_releases_are_parsed() {
        assert_eq!(version("6.1.0-18-amd64"), Some((6, 1)));
        assert_eq!(version("5.15-rc3"), Some((5, 15)));
        assert_eq!(version("nonsense"), None);
    }
}

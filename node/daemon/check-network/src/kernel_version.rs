//! The features that this machine's kernel is too old for.

use std::fs;

use super::Check;

/// `docs/install.md` has the same table.
const FEATURES: [((u32, u32), &str); 4] = [
    ((5, 8), "planned failovers without connection resets"),
    ((5, 18), "returning locked memory to the system"),
    ((6, 1), "kernel modes (nat, dr and tunnel)"),
    ((6, 12), "short time slices for lower tail latency"),
];

/// A sentence that names the unavailable features, if there are any.
pub fn unavailable_features() -> Option<String> {
    unavailable_on(&release())
}

pub(super) fn check() -> Check {
    // Only the checks of features that are in use can fail.
    Check::ok("kernel version", unavailable_features().unwrap_or_else(release))
}

fn release() -> String {
    fs::read_to_string("/proc/sys/kernel/osrelease").unwrap_or_default().trim().to_owned()
}

fn unavailable_on(release: &str) -> Option<String> {
    let version = ballast_l4_kernel::kernel_version(release)?;
    let missing = FEATURES.iter().filter(|(since, _)| version < *since);
    let missing: Vec<_> =
        missing.map(|((major, minor), name)| format!("{name}: {major}.{minor}")).collect();
    (!missing.is_empty()).then(|| {
        format!("these features need a newer kernel than Linux {release}: {}", missing.join("; "))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn distribution_kernels_lack_only_the_newer_features() {
        let count = |release| unavailable_on(release).map_or(0, |it| it.split(';').count());
        let releases = [
            "4.18.0-553.el8_10.x86_64",
            "5.10.0-32-amd64",
            "6.1.0-18-amd64",
            "6.12.48+deb13",
            "7.0",
            "",
        ];
        assert_eq!(releases.map(count), [4, 3, 1, 0, 0, 0]);
    }

    #[test]
    fn the_manual_lists_each_feature_with_its_kernel() {
        let manual = include_str!("../../../../docs/install.md").to_lowercase();
        for ((major, minor), name) in FEATURES {
            assert!(manual.contains(&format!("| {major}.{minor} | {name} |")), "{name}");
        }
    }
}

//! Checks whether this machine's kernel can forward packets for virtual servers, and on which interfaces.

use ballast_l4_kernel::Interfaces;
use ballast_l4_kernel::preflight::{self, Finding, Grade};
use ballastd_config::KernelConfig;

use super::{Check, Known, Verdict};

pub(super) fn check(config: &KernelConfig, known: &Known) -> Vec<Check> {
    let needed = known.kernel_server.as_deref();
    if config.interfaces == Interfaces::Off {
        return needed.map(off).into_iter().collect();
    }
    let findings =
        preflight::check(&config.interfaces, config.driver, config.pin_dir.as_deref()).into_iter();
    let findings = findings.chain(preflight::forwarding(&known.nat_addresses));
    findings.map(|finding| judge(finding, needed.is_some())).collect()
}

fn off(server: &str) -> Check {
    Check::warning(
        "kernel.interfaces",
        format!("kernel forwarding is disabled, but virtual server {server} uses a kernel mode"),
        "set kernel.interfaces in node.toml to a list of interfaces or \"auto\"",
    )
}

/// A missing kernel feature is only a warning unless a virtual server needs it.
pub(super) fn judge(finding: Finding, is_needed: bool) -> Check {
    let Finding { what, grade, found, remedy } = finding;
    let verdict = match grade {
        Grade::Fine => Verdict::Ok,
        Grade::Impossible if is_needed => Verdict::Failed,
        Grade::Limited | Grade::Impossible => Verdict::Warning,
    };
    Check { verdict, what, found, remedy }
}

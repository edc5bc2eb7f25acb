//! Refuses a reload whose `[kernel]` settings would break what the kernel forwards. The old process then keeps serving.

use ballast_l4_kernel::Interfaces;
use ballast_netlink::Netlink;
use ballast_upgrade::message::KernelSettings;
use ballastd_config::KernelConfig;

pub(super) fn of(config: &KernelConfig) -> KernelSettings {
    let interfaces = match &config.interfaces {
        Interfaces::Named(names) => names.clone(),
        Interfaces::Auto | Interfaces::Off => Vec::new(),
    };
    let pin_dir = config.pin_dir.as_ref().map(|it| it.display().to_string());
    KernelSettings { interfaces, pin_dir }
}

/// Returns why the process with the `old` settings must not hand over to one with the `new` ones.
pub(super) fn check(old: &KernelSettings, new: &KernelSettings) -> Result<(), String> {
    // The new process would not find the pinned program, which would keep forwarding with its last configuration.
    if old.pin_dir.is_some() && old.pin_dir != new.pin_dir {
        return Err("a reload cannot change kernel.pin_dir; restart the node instead".to_owned());
    }
    // An interface that was listed before may be absent for a while, and must not block an upgrade.
    for name in new.interfaces.iter().filter(|name| !old.interfaces.contains(name)) {
        let links = Netlink::open().and_then(|mut netlink| netlink.links());
        if links.is_ok_and(|links| links.iter().all(|link| link.name != *name)) {
            return Err(format!("kernel.interfaces lists {name}, but there is no such interface"));
        }
    }
    Ok(())
}

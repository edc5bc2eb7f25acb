//! The Debian package installs in a bare Debian, and serves. It needs root and the machine's apt sources.

use std::process::Command;

#[test]
fn the_package_installs_in_a_bare_debian_and_serves() {
    let status = Command::new(env!("CARGO_BIN_EXE_xtask")).arg("try-package").status().unwrap();
    assert!(status.success(), "`cargo xtask try-package` ended with {status}");
}

//! A network namespace, and iproute2 in it.

use std::fs::File;
use std::process::Command;

use nix::sched::{CloneFlags, setns, unshare};

/// A network namespace; the calling thread is in the one that was made or entered last.
pub struct Namespace(pub File);

impl Namespace {
    /// Creates a namespace whose loopback interface is up, and moves the calling thread into it. Needs root.
    #[expect(clippy::new_without_default, reason = "it changes the calling thread")]
    pub fn new() -> Self {
        unshare(CloneFlags::CLONE_NEWNET)
            .expect("this test makes network namespaces: run it as root");
        let namespace = Self(File::open("/proc/thread-self/ns/net").expect("its own namespace"));
        ip("link set lo up");
        namespace
    }

    /// Moves the calling thread into this namespace.
    pub fn enter(&self) {
        setns(&self.0, CloneFlags::CLONE_NEWNET).expect("a namespace of this test");
    }
}

/// Runs `ip` in the calling thread's namespace, with arguments separated by spaces, and returns its output.
pub fn ip(arguments: &str) -> String {
    let output = Command::new("ip").args(arguments.split(' ')).output().expect("iproute2");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "ip {arguments}: {said}");
    String::from_utf8(output.stdout).expect("ip writes UTF-8")
}

//! The kernel's ICMP, in a network namespace of the test's thread. Capabilities and namespaces belong to threads, and
//! the test's runtime has only this one.

use ballast_test_kit::namespace::Namespace;
use rustix::thread::{CapabilitySet, capabilities, set_capabilities};
use serde_json::json;

use crate::harness::{Checked, check};

async fn ping(address: &str, timeout_ms: u64) -> Checked {
    check(address.parse().unwrap(), json!({ "type": "icmp", "timeout_ms": timeout_ms })).await
}

async fn both_families_reply() {
    ping("127.0.0.1:1", 30_000).await.passes("echo reply after");
    ping("[::1]:1", 30_000).await.passes("echo reply after");
}

fn sysctl(name: &str, value: &str) {
    std::fs::write(format!("/proc/sys/net/ipv4/{name}"), value).unwrap();
}

#[tokio::test]
async fn uses_either_kind_of_socket_and_says_when_it_has_neither() {
    let _namespace = Namespace::new();
    sysctl("ping_group_range", "1 0");
    both_families_reply().await;
    // The namespace has no routes.
    ping("192.0.2.1:1", 30_000).await.fails("address_unreachable", "network is unreachable");
    // A raw socket still sees its own request.
    sysctl("icmp_echo_ignore_all", "1");
    ping("127.0.0.1:1", 200)
        .await
        .fails("check_timed_out", "no response from 127.0.0.1 within 200 ms");
    sysctl("icmp_echo_ignore_all", "0");

    let mut sets = capabilities(None).unwrap();
    sets.effective.remove(CapabilitySet::NET_RAW);
    set_capabilities(None, sets).unwrap();
    ping("127.0.0.1:1", 30_000).await.fails("check_cannot_run", "CAP_NET_RAW");
    sysctl("ping_group_range", "0 0");
    both_families_reply().await;
}

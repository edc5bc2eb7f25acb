use std::io::{Error, ErrorKind};
use std::net::Ipv4Addr;

use super::*;

#[test]
fn what_this_node_runs_short_of_is_no_fault_of_the_member() {
    let here = (Ipv4Addr::LOCALHOST, 80).into();
    let shortages = [
        Error::from(ErrorKind::AddrInUse),
        Error::from(ErrorKind::AddrNotAvailable),
        Error::from_raw_os_error(24),
    ];
    for error in shortages {
        let reason = FailureReason::of_connect(&error, here);
        assert_eq!(reason, FailureReason::Overload, "{error}");
        assert!(!reason.is_members_fault());
    }
    // As where IPv6 is switched off: nobody can be connected to port 0 either.
    let nowhere = (Ipv4Addr::BROADCAST, 0).into();
    let unreachable = FailureReason::of_connect(&ErrorKind::AddrNotAvailable.into(), nowhere);
    assert_eq!(unreachable, FailureReason::ConnectFailed);
    let refused = FailureReason::of_connect(&ErrorKind::ConnectionRefused.into(), here);
    assert_eq!(refused, FailureReason::ConnectRefused);
    assert!(refused.is_members_fault());
}

//! The endpoints that show what nodes are doing: events, requests, packets and the metrics history.

pub(crate) mod events;
pub(crate) mod explain;
pub(crate) mod measurements;
pub(crate) mod monitor_test;
pub(crate) mod packets;
pub(crate) mod requests;
pub(crate) mod server_test;
pub(crate) mod support;
pub(crate) mod tail;

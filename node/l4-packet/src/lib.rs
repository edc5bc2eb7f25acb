//! Per-packet layer 4 forwarding logic. The same code runs as the XDP program, as the model in tests, and to explain
//! what would happen to a packet.
//!
//! Invariant: the crate has no clock, maps or randomness of its own. The caller supplies them.

#![no_std]
#![deny(unsafe_code)]
#![cfg_attr(target_arch = "bpf", feature(asm_experimental_arch))]

#[cfg(any(test, feature = "model", feature = "node"))]
extern crate std;

mod challenge_response;
mod new_flow;
pub mod bytes;
mod forward;
pub mod checksum;
mod choice;
mod port_allocation;
pub mod cookie;
mod cut;
mod error;
pub mod flow;
pub mod frame;
pub mod gate;
mod guard;
mod header;
pub mod icmp;
pub mod layout;
mod mac;
#[cfg(any(test, feature = "model"))]
pub mod model;
pub mod options;
mod oversized;
pub mod packet;
mod fragment;
mod progress;
mod syn_challenge;
pub mod quic;
pub mod rate;
mod receive;
mod reject;
mod relay;
mod segment;
mod select;
pub mod server_name;
pub mod shortcut;
mod spliced;
pub mod table;
mod too_big;
mod translate;
pub mod verdict;
mod next_hop;
#[cfg(any(test, feature = "model", feature = "node"))]
pub mod wire;
pub mod world;
mod encap;

pub use challenge_response::challenge_response;
pub use error::error;
pub use mac::virtual_mac;
pub use oversized::oversized;
pub use fragment::fragment;
pub use syn_challenge::syn_challenge;
pub use receive::receive;
pub use reject::{reject, reset_client};
pub use relay::relay;
pub use select::select;
pub use spliced::{acknowledge, spliced};
pub use too_big::too_big;

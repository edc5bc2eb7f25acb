//! Per-packet layer 4 forwarding logic. The same code runs as the XDP program, as the model in tests, and to explain
//! what would happen to a packet.
//!
//! Invariant: the crate has no clock, maps or randomness of its own. The caller supplies them.

#![no_std]
#![deny(unsafe_code)]
#![cfg_attr(target_arch = "bpf", feature(asm_experimental_arch))]

#[cfg(any(test, feature = "model", feature = "node"))]
extern crate std;

pub mod bytes;
mod challenge_response;
pub mod checksum;
mod choice;
pub mod cookie;
mod cut;
mod encap;
mod error;
pub mod flow;
mod forward;
mod fragment;
pub mod frame;
pub mod gate;
mod guard;
mod header;
pub mod icmp;
pub mod layout;
mod mac;
#[cfg(any(test, feature = "model"))]
pub mod model;
mod new_flow;
mod next_hop;
pub mod options;
mod oversized;
pub mod packet;
mod port_allocation;
mod progress;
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
mod syn_challenge;
pub mod table;
mod too_big;
mod translate;
pub mod verdict;
#[cfg(any(test, feature = "model", feature = "node"))]
pub mod wire;
pub mod world;

pub use challenge_response::challenge_response;
pub use error::error;
pub use fragment::fragment;
pub use mac::virtual_mac;
pub use oversized::oversized;
pub use receive::receive;
pub use reject::{reject, reset_client};
pub use relay::relay;
pub use select::select;
pub use spliced::{acknowledge, spliced};
pub use syn_challenge::syn_challenge;
pub use too_big::too_big;

//! A local network interface, for load drivers that pass frames directly to the kernel.

use std::borrow::Cow;
use std::process::Command;

use anyhow::{Context, Result};
use aya::programs::{Xdp, loaded_programs};
use aya_obj::programs::XdpAttachType;
use ballast_test_support::TcpPacket;
use serde_json::Value;

const ETHERNET_IPV4: [u8; 2] = [0x08, 0x00];
/// The source MAC address of the frames.
const SENDER: [u8; 6] = [2; 6];

/// A snapshot of an interface's state.
pub(super) struct Device {
    index: u32,
    address: Vec<u8>,
    program_id: Option<u64>,
    pub(super) is_up: bool,
}

impl Device {
    /// Looks up an interface with `ip`.
    pub(super) fn named(name: &str) -> Result<Self> {
        let arguments = ["-json", "link", "show", "dev", name];
        let output = Command::new("ip").args(arguments).output()?;
        let links: Vec<Value> =
            serde_json::from_slice(&output.stdout).context("`ip -json link`")?;
        let link = links.first().with_context(|| format!("no device {name}"))?;
        let address = link["address"].as_str().context("no hardware address")?.split(':');
        Ok(Self {
            index: u32::try_from(link["ifindex"].as_u64().context("no index")?)?,
            address: address.map(|byte| u8::from_str_radix(byte, 16)).collect::<Result<_, _>>()?,
            program_id: link["xdp"]["prog"]["id"].as_u64(),
            is_up: link["operstate"] == "UP",
        })
    }

    /// The XDP program that is attached to the interface.
    pub(super) fn program(&self) -> Result<Xdp> {
        let id = self.program_id.context("the device has no program")?;
        // Skip errors, because other programs may be unloaded during the iteration.
        let info = loaded_programs().flatten().find(|info| u64::from(info.id()) == id);
        let info = info.context("the device's program is gone")?;
        Ok(Xdp::from_program_info(info, Cow::Borrowed("attached"), XdpAttachType::Interface)?)
    }

    /// Wraps a packet in an Ethernet frame addressed to the interface.
    pub(super) fn frame(&self, packet: &TcpPacket<'_>) -> Vec<u8> {
        [&self.address[..], &SENDER, &ETHERNET_IPV4, &packet.to_bytes()].concat()
    }

    /// The `struct xdp_md` for a frame received on the interface: `data`, `data_end`, `data_meta`, the ingress
    /// interface, its queue, and the egress interface.
    pub(super) fn context(&self, frame_bytes: u32) -> Vec<u8> {
        [0, frame_bytes, 0, self.index, 0, 0].map(u32::to_ne_bytes).concat()
    }
}

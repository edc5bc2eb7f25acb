//! A network device of this host, for drivers that give frames to the kernel themselves.

use std::borrow::Cow;
use std::process::Command;

use anyhow::{Context, Result};
use aya::programs::{Xdp, loaded_programs};
use aya_obj::programs::XdpAttachType;
use ballast_test_support::TcpPacket;
use serde_json::Value;

const ETHERNET_IPV4: [u8; 2] = [0x08, 0x00];
/// The hardware address that frames come from.
const SENDER: [u8; 6] = [2; 6];

/// A device at one moment.
pub(super) struct Device {
    index: u32,
    address: Vec<u8>,
    program_id: Option<u64>,
    pub(super) is_up: bool,
}

impl Device {
    /// As `ip` describes it.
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

    /// The program that is attached to it.
    pub(super) fn program(&self) -> Result<Xdp> {
        let id = self.program_id.context("the device has no program")?;
        // Others may end meanwhile.
        let info = loaded_programs().flatten().find(|info| u64::from(info.id()) == id);
        let info = info.context("the device's program is gone")?;
        Ok(Xdp::from_program_info(info, Cow::Borrowed("attached"), XdpAttachType::Interface)?)
    }

    /// A frame to it.
    pub(super) fn frame(&self, packet: &TcpPacket<'_>) -> Vec<u8> {
        [&self.address[..], &SENDER, &ETHERNET_IPV4, &packet.to_bytes()].concat()
    }

    /// `struct xdp_md` for a frame that came by it: begin and end of the frame, of what stands before it, the device
    /// and its queue.
    pub(super) fn context(&self, frame_bytes: u32) -> Vec<u8> {
        [0, frame_bytes, 0, self.index, 0, 0].map(u32::to_ne_bytes).concat()
    }
}

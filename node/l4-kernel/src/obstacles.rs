//! Virtual servers whose members are behind a device at which the program does not run.
//!
//! Invariant: no virtual server is said to be served by the kernel while such a device takes all its packets, or hides
//! its members' answers from the program.

use std::collections::HashMap;
use std::net::IpAddr;

use ballast_model::status::KernelInterface;
use ballast_model::{Mode, VirtualServerSpec};
use ballast_netlink::Link;

use crate::attach::below;
use crate::ways::{Reached, Ways};

/// The devices that should have the program and have not.
pub(crate) struct Obstacles<'a> {
    ways: &'a Ways,
    /// By the number of an interface that routes name.
    devices: HashMap<u32, &'a KernelInterface>,
}

impl<'a> Obstacles<'a> {
    pub(crate) fn new(missing: &'a [KernelInterface], links: &[Link], ways: &'a Ways) -> Self {
        let devices = links.iter().filter(|_| !missing.is_empty()).filter_map(|link| {
            let below = below(link.index, links)?;
            Some((link.index, missing.iter().find(|device| device.name == below.name)?))
        });
        Self { ways, devices: devices.collect() }
    }

    /// Why the kernel can't serve a virtual server with these members. Workers reach all members, so one is enough to leave
    /// `nat` to them. Where nobody else would serve, the kernel goes on with the other members.
    pub(crate) fn of(
        &self,
        spec: &VirtualServerSpec,
        mut members: impl Iterator<Item = IpAddr>,
    ) -> Option<String> {
        if self.devices.is_empty() {
            return None;
        }
        let hindered = |member: IpAddr| {
            let Reached::By(way) = self.ways.to(member) else { return None };
            // To send packets it needs no program there. To see answers it does.
            let matters = spec.mode == Mode::Nat || !way.is_ethernet;
            Some((member, *self.devices.get(&way.interface).filter(|_| matters)?))
        };
        let (member, device) = if spec.is_listened_for() {
            members.find_map(hindered)?
        } else {
            let first = hindered(members.next()?)?;
            members.all(|member| hindered(member).is_some()).then_some(first)?
        };
        let why = device.error.as_deref().unwrap_or_default();
        Some(format!("member {member} is behind {}: {why}", device.name))
    }
}

//! What a group sends: advertisements to the other nodes, and where its addresses are to everybody.

use std::io;
use std::net::IpAddr;

use ballast_vrrp::Family;
use ballast_vrrp::announce::{gratuitous_arp, unsolicited_na, virtual_mac};
use ballast_vrrp::wire::{self, Advertisement};

use super::{Running, all};
use crate::engine::Shell;
use crate::kernel::{Setting, multicast_frame};
use crate::wanted::Interface;

impl Running {
    /// Sends it to all that it is for, also after one can't be reached; the first failure.
    pub(super) fn send(
        &mut self,
        advertisement: &Advertisement,
        shell: &mut Shell,
    ) -> io::Result<()> {
        let destinations = self.plan.destinations(advertisement.family);
        all(destinations.into_iter().map(|to| self.send_to(to, advertisement, shell)))
    }

    fn send_to(
        &mut self,
        destination: IpAddr,
        advertisement: &Advertisement,
        shell: &mut Shell,
    ) -> io::Result<()> {
        let (family, source) = (advertisement.family, advertisement.source);
        let signer = self.plan.machine.signed.then_some(&mut shell.signer);
        let message = wire::encode(advertisement, destination, self.plan.checksum, signer)
            .map_err(io::Error::other)?;
        if self.plan.virtual_mac_alias.is_some() && destination.is_multicast() {
            // RFC 9568 §7.2: it leaves with the virtual MAC, so that switches learn its place.
            let mac = virtual_mac(family, self.plan.machine.vrid);
            let frame = multicast_frame(mac, source, destination, &message).ok_or_else(|| {
                io::Error::other(
                    "the source and multicast addresses are in different address families",
                )
            })?;
            shell.send_frame(self.plan.device, &frame)?;
        } else {
            let socket = shell.vrrp.get(&(self.plan.device, family));
            let socket = socket.ok_or_else(|| io::Error::other("the VRRP socket is not open"))?;
            socket.send(source, destination, &message)?;
        }
        self.counters.sent_total += 1;
        Ok(())
    }

    /// Announces each address on its interface, also after one interface has failed; the first failure.
    pub(super) fn announce(&mut self, repeat_count: u8, shell: &mut Shell) -> io::Result<()> {
        let frames = self.machine.held_addresses().iter().filter_map(|address| {
            let interface = self.plan.layout.interface_of(*address).filter(|it| it.link_up)?;
            let mac = self.plan.mac_of(interface, Family::of(*address));
            let frame = match address {
                IpAddr::V4(v4) => gratuitous_arp(mac, *v4).to_vec(),
                IpAddr::V6(v6) => unsolicited_na(mac, *v6, is_router(interface)).to_vec(),
            };
            Some((interface.index, frame))
        });
        let frames: Vec<_> = frames.collect();
        all((0..repeat_count).flat_map(|_| &frames).map(|(device, frame)| {
            shell.send_frame(*device, frame)?;
            self.counters.announcements_total += 1;
            Ok(())
        }))
    }
}

/// RFC 4861 §7.2.5: a host drops its default route when the gateway advertises that it is no router.
fn is_router(interface: &Interface) -> bool {
    Setting::new("ipv6", &interface.name, "forwarding").read().is_ok_and(|value| value != 0)
}

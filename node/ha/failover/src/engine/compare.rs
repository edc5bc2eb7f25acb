//! What there is on this node, compared with what should be, and the difference seen to: groups, sockets,
//! devices with virtual MACs, addresses that a killed process left.
//!
//! Invariant: nothing is taken away that a group which runs still needs.

use std::collections::btree_map::Entry;
use std::io;
use std::sync::Arc;

use ballast_model::Snapshot;
use ballast_model::format::OPERATIONS;
use ballast_vrrp::{Family, Input};

use super::group::{Beginning, Running};
use super::{Engine, virtual_mac};
use crate::kernel::{Device, FrameSocket, VrrpSocket};
use crate::wanted::{GroupPlan, WantedGroup, floating, wanted};

impl Engine {
    /// Has a configuration carried out. Most changes concern neither groups nor nodes: devices are not listed for those.
    pub(super) fn take_up(&mut self, snapshot: Arc<Snapshot>) {
        let (index, config) = (snapshot.index, &snapshot.state.config);
        let is_as_carried_out = self.snapshot.as_ref().is_some_and(|before| {
            self.applied == Some(before.index)
                && before.index < index
                && before.state.config.traffic_groups.is_same(&config.traffic_groups)
                && before.state.config.nodes.is_same(&config.nodes)
                && before.state.cluster.formats == snapshot.state.cluster.formats
        });
        self.snapshot = Some(snapshot);
        // A list that is under way would report its older index afterwards.
        if is_as_carried_out && self.problems.is_empty() && !self.upkeep.is_listing() {
            self.report_applied(Some(index));
        }
        if self.applied != Some(index) || !is_as_carried_out {
            self.upkeep.list_soon();
        }
    }

    /// Compares what there is with what should be, and sees to the difference. Nothing is asked of the kernel where
    /// there is none.
    pub(super) fn compare(&mut self, listed: io::Result<Vec<Device>>) {
        self.problems.clear();
        match listed {
            Ok(devices) => self.devices = devices.into(),
            Err(error) => {
                self.problems.push(format!("cannot list network interfaces: {error}"));
                return;
            }
        }
        let Some(snapshot) = self.snapshot.clone() else { return };
        if self.is_released {
            return;
        }
        let config = &snapshot.state.config;
        let is_older = |node_id| snapshot.state.format_of(node_id) < OPERATIONS;
        self.hints.has_single_interface_node =
            config.nodes.iter().any(|node| is_older(node.spec.node_id));
        let floating = floating(config);
        self.hints.on_link.retain(|address| floating.contains(address));
        let mut wanted = wanted(config, &self.node_name, &self.devices, &self.hints);
        crate::wanted::add_dropped_peers(&mut wanted, &snapshot.state);
        let plans = wanted.iter().filter_map(|group| group.plan.as_ref().ok());
        self.hints.on_link.extend(plans.flat_map(|plan| &plan.layout.on_link));
        self.remove_unwanted(&wanted);
        // Of a group that is off too: nobody tells it again when the group comes back.
        self.standings.retain(|name, _| config.traffic_groups.get(name).is_some());
        for one in wanted {
            self.see_to(one);
            self.keep_advertising();
        }
        // What one group has given up may be another's by now.
        self.upkeep.renew_soon();
        self.close_unused_sockets();
        self.remove_strays();
        self.tidy_virtual_macs();
    }

    fn tidy_virtual_macs(&mut self) {
        let plans = self.groups.values().filter(|group| group.plan().virtual_mac_alias.is_some());
        let parents = plans.flat_map(|group| &group.plan().layout.interfaces);
        let parents: Vec<_> = parents.map(|interface| interface.name.clone()).collect();
        let homes = self.groups.values().flat_map(|group| group.homes().values().copied());
        let used: Vec<_> = homes.collect();
        let (node, devices) = (&self.node_name, &self.devices);
        let netlink = &mut self.shell.netlink;
        self.problems.extend(self.virtual_macs.tidy(node, &used, &parents, devices, netlink));
    }

    fn remove_unwanted(&mut self, wanted: &[WantedGroup]) {
        let gone: Vec<String> = self
            .groups
            .keys()
            .filter(|name| !wanted.iter().any(|w| w.name == **name))
            .cloned()
            .collect();
        for name in gone {
            if let Some(mut running) = self.groups.remove(&name) {
                running.handle(Input::Shutdown, &mut self.shell);
            }
            self.keep_advertising();
        }
    }

    fn see_to(&mut self, wanted: WantedGroup) {
        let WantedGroup { name, plan } = wanted;
        let plan = match plan {
            Ok(plan) => plan,
            Err(why) => {
                self.problems.push(format!("traffic group {name}: {why}"));
                if let Some(running) = self.groups.get_mut(&name) {
                    running.set_missing(Some(why), &mut self.shell);
                }
                return;
            }
        };
        // Another device is another group, as far as this node is concerned.
        if self.groups.get(&name).is_some_and(|group| !group.plan().is_on_same_devices(&plan))
            && let Some(mut running) = self.groups.remove(&name)
        {
            running.handle(Input::Shutdown, &mut self.shell);
        }
        let homes = self.open_sockets(&plan).and_then(|()| {
            let current = self.groups.get(&name).map(|group| group.homes().clone());
            let left = || virtual_mac::left_behind(&plan, &self.devices);
            let is_assumed = self.assumed.contains_key(&name);
            let current = current.or_else(|| is_assumed.then(left));
            let netlink = &mut self.shell.netlink;
            self.virtual_macs.ensure(&plan, current.as_ref(), &self.devices, netlink)
        });
        let homes = match homes {
            Ok(homes) => homes,
            Err(why) => {
                self.problems.push(format!("traffic group {name}: {why}"));
                if let Some(running) = self.groups.get_mut(&name) {
                    running.set_missing(Some(why), &mut self.shell);
                }
                return;
            }
        };
        if let Some(running) = self.groups.get_mut(&name) {
            running.set_missing(None, &mut self.shell);
            running.set_plan(plan, homes, &mut self.shell);
            running.restore_virtual_macs(&self.devices, &mut self.shell);
            return;
        }
        let standing = self.standings.get(&name).copied();
        let beginning = match self.applied {
            Some(_) => Beginning::Change,
            None if self.is_successor => Beginning::Upgrade,
            None => Beginning::Startup,
        };
        match Running::start(name.clone(), plan, homes, standing, beginning, &mut self.shell) {
            Ok(mut running) => {
                for (node_id, neighbour) in
                    self.early_neighbours.remove(&name).into_iter().flatten()
                {
                    running.note_neighbour(node_id, neighbour);
                }
                if let Some(is_manual) = self.assumed.remove(&name) {
                    running.handle(Input::Resume { is_manual }, &mut self.shell);
                }
                self.groups.insert(name, running);
            }
            Err(error) => self.problems.push(format!("traffic group {name}: {error}")),
        }
    }

    fn open_sockets(&mut self, plan: &GroupPlan) -> Result<(), String> {
        let Some(device) = self.devices.iter().find(|device| device.index == plan.device) else {
            return Err(format!("interface {} no longer exists", plan.device_name));
        };
        let refused = |what: &str, device: &Device, error: io::Error| {
            format!(
                "{what} on {}: {error}; the process needs CAP_NET_RAW and CAP_NET_ADMIN",
                device.name
            )
        };
        for instance in &plan.machine.instances {
            let key = (device.index, instance.family);
            if let Entry::Vacant(place) = self.shell.vrrp.entry(key) {
                let socket = VrrpSocket::open(instance.family == Family::V6, device)
                    .map_err(|error| refused("cannot open a VRRP socket", device, error))?;
                place.insert(socket);
            }
        }
        for device in self.devices.iter().filter(|it| plan.layout.interface(it.index).is_some()) {
            if let Entry::Vacant(place) = self.shell.frames.entry(device.index) {
                let socket = FrameSocket::open(device)
                    .map_err(|error| refused("cannot open a packet socket", device, error))?;
                place.insert(socket);
            }
        }
        Ok(())
    }

    fn close_unused_sockets(&mut self) {
        let plans = || self.groups.values().map(Running::plan);
        self.shell.vrrp.retain(|(device, family), _| {
            plans().any(|plan| plan.device == *device && plan.machine.instance(*family).is_some())
        });
        let is_used = |device: u32| plans().any(|plan| plan.layout.interface(device).is_some());
        self.shell.frames.retain(|device, _| is_used(*device));
    }

    /// Takes floating addresses off that are here and should not be: what a killed process left.
    fn remove_strays(&mut self) {
        for group in self.groups.values() {
            let is_of_group = |index: u32| {
                group.plan().layout.interface(index).is_some()
                    || group.homes().values().any(|home| *home == index)
            };
            for device in self.devices.iter().filter(|device| is_of_group(device.index)) {
                for there in &device.addresses {
                    if !group.is_stray(device.index, there.address) {
                        continue;
                    }
                    let removed = self.shell.netlink.remove_address(
                        device.index,
                        there.address,
                        there.prefix_length,
                    );
                    if let Err(error) = removed {
                        self.problems.push(format!("cannot remove {}: {error}", there.address));
                    }
                }
            }
        }
    }
}

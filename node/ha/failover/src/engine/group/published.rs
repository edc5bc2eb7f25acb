//! A group as status, metrics and the console show it.

use std::collections::BTreeMap;
use std::net::IpAddr;

use ballast_vrrp::announce::MacAddress;
use ballast_vrrp::{GroupView, Time};

use super::Running;
use crate::engine::Shell;
use crate::engine::owner::{Wait, heard_owner};
use crate::wanted::Layout;

/// What status shows.
#[derive(Clone, Debug)]
pub(crate) struct Published {
    pub(crate) name: String,
    pub(crate) device: String,
    pub(crate) link_up: bool,
    pub(crate) layout: Layout,
    /// Since when this node alone owns the group; none unless it is Active.
    pub(crate) owned_since: Option<Time>,
    pub(crate) view: GroupView,
    /// Why it can't be run here now.
    pub(crate) missing: Option<String>,
    pub(crate) held: Vec<IpAddr>,
    /// Whether it keeps addresses for a while that another node has taken over.
    pub(crate) lingers: bool,
    /// Whether clients of the owner before reach that one through this node.
    pub(crate) relays: bool,
    /// Of the device that it is on.
    pub(crate) mac: MacAddress,
    /// The node or router that a Backup hears owning the group, and its priority.
    pub(crate) heard: Option<(String, u8)>,
    /// The node that reports to own the group and is not heard.
    pub(crate) unheard: Option<String>,
    /// A foreign router that also acts as the owner.
    pub(crate) foreign_owner: Option<IpAddr>,
    pub(crate) wait: Option<Wait>,
    pub(crate) counters: Counters,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Counters {
    pub(crate) transitions_total: u64,
    pub(crate) sent_total: u64,
    pub(crate) received_total: u64,
    pub(crate) announcements_total: u64,
    pub(crate) failures_total: u64,
    pub(crate) dropped_total: BTreeMap<&'static str, u64>,
}

impl Running {
    pub(crate) fn published(
        &self,
        now: Time,
        shell: &Shell,
        name_of: &dyn Fn(u64) -> Option<String>,
    ) -> Published {
        let view = self.machine.view(now);
        let heard = heard_owner(&view).map(|heard| {
            let node = heard.node_id.and_then(name_of);
            (node.unwrap_or_else(|| heard.source.to_string()), heard.priority)
        });
        let (machine, is_braked) = (&self.plan.machine, !shell.brake.is_open(now));
        let unheard = self.claims.unheard(&view, machine.interval_cs, now);
        let named = |id: u64| name_of(id).unwrap_or_else(|| format!("ID {id}"));
        // The link-local address that stands for an IPv6 router is nobody's to use.
        let is_shown =
            |ip: &&IpAddr| self.plan.prefixes.iter().any(|(floating, _)| floating == *ip);
        Published {
            name: self.name.clone(),
            device: self.plan.device_name.clone(),
            link_up: self.plan.link_up,
            layout: self.plan.layout.clone(),
            owned_since: self.ownership.since(),
            missing: self.missing.clone().or_else(|| {
                let is_paused = self.refusal.until().is_some();
                self.refusal.why().filter(|_| is_paused).map(str::to_owned)
            }),
            lingers: !self.grace.kept().is_empty(),
            relays: self.grace.is_relaying(),
            mac: self.plan.mac,
            held: self.machine.held_addresses().iter().filter(is_shown).copied().collect(),
            heard,
            unheard: unheard.map(named),
            foreign_owner: self.foreign.address(now),
            wait: Wait::of(&view, is_braked, &machine.foreign_routers),
            counters: self.counters.clone(),
            view,
        }
    }
}

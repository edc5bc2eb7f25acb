//! What a group holds, and what becomes of it when the kernel is asked to keep it.

use std::io;

use super::{Running, all};
use crate::engine::Shell;
use crate::engine::upkeep::Lease;
use crate::kernel;

impl Running {
    /// What is held, or kept for clients that have not finished, as the kernel should have it.
    pub(crate) fn leases(&self) -> Vec<Lease> {
        let held = self.machine.held_addresses().iter().chain(self.grace.kept()).copied();
        let lease = |address| {
            let (device, prefix_length) = self.target(address)?;
            Some(Lease { device, address, prefix_length })
        };
        held.filter_map(lease).collect()
    }

    /// Takes in what became of a renewal. What somebody took off comes back, and a prefix that is configured otherwise
    /// by now is changed.
    pub(crate) fn take_renewal(&mut self, were_there: io::Result<bool>, shell: &mut Shell) {
        if self.machine.held_addresses().is_empty() {
            return;
        }
        match were_there {
            Ok(true) if !self.is_resized() => self.judge_renewal(&Ok(()), shell),
            Ok(_) => self.put_held(shell),
            Err(error) => self.judge_renewal(&Err(error), shell),
        }
    }

    /// Adds what is held, where it is not there as it should be.
    pub(super) fn put_held(&mut self, shell: &mut Shell) {
        let held = self.machine.held_addresses().to_vec();
        if !held.is_empty() {
            let put = all(held.iter().map(|address| self.put_address(*address, shell)));
            self.judge_renewal(&put, shell);
        }
    }

    /// Whether something that is held was added with a prefix of another length: the kernel renews IPv6 addresses
    /// whatever it is.
    fn is_resized(&self) -> bool {
        let mut held = self.machine.held_addresses().iter();
        held.any(|address| {
            let added = self.added.get(address);
            added.is_some_and(|added| Some(*added) != self.target(*address))
        })
    }

    fn judge_renewal(&mut self, renewed: &io::Result<()>, shell: &mut Shell) {
        self.counters.failures_total += u64::from(renewed.is_err());
        if self.is_refused(renewed, true) {
            self.give_standing(shell);
        }
    }

    /// Whether the node has to let go of its addresses, or can't take them, by what the kernel said.
    pub(super) fn is_refused(&mut self, added: &io::Result<()>, was_active: bool) -> bool {
        let Err(error) = added else {
            self.refusal.end();
            return false;
        };
        let hint = match error.raw_os_error() {
            Some(libc::EPERM) => "; the process needs CAP_NET_ADMIN",
            Some(libc::EACCES) => "; check whether IPv6 is disabled on that interface",
            _ => "",
        };
        let devices = self.plan.layout.interfaces.iter().map(|interface| interface.name.as_str());
        let device = devices.collect::<Vec<_>>().join(" or ");
        let why = format!(
            "the last attempt to add the floating addresses to {device} failed: {error}{hint}"
        );
        let now = kernel::monotonic();
        if was_active {
            return self.refusal.note_renewal(now, why);
        }
        self.refusal.note(now, why);
        true
    }
}

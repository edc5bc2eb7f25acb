//! Reports what has been applied, and why a resource or a listener could not be.

use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;

use ballast_model::status::ListenerStatus;
use ballast_model::{Kind, Message, ResourceRef, Transport, message};
use ballast_virtual_servers::GroupId;

use super::Control;
use crate::plane::Applied;
use crate::reconcile::{self, Listener};

/// A part of the configuration that could not be carried out.
#[derive(Clone)]
pub(super) struct Refusal {
    /// Why, in a sentence.
    error: String,
    resource: ResourceRef,
    revision: u64,
}

impl Control {
    /// What has been applied, and what could not be.
    pub(crate) fn applied(&mut self) -> Applied {
        let index = self.snapshot.index;
        let pools = &self.snapshot.state.config.pools;
        let pool_errors = self.compiler.pool_errors().map(|(name, error)| Refusal {
            error,
            resource: ResourceRef { kind: Kind::Pool, name: name.to_owned() },
            revision: pools.get(name).map_or(0, |pool| pool.revision),
        });
        let site_errors = self.site_faults.iter().filter_map(|(name, fault)| {
            Some(Refusal {
                error: format!("site {name}: {}", fault.error.as_ref()?),
                resource: ResourceRef { kind: Kind::Site, name: name.clone() },
                revision: self.snapshot.state.config.sites.get(name)?.revision,
            })
        });
        let errors: Vec<_> =
            self.errors.iter().cloned().chain(pool_errors).chain(site_errors).collect();
        let before = std::mem::take(&mut self.error_indexes);
        let appeared_at = |error: &String| before.get(error).copied().unwrap_or(index);
        self.error_indexes =
            errors.iter().map(|it| (it.error.clone(), appeared_at(&it.error))).collect();
        // An old error counts for the newest change of its resource, because that change did not mend it.
        let error_indexes = errors.iter().map(|it| self.error_indexes[&it.error].max(it.revision));
        Applied {
            index,
            error_indexes: error_indexes.collect(),
            refused: errors.iter().map(|it| it.resource.clone()).collect(),
            errors: errors.into_iter().map(|it| it.error).collect(),
            listeners: Arc::clone(&self.listeners),
            site_faults: Arc::clone(&self.site_faults),
        }
    }

    /// Describes the state of each listener for the status.
    pub(super) fn describe(&mut self) {
        let mut listeners = Vec::new();
        let mut errors = Vec::new();
        for server in self.snapshot.state.config.virtual_servers.iter() {
            if !server.spec.enabled {
                continue;
            }
            let slot_id = self.compiler.slot(&server.uid).map(|slot| slot.id);
            let fault = self.compiler.error(&server.uid);
            let refusal = |why: &str| Refusal {
                error: format!("virtual server {}: {why}", server.name),
                resource: ResourceRef { kind: Kind::VirtualServer, name: server.name.clone() },
                revision: server.revision,
            };
            errors.extend(fault.map(refusal));
            let listeners_here = reconcile::listeners(server, self.any);
            let mut is_http3_down = false;
            for ((transport, declared), listener) in server.spec.sockets().zip(listeners_here) {
                let address = listener.1;
                let listening = slot_id.is_some()
                    && self.open.get(&listener).map(|open| open.owner) == slot_id
                    && !self.failures.contains_key(&listener);
                let http3 = transport == Transport::Udp && server.spec.has_http3();
                is_http3_down |= http3 && !listening;
                let error = (!listening).then(|| match self.why_not(listener, slot_id, fault) {
                    why if http3 => message!("listener.of_http3", "HTTP/3 (UDP): {why}", why),
                    why => why,
                });
                if let (Some(error), None) = (&error, fault) {
                    errors.push(refusal(&error.text));
                }
                listeners.push(ListenerStatus {
                    virtual_server: server.name.clone(),
                    declared: declared.to_string(),
                    address: address.to_string(),
                    http3,
                    listening,
                    error_key: error.as_ref().and_then(|error| error.key.clone()),
                    error: error.map(|error| error.text),
                });
            }
            if let Some(slot) = self.compiler.slot(&server.uid)
                && let Some(compiled) = &*slot.current().load()
            {
                compiled.is_http3_down.store(is_http3_down, Relaxed);
            }
        }
        self.errors = errors;
        if *self.listeners != listeners {
            self.listeners = Arc::new(listeners);
        }
    }

    /// The virtual server of that slot.
    fn server_of(&self, slot_id: GroupId) -> Option<&str> {
        let mut servers = self.snapshot.state.config.virtual_servers.iter();
        let is_it = |uid: &str| self.compiler.slot(uid).is_some_and(|slot| slot.id == slot_id);
        servers.find(|server| is_it(&server.uid)).map(|server| server.name.as_str())
    }

    fn why_not(
        &self,
        listener: Listener,
        slot_id: Option<GroupId>,
        fault: Option<&str>,
    ) -> Message {
        if let (None, Some(fault)) = (slot_id, fault) {
            return fault.into();
        }
        let address = listener.1;
        if let Some(failure) = self.failures.get(&listener) {
            return failure.clone();
        }
        match self.open.get(&listener) {
            Some(open) => {
                let other = self.server_of(open.owner).unwrap_or("(unknown)");
                let by = Message::resource(Kind::VirtualServer, other);
                message!("listener.taken", "{address} is used by {by} on this node", address, by)
            }
            None if self.is_draining => message!("listener.draining", "the node is draining"),
            None if !self.held.is_empty() => message!("listener.starting", "the node is starting"),
            None => message!("listener.not_open", "{address} is not open yet", address),
        }
    }
}

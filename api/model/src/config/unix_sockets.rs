//! Keeps pools with members on Unix sockets away from UDP virtual servers. `modes` does the same for kernel modes.

use super::Config;
use crate::base::kind::Kind;
use crate::base::message::Message;
use crate::base::resource::{Draft, Spec};
use crate::base::validate::FieldErrors;
use crate::message;
use crate::spec::pool::PoolSpec;
use crate::spec::virtual_server::{Transport, VirtualServerSpec};

impl Config {
    pub(super) fn check_udp_pools(&self, server: &VirtualServerSpec, errors: &mut FieldErrors) {
        if !proxies_udp(server) {
            return;
        }
        for reference in server.references().iter().filter(|it| it.target.kind == Kind::Pool) {
            let name = &reference.target.name;
            if self.pools.get(name).is_some_and(|pool| pool.spec.has_unix_members()) {
                errors.at(&reference.pointer, "mode_conflict", || {
                    message!(
                        "virtual_server.udp_to_unix_socket",
                        "refers to {pool}, which has members on Unix sockets; UDP cannot be forwarded to them",
                        pool = Message::resource(Kind::Pool, name)
                    )
                });
            }
        }
    }

    pub(super) fn check_udp_users(&self, pool: &Draft<PoolSpec>, errors: &mut FieldErrors) {
        if !pool.spec.has_unix_members() {
            return;
        }
        let uses_pool = |server: &VirtualServerSpec| {
            let mut targets = server.references().into_iter().map(|it| it.target);
            targets.any(|target| target.kind == Kind::Pool && target.name == pool.name)
        };
        let mut servers = self.virtual_servers.iter();
        if let Some(server) = servers.find(|it| proxies_udp(&it.spec) && uses_pool(&it.spec)) {
            errors.at("/spec/members", "mode_conflict", || {
                message!(
                    "pool.unix_socket_with_udp",
                    "must not include Unix sockets, because {server} forwards UDP to this pool",
                    server = Message::resource(Kind::VirtualServer, &server.name)
                )
            });
        }
    }
}

fn proxies_udp(server: &VirtualServerSpec) -> bool {
    server.protocol.transport() == Transport::Udp && !server.mode.forwards_packets()
}

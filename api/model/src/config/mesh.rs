//! Rules between the mesh, its services and the resources that they use.
//!
//! Invariant: nothing reaches a service's pool without mTLS, and no policy that callers' sidecars receive holds a secret.

use std::sync::Arc;

use super::routing::{check_count, conflict};
use super::{AnyDraft, Config};
use crate::base::kind::Kind;
use crate::base::limits::MESH_SERVICE_MAX_COUNT;
use crate::base::message::Message;
use crate::base::resource::{Draft, Resource, ResourceRef, Spec};
use crate::base::validate::FieldErrors;
use crate::config::rejection::Rejection;
use crate::message;
use crate::spec::mesh::MeshSpec;
use crate::spec::mesh_service::{INGRESS, MeshProtocol, MeshServiceSpec, SITE_CALLER};
use crate::spec::policy::PolicySpec;
use crate::spec::pool::PoolSpec;
use crate::spec::virtual_server::{Mode, Protocol, Transport, VirtualServerSpec};

/// Scoped accounts do not see the names in errors with this code.
const CONFLICT: &str = "mode_conflict";

impl Config {
    /// The mesh, if the cluster has one.
    pub fn mesh(&self) -> Option<&Arc<Resource<MeshSpec>>> {
        self.meshes.iter().next()
    }

    /// The mesh service whose workloads are the members of `pool`.
    pub fn mesh_service_of(&self, pool: &str) -> Option<&Arc<Resource<MeshServiceSpec>>> {
        self.mesh_services.iter().find(|it| it.spec.pools.iter().any(|name| name == pool))
    }

    /// Whether `name` is a mesh service, the virtual servers, or a site.
    pub fn is_mesh_caller(&self, name: &str) -> bool {
        match name.strip_prefix(SITE_CALLER) {
            Some(site) => self.sites.get(site).is_some(),
            None => name == INGRESS || self.mesh_services.get(name).is_some(),
        }
    }

    /// Whether the mesh service `port` is a further port of `service`.
    pub fn is_port_of(&self, port: &str, service: &str) -> bool {
        self.mesh_services.get(port).is_some_and(|it| it.spec.port_of.as_deref() == Some(service))
    }

    pub(super) fn check_mesh(&self, before: &Self, draft: &AnyDraft, errors: &mut FieldErrors) {
        match draft {
            AnyDraft::Mesh(draft) => self.check_mesh_settings(before, draft, errors),
            AnyDraft::MeshService(draft) => self.check_mesh_service(draft, errors),
            _ if self.meshes.is_empty() => {}
            AnyDraft::Pool(draft) => {
                if let Some(service) = self.mesh_service_of(&draft.name) {
                    refuse_in(&service.name, unsupported_in_pool(&draft.spec), errors);
                }
            }
            AnyDraft::Policy(draft) => {
                for service in
                    self.mesh_services.iter().filter(|it| it.spec.policies.contains(&draft.name))
                {
                    refuse_in(
                        &service.name,
                        unsupported_in_policy(&draft.spec, &service.spec),
                        errors,
                    );
                }
            }
            AnyDraft::JwtProvider(draft) if draft.spec.audiences.is_empty() => {
                let uses = |it: &MeshServiceSpec| {
                    it.kubernetes.iter().any(|it| it.jwt_provider == draft.name)
                };
                if self.mesh_services.iter().any(|it| uses(&it.spec)) {
                    errors.at("/spec/audiences", "required", audience_required);
                }
            }
            AnyDraft::VirtualServer(draft) => self.check_mesh_ingress(&draft.spec, errors),
            _ => {}
        }
    }

    /// Refuses to delete the mesh, and with it the CA, while it has services.
    pub(super) fn check_mesh_deleted(&self, deleted: &[ResourceRef]) -> Result<(), Rejection> {
        let mesh = deleted.iter().find(|it| it.kind == Kind::Mesh);
        let Some(mesh) = mesh.filter(|_| !self.mesh_services.is_empty()) else { return Ok(()) };
        let referrers = self.mesh_services.iter().take(20);
        let referrers =
            referrers.map(|it| ResourceRef { kind: Kind::MeshService, name: it.name.clone() });
        Err(Rejection::Referenced { resource: mesh.clone(), referrers: referrers.collect() })
    }

    fn check_mesh_settings(
        &self,
        before: &Self,
        draft: &Draft<MeshSpec>,
        errors: &mut FieldErrors,
    ) {
        if !check_count(Kind::Mesh, self.meshes.len(), 1, errors) {
            return;
        }
        if before
            .meshes
            .get(&draft.name)
            .is_some_and(|it| it.spec.trust_domain != draft.spec.trust_domain)
        {
            errors.at("/spec/trust_domain", "read_only", || {
                message!(
                    "mesh.trust_domain_fixed",
                    "cannot be changed, because every workload's certificate names it"
                )
            });
        }
        if let Some(server) =
            self.virtual_servers.iter().find(|it| shares_listener(&draft.spec, &it.spec))
        {
            conflict("/spec/port", Kind::VirtualServer, &server.name, errors);
        }
    }

    fn check_mesh_service(&self, draft: &Draft<MeshServiceSpec>, errors: &mut FieldErrors) {
        if !check_count(Kind::MeshService, self.mesh_services.len(), MESH_SERVICE_MAX_COUNT, errors)
        {
            return;
        }
        errors.require(!self.meshes.is_empty(), "spec", "not_allowed", || {
            message!(
                "mesh.missing",
                "requires a mesh; an administrator or editor must create one first"
            )
        });
        errors.require(draft.name != INGRESS, "name", "not_allowed", || {
            message!("mesh.reserved_name", "is reserved for the identity of virtual servers")
        });
        let spec = &draft.spec;
        if let Some(parent) = &spec.port_of {
            let is_nested = self.mesh_services.iter().any(|it| {
                it.spec.port_of.as_ref().is_some_and(|of| it.name == *parent || *of == draft.name)
            });
            if is_nested {
                errors.at("/spec/port_of", "not_allowed", || {
                    message!(
                        "mesh.nested_port",
                        "cannot be set, because a port cannot have ports of its own"
                    )
                });
            }
        }
        for (i, name) in spec.pools.iter().enumerate() {
            let pointer = format!("/spec/pools/{i}");
            let field = self.pools.get(name).and_then(|pool| unsupported_in_pool(&pool.spec));
            refuse_use(&pointer, &Message::resource(Kind::Pool, name), field, errors);
            let mut others = self.mesh_services.iter().filter(|it| it.name != draft.name);
            if let Some(other) = others.find(|it| it.spec.pools.contains(name)) {
                let other = Message::resource(Kind::MeshService, &other.name);
                errors.at(&pointer, CONFLICT, || {
                    message!("routing.conflict", "conflicts with {other}", other)
                });
            }
        }
        for (i, name) in spec.policies.iter().enumerate() {
            let field =
                self.policies.get(name).and_then(|it| unsupported_in_policy(&it.spec, spec));
            refuse_use(
                &format!("/spec/policies/{i}"),
                &Message::resource(Kind::Policy, name),
                field,
                errors,
            );
        }
        let provider =
            spec.kubernetes.as_ref().and_then(|it| self.jwt_providers.get(&it.jwt_provider));
        if provider.is_some_and(|it| it.spec.audiences.is_empty()) {
            errors.at("/spec/kubernetes/jwt_provider", "required", audience_required);
        }
        if let Some(server) = self.virtual_servers.iter().find(|it| cannot_reach(&it.spec, spec)) {
            errors.at("/spec/pools", CONFLICT, || unreachable_from(&server.name, &draft.name));
        }
    }

    fn check_mesh_ingress(&self, server: &VirtualServerSpec, errors: &mut FieldErrors) {
        if let Some(mesh) = self.mesh().filter(|it| shares_listener(&it.spec, server)) {
            conflict("/spec/ports", Kind::Mesh, &mesh.name, errors);
        }
        if let Some(service) = self.mesh_services.iter().find(|it| cannot_reach(server, &it.spec)) {
            errors.at("/spec/pool", CONFLICT, || {
                message!(
                    "mesh.ingress_unsupported",
                    "belongs to {service}, which needs mode proxy and protocol http or https (or tcp or tls for a TCP \
                     service)",
                    service = Message::resource(Kind::MeshService, &service.name)
                )
            });
        }
    }
}

/// The pointer of a setting that a service's pool cannot have.
fn unsupported_in_pool(pool: &PoolSpec) -> Option<String> {
    let settings = [
        ("members", !pool.members.is_empty()),
        ("dns_members", !pool.dns_members.is_empty()),
        ("services", !pool.services.is_empty()),
        ("tls", pool.tls.is_some()),
        ("send_proxy_protocol", pool.send_proxy_protocol.is_some()),
        ("source_addresses", !pool.source_addresses.is_empty()),
        ("protocol", pool.protocol.is_cgi()),
    ];
    settings.iter().find(|(_, is_set)| *is_set).map(|(field, _)| format!("/spec/{field}"))
}

/// The pointer of a setting that callers' sidecars must not receive, or cannot apply.
fn unsupported_in_policy(policy: &PolicySpec, service: &MeshServiceSpec) -> Option<String> {
    if !policy.secret_names().is_empty() {
        return Some("/spec/secrets".to_owned());
    }
    if let Some(i) = policy.rules.iter().position(|rule| !rule.filters.is_empty()) {
        return Some(format!("/spec/rules/{i}/filters"));
    }
    let is_own = |it: &ResourceRef| it.kind == Kind::Pool && service.pools.contains(&it.name);
    policy.references().into_iter().find(|it| !is_own(&it.target)).map(|it| it.pointer)
}

/// Whether `server` uses a pool of `service` without being able to add mTLS. An HTTP service also trusts ingress with
/// the `X-Client-*` headers, which only an HTTP virtual server removes from requests.
fn cannot_reach(server: &VirtualServerSpec, service: &MeshServiceSpec) -> bool {
    let is_stream = matches!(server.protocol, Protocol::Tcp | Protocol::Tls);
    let fits = server.protocol.is_http() || (is_stream && service.protocol == MeshProtocol::Tcp);
    let is_own = |it: &ResourceRef| it.kind == Kind::Pool && service.pools.contains(&it.name);
    (!fits || server.mode != Mode::Proxy) && server.references().iter().any(|it| is_own(&it.target))
}

fn shares_listener(mesh: &MeshSpec, server: &VirtualServerSpec) -> bool {
    let overlaps = |own: &std::net::IpAddr| {
        let mut same_family = server.addresses.iter().filter(|it| it.is_ipv4() == own.is_ipv4());
        same_family.any(|it| it == own || it.is_unspecified() || own.is_unspecified())
    };
    server.enabled
        && server.protocol.transport() == Transport::Tcp
        && server.has_port(mesh.port)
        && mesh.addresses.iter().any(overlaps)
}

fn refuse_in(service: &str, pointer: Option<String>, errors: &mut FieldErrors) {
    let Some(pointer) = pointer else { return };
    let service = Message::resource(Kind::MeshService, service);
    errors.at(&pointer, CONFLICT, || {
        message!(
            "mesh.not_in_service",
            "is not supported while {service} uses this resource",
            service
        )
    });
}

fn refuse_use(pointer: &str, resource: &Message, field: Option<String>, errors: &mut FieldErrors) {
    let Some(field) = field else { return };
    errors.at(pointer, CONFLICT, || {
        if field.ends_with("/pool") {
            return message!(
                "mesh.foreign_pool",
                "cannot be {resource}, because it refers to a pool that is not in this service's pools",
                resource
            );
        }
        message!(
            "mesh.unsupported_setting",
            "cannot be {resource}, because it sets {field}, which a mesh service does not support",
            resource,
            field = field.trim_start_matches("/spec/").replace('/', ".")
        )
    });
}

fn unreachable_from(server: &str, service: &str) -> Message {
    message!(
        "mesh.used_without_mtls",
        "include a pool of {server}, whose mode or protocol cannot reach mesh service {service}",
        server = Message::resource(Kind::VirtualServer, server),
        service
    )
}

fn audience_required() -> Message {
    message!(
        "mesh.audience_required",
        "needs audiences on the JWT provider; otherwise a service account token for any other purpose could enroll"
    )
}

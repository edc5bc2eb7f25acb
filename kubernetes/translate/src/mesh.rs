//! Services that stand for a mesh service. Their routes use its pool, which virtual servers reach over mTLS.
//!
//! Invariant: a mesh service is used only through a namespace that it lists, and an annotated Service never falls back to
//! its endpoints.

use ballast_model::spec::mesh_service::INGRESS;
use ballast_model::{MeshProtocol, MeshServiceSpec};
use serde_json::Value;

use crate::backends::Backend;
use crate::cluster::Object;
use crate::objects::{Port, Service};
use crate::{Context, Fault, Id};

/// On a Service, names the mesh service.
pub(crate) const SERVICE: &str = "ballast.lb/mesh-service";
/// On a Service, names one of that service's pools. The default is the first.
const POOL: &str = "ballast.lb/mesh-pool";

/// A pool of a mesh service.
#[derive(Clone, Copy)]
pub(crate) struct Meshed<'a> {
    name: &'a str,
    spec: &'a MeshServiceSpec,
    pool: &'a str,
}

impl Backend<'_> {
    /// Refuses a mesh service for a virtual server that is not HTTP, unless both can carry a TCP stream over mTLS.
    /// Ballast would reject the whole virtual server, which other routes may share.
    pub(crate) fn check_stream(&self, can_add_mtls: bool) -> Result<(), Fault> {
        let Some(Meshed { name, spec, .. }) = self.mesh else { return Ok(()) };
        let why = match spec.protocol {
            MeshProtocol::Http => "needs an HTTPRoute, a GRPCRoute or an Ingress",
            MeshProtocol::Tcp if can_add_mtls => return Ok(()),
            MeshProtocol::Tcp => "cannot be reached with TLS passthrough or in mode nat",
        };
        Err(Fault("UnsupportedProtocol", format!("mesh service {name} {why}")))
    }
}

impl<'a> Context<'a> {
    /// The pool that the annotations of `service` select, if it has any.
    pub(crate) fn meshed(
        &self,
        service: &'a Object<Service>,
        port: &Port,
    ) -> Result<Option<Meshed<'a>>, Fault> {
        let (id, annotations) = (&service.id, &service.metadata.annotations);
        let missing = |why| Fault("BackendNotFound", format!("{id}: {why}"));
        let (name, wanted) = match (annotations.get(SERVICE), annotations.get(POOL)) {
            (None, None) => return Ok(None),
            (None, Some(_)) => return Err(missing(format!("{POOL} requires {SERVICE}"))),
            (Some(name), pool) => (name, pool),
        };
        let spec = self.memory.mesh_services.get(name).ok_or_else(|| {
            missing(format!(
                "mesh service {name:.128} does not exist, or lacks the label shared=true"
            ))
        })?;
        let mut accounts = spec.kubernetes.iter().flat_map(|it| &it.service_accounts);
        if !accounts.any(|it| it.split_once('/').is_some_and(|it| it.0 == id.namespace)) {
            let why = format!(
                "{id}: mesh service {name} lists no account of namespace {} in kubernetes.service_accounts",
                id.namespace
            );
            return Err(Fault("RefNotPermitted", why));
        }
        if port.protocol != "TCP" {
            let why = format!("{id}: the mesh does not carry {}", port.protocol);
            return Err(Fault("UnsupportedProtocol", why));
        }
        let pool = spec.pools.iter().find(|it| wanted.is_none_or(|pool| pool == *it));
        let pool = pool.ok_or_else(|| {
            let wanted = wanted.map(|it| format!(" named {it:.128}")).unwrap_or_default();
            missing(format!("mesh service {name} has no pool{wanted}"))
        })?;
        Ok(Some(Meshed { name, spec, pool }))
    }

    /// The name of the pool for the Service `id`. `settings` are those that a generated pool would have had.
    pub(crate) fn mesh_pool(
        &mut self,
        id: &Id,
        Meshed { name, spec, pool }: Meshed<'_>,
        settings: &Value,
    ) -> Result<String, Fault> {
        // The application would expect a handshake or a header that its sidecar does not send.
        if !settings["tls"].is_null() || !settings["send_proxy_protocol"].is_null() {
            let why = format!(
                "{id} is mesh service {name}, which does not support backend TLS or the PROXY protocol"
            );
            return Err(Fault("UnsupportedValue", why));
        }
        let fields = settings.as_object().into_iter().flatten();
        let ignored = fields.filter(|(field, value)| *field != "protocol" && !value.is_null());
        for (field, _) in ignored {
            let why = format!("an annotation sets {field}; set it on pool {pool} instead");
            self.warn(id, Fault("UnsupportedAnnotation", why));
        }
        if !spec.admits(INGRESS) {
            let why =
                format!("mesh service {name} denies all requests; add an allow rule for {INGRESS}");
            self.warn(id, Fault("Degraded", why));
        }
        Ok(pool.to_owned())
    }
}

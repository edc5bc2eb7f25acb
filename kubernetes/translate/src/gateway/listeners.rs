//! Validates listeners, and resolves their certificates.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use crate::certificates::Usage;
use crate::cluster::Object;
use crate::objects::{self, Gateway, Route, Validation};
use crate::{Context, Fault, Id, Kind};

pub(super) const INSECURE_FALLBACK: &str = "AllowInsecureFallback";

pub(super) struct Listener<'a> {
    /// The Gateway or ListenerSet.
    pub(super) owner: &'a Id,
    pub(super) spec: &'a objects::Listener,
    /// As Ballast names it.
    pub(super) protocol: &'static str,
    pub(super) kinds: Vec<Kind>,
    pub(super) certificates: Vec<String>,
    pub(super) client_auth: Option<Value>,
    /// Oldest first, with the hosts that both match.
    pub(super) routes: Vec<(&'a Object<Route>, BTreeSet<&'a str>)>,
    pub(super) not_accepted: Option<Fault>,
    pub(super) unresolved: Option<Fault>,
    pub(super) not_programmed: Option<Fault>,
}

impl<'a> Listener<'a> {
    pub(super) fn new(
        cx: &mut Context<'_>,
        gateway: &Object<Gateway>,
        owner: &'a Id,
        spec: &'a objects::Listener,
    ) -> Self {
        let (protocol, mut kinds) = match (spec.protocol.as_str(), spec.tls.mode.as_str()) {
            ("HTTP", _) => ("http", vec![Kind::HTTPRoute, Kind::GRPCRoute]),
            ("HTTPS", _) => ("https", vec![Kind::HTTPRoute, Kind::GRPCRoute]),
            ("TLS", "Passthrough") => ("tls_passthrough", vec![Kind::TLSRoute]),
            ("TLS", _) => ("tls", vec![Kind::TLSRoute]),
            ("TCP", _) => ("tcp", vec![Kind::TCPRoute]),
            ("UDP", _) => ("udp", vec![Kind::UDPRoute]),
            _ => ("", Vec::new()),
        };
        let wanted = &spec.allowed_routes.kinds;
        let is_unknown = wanted.iter().any(|it| !kinds.iter().any(|kind| it.is(*kind)));
        let unresolved = is_unknown
            .then(|| Fault("InvalidRouteKinds", format!("this protocol supports only {kinds:?}")));
        kinds.retain(|kind| wanted.is_empty() || wanted.iter().any(|it| it.is(*kind)));
        let not_accepted = protocol
            .is_empty()
            .then(|| Fault("UnsupportedProtocol", "use HTTP, HTTPS, TLS, TCP or UDP".into()));
        let (certificates, client_auth, routes, not_programmed) = Default::default();
        let mut listener = Self {
            owner,
            spec,
            protocol,
            kinds,
            certificates,
            client_auth,
            routes,
            not_accepted,
            unresolved,
            not_programmed,
        };
        if matches!(protocol, "https" | "tls") {
            listener.resolve_certificates(cx);
            let frontend = &gateway.spec.tls.frontend;
            let tls = frontend
                .per_port
                .iter()
                .find(|it| it.port == spec.port)
                .map_or(&frontend.default, |it| &it.tls);
            tls.validation.iter().for_each(|it| listener.resolve_client_auth(cx, &gateway.id, it));
        }
        listener
    }

    /// Why it serves nothing.
    pub(super) fn fault(&self) -> Option<&Fault> {
        self.not_accepted.as_ref().or(self.not_programmed.as_ref())
    }

    /// Whether it is UDP, and its port.
    pub(super) fn socket(&self) -> (bool, u16) {
        (self.protocol == "udp", self.spec.port)
    }

    fn resolve_certificates(&mut self, cx: &mut Context<'_>) {
        let reason = "InvalidCertificateRef";
        let usage =
            Usage { user: self.owner, part: &self.spec.name, hosts: &[&self.spec.hostname] };
        for reference in &self.spec.tls.certificate_refs {
            match cx
                .cluster
                .resolve(self.owner, reference, Kind::Secret, reason)
                .and_then(|id| cx.certificate(&id, usage, reason))
            {
                Ok(name) => self.certificates.push(name),
                Err(fault) => self.unresolved = Some(fault),
            }
        }
        self.not_programmed = self
            .certificates
            .is_empty()
            .then(|| Fault("Invalid", "it has no valid certificate".into()));
    }

    fn resolve_client_auth(&mut self, cx: &Context<'_>, gateway: &Id, validation: &Validation) {
        let (pem, fault) =
            cx.ca_bundle(gateway, &validation.ca_certificate_refs, "InvalidCACertificateKind");
        let mode =
            if validation.mode == INSECURE_FALLBACK { "optional_unverified" } else { "required" };
        self.unresolved = fault.or(self.unresolved.take());
        self.not_accepted = pem.is_none().then(|| {
            Fault("NoValidCACertificate", "no CA for client certificates is valid".into())
        });
        self.client_auth = Some(json!({"ca_pem": pem, "mode": mode}));
    }
}

/// An earlier object's listener wins a conflict. Among the remaining listeners of one object, both sides lose.
pub(super) fn find_conflicts(earlier: &[Listener<'_>], own: &mut [Listener<'_>]) {
    for is_internal in [false, true] {
        let faults: Vec<_> =
            own.iter().map(|it| conflict(it, if is_internal { own } else { earlier })).collect();
        for (listener, fault) in own.iter_mut().zip(faults).filter(|it| it.0.not_accepted.is_none())
        {
            // Mixed TLS modes on a port are not supported for any kind of route.
            if listener.spec.protocol == "TLS"
                && fault.as_ref().is_some_and(|it| it.0 == "ProtocolConflict")
            {
                listener.kinds.clear();
            }
            listener.not_accepted = fault;
        }
    }
}

fn conflict(own: &Listener<'_>, others: &[Listener<'_>]) -> Option<Fault> {
    let mut rivals = others.iter().filter(|it| {
        !std::ptr::eq(it.spec, own.spec) && it.socket() == own.socket() && it.not_accepted.is_none()
    });
    let rival =
        rivals.find(|it| it.protocol != own.protocol || it.spec.hostname == own.spec.hostname)?;
    let reason =
        if rival.protocol == own.protocol { "HostnameConflict" } else { "ProtocolConflict" };
    Some(Fault(reason, format!("it conflicts with another listener on port {}", own.spec.port)))
}

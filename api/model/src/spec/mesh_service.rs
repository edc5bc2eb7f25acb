//! Mesh services: a service's identity, its allowed callers, and the services that it calls.

use std::collections::BTreeSet;

use crate::base::kind::Kind;
use crate::base::limits::{MESH_LIST_MAX_COUNT, POLICY_SPLIT_MAX_COUNT, SERVER_POLICY_MAX_COUNT};
use crate::base::resource::{Reference, Spec};
use crate::base::settings::settings;
use crate::base::validate::{self, FieldErrors};
use crate::message;

/// The caller that stands for the cluster's virtual servers. No service can have this name.
pub const INGRESS: &str = "ingress";
/// The caller that stands for every service, but not for [`INGRESS`].
pub const ANY_SERVICE: &str = "*";
/// What precedes a site's name when it is a caller.
pub const SITE_CALLER: &str = "site/";
/// Longest name of a site that can be a caller. The name must fit into a TLS server name.
const SITE_CALLER_MAX_CHARS: usize = 100;

/// Whether `caller` is the virtual servers, or one of their sites.
pub fn is_ingress(caller: &str) -> bool {
    caller == INGRESS || caller.starts_with(SITE_CALLER)
}

/// A service in the mesh. Its name is the identity of its workloads, each of which is an application with a sidecar.
#[settings(default)]
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct MeshServiceSpec {
    /// Protocol that the application serves.
    pub protocol: MeshProtocol,
    /// Names of the pools that the service's workloads join. The first receives calls unless a policy routes them to
    /// another. The pools must have no members of their own, and each sidecar runs their monitors against its
    /// application. If empty, the service only makes calls.
    #[field(omit_default, count = 0..=POLICY_SPLIT_MAX_COUNT)]
    pub pools: Vec<String>,
    /// Names of the policies that callers' sidecars apply to HTTP requests to this service, for splits, timeouts and
    /// rewrites. They can refer only to the service's pools, and cannot use filters or secrets.
    #[field(omit_default, count = 0..=SERVER_POLICY_MAX_COUNT)]
    pub policies: Vec<String>,
    /// Rules for who may call the service. A call that matches none is denied.
    #[field(omit_default, count = 0..=MESH_LIST_MAX_COUNT)]
    pub allow: Vec<MeshAllowRule>,
    /// What happens to calls that no rule allows.
    pub authorization: MeshAuthorization,
    /// Services that this service calls. Its sidecars open a local port for each.
    #[field(omit_default, count = 0..=MESH_LIST_MAX_COUNT)]
    pub calls: Vec<MeshCall>,
    /// Lets pods enroll with their Kubernetes service account token. If omitted, sidecars need an enrollment token.
    pub kubernetes: Option<MeshKubernetes>,
    /// Name of the service whose workloads serve this one on a further port, with the sidecar option `--port`. A port has
    /// its own protocol, pools and rules, and the identity of that service.
    #[field(since = MESH_UPKEEP)]
    pub port_of: Option<String>,
}

/// The protocol of a mesh service.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MeshProtocol {
    /// HTTP/1.1, HTTP/2 and gRPC, balanced per request. For gRPC, set the pool's `protocol` to `http2`.
    #[default]
    Http,
    /// Any TCP stream, balanced per connection.
    Tcp,
}

/// What happens to calls that no rule allows.
#[settings(as_str)]
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum MeshAuthorization {
    /// They are denied and reported.
    #[default]
    Enforce,
    /// They are reported, but reach the application. Callers still need a valid identity.
    LogOnly,
}

/// A rule that allows calls to a mesh service.
#[settings]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct MeshAllowRule {
    /// Names of the calling services. `ingress` stands for the cluster's virtual servers and all their sites, `site/NAME`
    /// for one site, and `*` for every service except `ingress`.
    #[field(count = 1..=MESH_LIST_MAX_COUNT)]
    pub from: Vec<String>,
    /// HTTP methods, such as `GET`. If empty, every method is allowed.
    #[field(omit_default, count = 0..=MESH_LIST_MAX_COUNT)]
    pub methods: Vec<String>,
    /// Path prefixes. `/api` matches `/api` and `/api/x`, but not `/apix`. For gRPC, use `/package.Service` or
    /// `/package.Service/Method`. If empty, every path is allowed.
    #[field(omit_default, count = 0..=MESH_LIST_MAX_COUNT)]
    pub path_prefixes: Vec<String>,
}

/// A service that a mesh service calls.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MeshCall {
    /// Name of the service.
    pub service: String,
    /// Loopback port on which the application reaches that service.
    #[field(range = 1..=u16::MAX)]
    #[schema(value_type = crate::base::schema::Port)]
    pub port: u16,
}

/// Enrollment with Kubernetes service account tokens.
#[settings]
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct MeshKubernetes {
    /// Name of the JWT provider that has the Kubernetes cluster's signing keys. It must set `audiences`.
    pub jwt_provider: String,
    /// Service accounts that may enroll, as `NAMESPACE/NAME`.
    #[field(count = 1..=MESH_LIST_MAX_COUNT)]
    pub service_accounts: Vec<String>,
}

impl MeshAllowRule {
    /// A rule for one caller.
    pub fn new(from: &str, methods: Vec<String>, path_prefixes: Vec<String>) -> Self {
        Self { from: vec![from.to_owned()], methods, path_prefixes }
    }

    /// Whether `from` covers `caller`.
    pub fn applies_to(&self, caller: &str) -> bool {
        let all = if is_ingress(caller) { INGRESS } else { ANY_SERVICE };
        self.from.iter().any(|it| it == caller || it == all)
    }

    fn validate(&self, protocol: MeshProtocol, errors: &mut FieldErrors) {
        each(errors, "from", &self.from, |errors, i, name| {
            let site = name.strip_prefix(SITE_CALLER);
            if name != ANY_SERVICE {
                validate::name(errors, &i.to_string(), site.unwrap_or(name));
            }
            errors.require(
                site.is_none() || protocol == MeshProtocol::Http,
                i,
                "not_allowed",
                || {
                    message!(
                        "mesh.site_needs_http",
                        "cannot name a site, because sites call only HTTP services"
                    )
                },
            );
            errors.require(
                site.is_none_or(|it| it.len() <= SITE_CALLER_MAX_CHARS),
                i,
                "too_long",
                || {
                    message!(
                        "mesh.site_name_too_long",
                        "must name a site with at most {max} characters",
                        max = SITE_CALLER_MAX_CHARS
                    )
                },
            );
        });
        for (field, list) in [("methods", &self.methods), ("path_prefixes", &self.path_prefixes)] {
            require_http(errors, field, protocol, !list.is_empty());
        }
        each(errors, "methods", &self.methods, |errors, i, method| {
            let is_allowed = |byte: u8| byte.is_ascii_uppercase() || byte == b'-';
            let is_valid = (1..=32).contains(&method.len()) && method.bytes().all(is_allowed);
            errors.require(is_valid, i, "invalid_value", || {
                message!("mesh.invalid_method", "must be an HTTP method in uppercase, such as GET")
            });
        });
        each(errors, "path_prefixes", &self.path_prefixes, |errors, i, prefix| {
            let is_allowed = |byte: u8| byte.is_ascii_graphic() && !b"*?#;\\".contains(&byte);
            let is_valid = prefix.starts_with('/')
                && prefix.len() <= 1_024
                && prefix.bytes().all(is_allowed)
                && !prefix.split('/').any(|segment| segment == "..");
            errors.require(is_valid, i, "invalid_value", || {
                message!(
                    "mesh.invalid_path_prefix",
                    "must be a path of up to 1,024 ASCII characters without wildcards or a query, such as /api; \
                     it also matches every path below it"
                )
            });
        });
    }
}

impl MeshServiceSpec {
    /// Whether at least some calls of `caller` reach the application.
    pub fn admits(&self, caller: &str) -> bool {
        self.authorization == MeshAuthorization::LogOnly
            || self.allow.iter().any(|rule| rule.applies_to(caller))
    }

    /// Whether `allow` or `calls` names that service.
    pub fn mentions(&self, service: &str) -> bool {
        let callers = self.allow.iter().flat_map(|rule| &rule.from);
        callers.chain(self.calls.iter().map(|call| &call.service)).any(|it| it == service)
    }

    /// The sites that the rules name.
    pub fn named_sites(&self) -> BTreeSet<&str> {
        let callers = self.allow.iter().flat_map(|rule| &rule.from);
        callers.filter_map(|it| it.strip_prefix(SITE_CALLER)).collect()
    }

    fn validate_calls(&self, errors: &mut FieldErrors) {
        let (mut services, mut ports) = (BTreeSet::new(), BTreeSet::new());
        each(errors, "calls", &self.calls, |errors, i, call| {
            errors.within(i, |errors| {
                validate::name(errors, "service", &call.service);
                require_unique(errors, "service", services.insert(&call.service));
                require_unique(errors, "port", ports.insert(call.port));
            });
        });
    }
}

impl Spec for MeshServiceSpec {
    const KIND: Kind = Kind::MeshService;

    fn check_rules(&self, errors: &mut FieldErrors) {
        for (field, list) in [("pools", &self.pools), ("policies", &self.policies)] {
            let mut seen = BTreeSet::new();
            each(errors, field, list, |errors, i, name| {
                require_unique(errors, i, seen.insert(name));
            });
        }
        require_http(errors, "policies", self.protocol, !self.policies.is_empty());
        each(errors, "allow", &self.allow, |errors, i, rule| {
            errors.within(i, |errors| rule.validate(self.protocol, errors));
        });
        self.validate_calls(errors);
        for (field, is_set) in
            [("calls", !self.calls.is_empty()), ("kubernetes", self.kubernetes.is_some())]
        {
            errors.require(self.port_of.is_none() || !is_set, field, "not_allowed", || {
                message!("mesh.not_on_port", "belongs on the service that port_of names")
            });
        }
        let Some(MeshKubernetes { service_accounts, .. }) = &self.kubernetes else { return };
        errors.within("kubernetes", |errors| {
            each(errors, "service_accounts", service_accounts, |errors, i, account| {
                let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'-');
                let is_name =
                    |it: &str| (1..=253).contains(&it.len()) && it.bytes().all(is_allowed);
                let is_valid =
                    account.split_once('/').is_some_and(|it| is_name(it.0) && is_name(it.1));
                errors.require(is_valid, i, "invalid_value", || {
                    message!(
                        "mesh.invalid_service_account",
                        "must have the form NAMESPACE/NAME, such as shop/web"
                    )
                });
            });
        });
    }

    fn references(&self) -> Vec<Reference> {
        let provider = self.kubernetes.iter().map(|it| {
            Reference::new("/spec/kubernetes/jwt_provider", Kind::JwtProvider, &it.jwt_provider)
        });
        let parent =
            self.port_of.iter().map(|it| Reference::new("/spec/port_of", Kind::MeshService, it));
        Reference::list("/spec/pools", Kind::Pool, &self.pools)
            .chain(parent)
            .chain(Reference::list("/spec/policies", Kind::Policy, &self.policies))
            .chain(provider)
            .collect()
    }
}

fn each<'a, T>(
    errors: &mut FieldErrors,
    field: &str,
    list: &'a [T],
    mut check: impl FnMut(&mut FieldErrors, usize, &'a T),
) {
    errors.within(field, |errors| {
        for (i, item) in list.iter().enumerate().take(MESH_LIST_MAX_COUNT) {
            check(errors, i, item);
        }
    });
}

fn require_unique(errors: &mut FieldErrors, segment: impl std::fmt::Display, is_new: bool) {
    errors.require(is_new, segment, "duplicate", || {
        message!("field.duplicate", "is a duplicate of an earlier entry")
    });
}

fn require_http(errors: &mut FieldErrors, field: &str, protocol: MeshProtocol, is_set: bool) {
    errors.require(protocol == MeshProtocol::Http || !is_set, field, "not_allowed", || {
        message!(
            "field.requires_value",
            "is only allowed when {field} is {value}",
            field = "protocol",
            value = "http"
        )
    });
}

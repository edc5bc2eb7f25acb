//! A copy of the watched objects, and the references between them.

use std::collections::BTreeMap;
use std::fmt;

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;

use crate::Fault;
use crate::objects::{self, Metadata, Namespaces, Reference};

pub(crate) const GATEWAY_GROUP: &str = "gateway.networking.k8s.io";
/// Of a password hash, in Base64.
const HASH_MAX_BYTES: usize = 512;
const HEADER_MAX_BYTES: usize = 4_096;

macro_rules! kinds {
    ($($Kind:ident: $group:expr, $version:literal, $plural:literal, $table:ident;)*) => {
        /// A kind of Kubernetes object. `Debug` prints its name.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum Kind {
            $(#[doc = $plural] $Kind),*
        }

        impl Kind {
            /// All kinds.
            pub const ALL: &[Self] = &[$(Self::$Kind),*];

            /// Its API group, version, name and plural.
            pub const fn api(self) -> [&'static str; 4] {
                match self {
                    $(Self::$Kind => [$group, $version, stringify!($Kind), $plural]),*
                }
            }
        }

        impl Cluster {
            /// Adds or replaces an object. Returns false if the change cannot affect traffic.
            ///
            /// # Errors
            /// It does not fit its schema. The previous version stays.
            pub fn put(&mut self, kind: Kind, object: Value) -> serde_json::Result<bool> {
                let id = Id::of(kind, &object);
                match kind {
                    $(Kind::$Kind => Ok(replace(&mut self.$table, Object::read(id, object)?))),*
                }
            }

            /// Removes an object.
            pub fn remove(&mut self, id: &Id) {
                match id.kind {
                    $(Kind::$Kind => drop(self.$table.remove(id))),*
                }
            }

            /// Removes the objects of a kind that `keep` rejects.
            pub fn retain(&mut self, kind: Kind, keep: impl Fn(&Id) -> bool) {
                match kind {
                    $(Kind::$Kind => self.$table.retain(|id, _| id.kind != kind || keep(id))),*
                }
            }

            pub(crate) fn metadata(&self, id: &Id) -> Option<&Metadata> {
                match id.kind {
                    $(Kind::$Kind => self.$table.get(id).map(|it| &it.metadata)),*
                }
            }
        }
    };
}

kinds! {
    Namespace: "", "v1", "namespaces", namespaces;
    Node: "", "v1", "nodes", nodes;
    Service: "", "v1", "services", services;
    Secret: "", "v1", "secrets", data;
    ConfigMap: "", "v1", "configmaps", data;
    EndpointSlice: "discovery.k8s.io", "v1", "endpointslices", slices;
    IngressClass: "networking.k8s.io", "v1", "ingressclasses", ingress_classes;
    Ingress: "networking.k8s.io", "v1", "ingresses", ingresses;
    GatewayClass: GATEWAY_GROUP, "v1", "gatewayclasses", gateway_classes;
    Gateway: GATEWAY_GROUP, "v1", "gateways", gateways;
    ListenerSet: GATEWAY_GROUP, "v1", "listenersets", listener_sets;
    HTTPRoute: GATEWAY_GROUP, "v1", "httproutes", routes;
    GRPCRoute: GATEWAY_GROUP, "v1", "grpcroutes", routes;
    TLSRoute: GATEWAY_GROUP, "v1", "tlsroutes", routes;
    TCPRoute: GATEWAY_GROUP, "v1", "tcproutes", routes;
    UDPRoute: GATEWAY_GROUP, "v1", "udproutes", routes;
    ReferenceGrant: GATEWAY_GROUP, "v1beta1", "referencegrants", grants;
    BackendTLSPolicy: GATEWAY_GROUP, "v1", "backendtlspolicies", tls_policies;
    RouteFilter: "ballast.lb", "v1alpha1", "routefilters", filters;
}

/// Identifies an object.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Id {
    /// Empty for a cluster-wide object.
    pub namespace: String,
    /// Its name.
    pub name: String,
    /// Its kind.
    pub kind: Kind,
}

impl Id {
    pub(crate) fn new(kind: Kind, namespace: &str, name: &str) -> Self {
        Self { kind, namespace: namespace.into(), name: name.into() }
    }

    /// Reads the description of a resource that the controller has created.
    pub fn from_description(text: &str) -> Option<Self> {
        let (kind, path) = text.strip_prefix("Kubernetes ")?.split_once(' ')?;
        let (namespace, name) = path.split_once('/').unwrap_or(("", path));
        Some(Self::new(*Kind::ALL.iter().find(|it| it.api()[2] == kind)?, namespace, name))
    }

    /// Reads an object's metadata.
    pub fn of(kind: Kind, object: &Value) -> Self {
        let text = |field: &str| object["metadata"][field].as_str().unwrap_or_default();
        Self::new(kind, text("namespace"), text("name"))
    }
}

impl fmt::Display for Id {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let slash = if self.namespace.is_empty() { "" } else { "/" };
        write!(f, "{:?} {}{slash}{}", self.kind, self.namespace, self.name)
    }
}

pub(crate) struct Object<S> {
    pub(crate) id: Id,
    pub(crate) metadata: Metadata,
    pub(crate) spec: S,
    pub(crate) status: Value,
}

impl<S: DeserializeOwned> Object<S> {
    fn read(id: Id, mut object: Value) -> serde_json::Result<Self> {
        remove_nulls(&mut object);
        if let Some(data) = object.get_mut("data").and_then(Value::as_object_mut) {
            // The keys of a Secret stay, because they can be the users of an `auth-map`.
            data.retain(|key, value| {
                let is_needed = is_needed(id.kind, key, value.as_str().unwrap_or_default());
                if !is_needed {
                    *value = "".into();
                }
                is_needed || id.kind == Kind::Secret
            });
        }
        let mut metadata = Metadata::deserialize(&object["metadata"])?;
        metadata.annotations.remove("kubectl.kubernetes.io/last-applied-configuration");
        let spec = S::deserialize(object.get("spec").unwrap_or(&object))?;
        Ok(Self { id, metadata, spec, status: object["status"].take() })
    }
}

/// Whether an annotation or a reference could use this entry of a Secret or ConfigMap. The others are not kept in memory.
fn is_needed(kind: Kind, key: &str, value: &str) -> bool {
    let is_hash =
        || STANDARD.decode(value).is_ok_and(|it| it.starts_with(b"$") || it.starts_with(b"{S"));
    ["auth", "ca.crl", "ca.crt", "tls.crt", "tls.key"].contains(&key)
        || match kind {
            Kind::Secret => value.len() <= HASH_MAX_BYTES && is_hash(),
            _ => value.len() <= HEADER_MAX_BYTES && !value.trim().contains('\n'),
        }
}

type Table<S> = BTreeMap<Id, Object<S>>;

/// Returns false if only the status has changed. Kinds without a generation always count as changed.
fn replace<S>(table: &mut Table<S>, object: Object<S>) -> bool {
    let new = &object.metadata;
    let is_same = table.get(&object.id).is_some_and(|Object { metadata: old, .. }| {
        new.generation > 0
            && (old.generation, &old.uid, &old.labels, &old.annotations)
                == (new.generation, &new.uid, &new.labels, &new.annotations)
    });
    table.insert(object.id.clone(), object);
    !is_same
}

/// The watched objects. It holds private keys, so it has no `Debug`.
#[derive(Default)]
pub struct Cluster {
    namespaces: Table<objects::Empty>,
    grants: Table<objects::Grant>,
    pub(crate) nodes: Table<objects::Empty>,
    pub(crate) services: Table<objects::Service>,
    pub(crate) data: Table<objects::Data>,
    pub(crate) slices: Table<objects::Slice>,
    pub(crate) ingress_classes: Table<objects::IngressClass>,
    pub(crate) ingresses: Table<objects::Ingress>,
    pub(crate) gateway_classes: Table<objects::GatewayClass>,
    pub(crate) gateways: Table<objects::Gateway>,
    pub(crate) listener_sets: Table<objects::ListenerSet>,
    pub(crate) routes: Table<objects::Route>,
    pub(crate) tls_policies: Table<objects::TlsPolicy>,
    pub(crate) filters: Table<serde_json::Map<String, Value>>,
}

impl Cluster {
    /// The object of `kind` that `from` refers to, if it may. `reason` is for a reference to another kind.
    pub(crate) fn resolve(
        &self,
        from: &Id,
        to: &Reference,
        kind: Kind,
        reason: &'static str,
    ) -> Result<Id, Fault> {
        let id = to
            .target(from, kind)
            .ok_or_else(|| Fault(reason, format!("{} must refer to a {kind:?}", to.name)))?;
        let permits =
            |grant: &Object<objects::Grant>| {
                grant.id.namespace == id.namespace
                    && grant.spec.from.iter().any(|it| {
                        it.is(from.kind) && it.namespace.as_ref() == Some(&from.namespace)
                    })
                    && grant
                        .spec
                        .to
                        .iter()
                        .any(|it| it.is(kind) && (it.name.is_empty() || it.name == id.name))
            };
        if id.namespace != from.namespace && !self.grants.values().any(permits) {
            return Err(Fault(
                "RefNotPermitted",
                format!("no ReferenceGrant allows a reference to {id}"),
            ));
        }
        Ok(id)
    }

    /// Whether `parent` lets objects in the namespace of `child` attach to it.
    pub(crate) fn admits(&self, rule: &Namespaces, default: &str, parent: &Id, child: &Id) -> bool {
        match (rule.from.as_deref().unwrap_or(default), &rule.selector) {
            ("All", _) => true,
            ("Same", _) => parent.namespace == child.namespace,
            ("Selector", Some(selector)) => {
                let namespace = self.metadata(&Id::new(Kind::Namespace, "", &child.namespace));
                namespace.is_some_and(|it| selector.matches(&it.labels))
            }
            _ => false,
        }
    }
}

impl Reference {
    pub(crate) fn is(&self, kind: Kind) -> bool {
        let [group, _, name, _] = kind.api();
        self.group.as_ref().is_none_or(|it| it == group)
            && self.kind.as_ref().is_none_or(|it| it == name)
    }

    pub(crate) fn target(&self, from: &Id, kind: Kind) -> Option<Id> {
        self.is(kind)
            .then(|| Id::new(kind, self.namespace.as_ref().unwrap_or(&from.namespace), &self.name))
    }
}

/// In the order in which conflicts are won: by age, then by namespace and name.
pub(crate) fn oldest_first<S>(table: &Table<S>) -> Vec<&Object<S>> {
    let mut all: Vec<_> = table.values().collect();
    all.sort_by_key(|it| &it.metadata.creation_timestamp);
    all
}

/// The elements of a JSON array, if it is one.
pub(crate) fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

pub(crate) fn remove_nulls(value: &mut Value) {
    match value {
        Value::Array(list) => list.iter_mut().for_each(remove_nulls),
        Value::Object(fields) => {
            fields.retain(|_, it| !it.is_null());
            fields.values_mut().for_each(remove_nulls);
        }
        _ => {}
    }
}

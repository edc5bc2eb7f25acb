//! The fields of Kubernetes objects that the translation reads. The API server has filled in their defaults.

use std::collections::BTreeMap;

use serde::Deserialize;
use serde_json::Value;

macro_rules! types {
    ($($Name:ident { $($(#[$meta:meta])* $field:ident: $Type:ty),* $(,)? })*) => {$(
        #[derive(Default, Deserialize)]
        #[serde(default, rename_all = "camelCase")]
        pub(crate) struct $Name {
            $($(#[$meta])* pub(crate) $field: $Type),*
        }
    )*};
}

pub(crate) type Strings = BTreeMap<String, String>;

types! {
    Metadata {
        uid: String, generation: u64, resource_version: String, creation_timestamp: String,
        labels: Strings, annotations: Strings,
    }
    Empty {}
    Data { data: Strings }
    Selector { match_labels: Strings, match_expressions: Vec<Requirement> }
    Requirement { key: String, operator: String, values: Vec<String> }
    Service {
        r#type: String, ports: Vec<Port>, ip_families: Vec<String>, external_traffic_policy: String,
        load_balancer_class: Option<String>, load_balancer_source_ranges: Vec<String>,
        #[serde(rename = "loadBalancerIP")] load_balancer_ip: Option<String>,
        session_affinity: String, session_affinity_config: Value, external_name: String,
    }
    Port { name: String, port: u16, protocol: String, app_protocol: String, node_port: Option<u16>, target_port: Value }
    Slice { address_type: String, ports: Vec<Port>, endpoints: Vec<Endpoint> }
    Endpoint { addresses: Vec<String>, conditions: EndpointConditions, node_name: String, target_ref: Target }
    Target { name: String }
    EndpointConditions { ready: Option<bool>, serving: Option<bool>, terminating: bool }

    IngressClass { controller: String }
    Ingress {
        ingress_class_name: Option<String>, default_backend: Option<IngressBackend>,
        tls: Vec<IngressTls>, rules: Vec<IngressRule>,
    }
    IngressTls { hosts: Vec<String>, secret_name: String }
    IngressRule { host: String, http: IngressPaths }
    IngressPaths { paths: Vec<IngressPath> }
    IngressPath { path: String, path_type: String, backend: IngressBackend }
    IngressBackend { service: IngressService }
    IngressService { name: String, port: IngressPort }
    IngressPort { name: Option<String>, number: u16 }

    // Any reference of the Gateway API: to a parent, a backend, a certificate or a policy's target.
    Reference {
        group: Option<String>, kind: Option<String>, namespace: Option<String>, name: String,
        section_name: Option<String>, port: Option<u16>, weight: Option<u32>, filters: Vec<Filter>,
    }
    Grant { from: Vec<Reference>, to: Vec<Reference> }
    GatewayClass { controller_name: String, parameters_ref: Option<Empty> }
    Gateway {
        gateway_class_name: String, listeners: Vec<Listener>, addresses: Vec<Field>,
        infrastructure: Infrastructure, allowed_listeners: Allowed, tls: GatewayTls,
    }
    Infrastructure { parameters_ref: Option<Empty> }
    GatewayTls { backend: BackendTls, frontend: FrontendTls }
    BackendTls { client_certificate_ref: Option<Reference> }
    FrontendTls { default: PortTls, per_port: Vec<PerPort> }
    PerPort { port: u16, tls: PortTls }
    PortTls { validation: Option<Validation> }
    Validation { ca_certificate_refs: Vec<Reference>, mode: String, hostname: String, subject_alt_names: Vec<AltName> }
    AltName { hostname: String }
    TlsPolicy { target_refs: Vec<Reference>, validation: Validation }
    ListenerSet { parent_ref: Reference, listeners: Vec<Listener> }
    Listener { name: String, hostname: String, port: u16, protocol: String, tls: ListenerTls, allowed_routes: Allowed }
    ListenerTls { mode: String, certificate_refs: Vec<Reference> }
    Allowed { namespaces: Namespaces, kinds: Vec<Reference> }
    Namespaces { from: Option<String>, selector: Option<Selector> }

    // Any of the five kinds of route.
    Route { parent_refs: Vec<Reference>, hostnames: Vec<String>, rules: Vec<RouteRule> }
    RouteRule {
        matches: Vec<Match>, filters: Vec<Filter>, backend_refs: Vec<Reference>, timeouts: Strings,
        retry: Option<Empty>, session_persistence: Option<Empty>,
    }
    Match { path: Option<Field>, method: Value, headers: Vec<Field>, query_params: Vec<Field> }
    Field { r#type: String, name: String, value: String }
    Filter {
        r#type: String, request_header_modifier: HeaderModifier, response_header_modifier: HeaderModifier,
        request_redirect: NewUrl, url_rewrite: NewUrl, request_mirror: Box<Mirror>, cors: Cors,
        extension_ref: Box<Reference>,
    }
    HeaderModifier { set: Vec<Field>, add: Vec<Field>, remove: Vec<String> }
    NewUrl { scheme: Option<String>, hostname: Option<String>, path: NewPath, port: Option<u16>, status_code: Option<u16> }
    NewPath { replace_full_path: Option<String>, replace_prefix_match: Option<String> }
    Mirror { backend_ref: Reference, percent: Option<u64>, fraction: Option<Fraction> }
    Fraction { numerator: u64, denominator: Option<u64> }
    Cors {
        allow_origins: Vec<String>, allow_methods: Vec<String>, allow_headers: Vec<String>, expose_headers: Vec<String>,
        allow_credentials: bool, max_age: Option<u32>,
    }
}

impl Selector {
    pub(crate) fn matches(&self, labels: &Strings) -> bool {
        let holds = |it: &Requirement| match (it.operator.as_str(), labels.get(&it.key)) {
            ("In", Some(value)) => it.values.contains(value),
            ("NotIn", Some(value)) => !it.values.contains(value),
            ("Exists", Some(_)) | ("NotIn" | "DoesNotExist", None) => true,
            _ => false,
        };
        self.match_labels.iter().all(|(key, value)| labels.get(key) == Some(value))
            && self.match_expressions.iter().all(holds)
    }
}

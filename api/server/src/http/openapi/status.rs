//! Describes the `status` that `?status=true` adds to a resource, as `Observed::of` builds it.

use ballast_model::Kind;
use serde_json::{Map, Value, json};

use crate::base::schema::{schema, schema_of};
use crate::context::feature::Features;

/// Adds `status` to the schema of each kind that has one.
pub(super) fn describe(schemas: &mut Map<String, Value>, features: &Features) {
    for kind in Kind::ALL {
        let reference = schema_of("Resource", *kind);
        let resource = reference["$ref"].as_str().and_then(|path| path.rsplit('/').next());
        let (Some(resource), Some(mut status)) = (resource, status_of(*kind, features)) else {
            continue;
        };
        let name = format!(
            "Observed{}",
            resource.trim_start_matches("Resource_").trim_end_matches("Spec")
        );
        let description = format!(
            "The runtime status of the {}, as reported by the nodes.",
            kind.singular().replace('-', " ")
        );
        status["description"] = description.into();
        if let Some(nodes) = status.pointer_mut("/properties/nodes/items") {
            let per_node = format!("{name}ByNode");
            schemas.insert(per_node.clone(), std::mem::replace(nodes, schema(&per_node)));
        }
        let mut property = schema(&name);
        property["description"] = "Present only with `?status=true`.".into();
        property["readOnly"] = true.into();
        schemas[resource]["properties"]["status"] = property;
        schemas.insert(name, status);
    }
}

/// None for kinds that nothing is observed of.
fn status_of(kind: Kind, features: &Features) -> Option<Value> {
    let list = |name| json!({ "type": "array", "items": schema(name) });
    let time = |description: &str| json!({ "type": "integer", "format": "int64", "description": description });
    Some(match kind {
        Kind::Certificate => {
            let mut status =
                per_node(json!({ "certificate": nullable(schema("CertificateStatus")) }));
            status["properties"]["issuance"] = schema("IssuanceReport");
            status["properties"]["leaf"] = nullable(json!({
                "type": "object",
                "description": "The contents of the leaf certificate; null until there is one.",
                "required": ["names", "not_before_ms", "not_after_ms", "state"],
                "properties": {
                    "names": { "type": "array", "items": { "type": "string" } },
                    "not_before_ms": time("Start of validity, in ms since the Unix epoch."),
                    "not_after_ms": time("End of validity, in ms since the Unix epoch."),
                    "state": schema("CertificateState"),
                },
            }));
            status
        }
        Kind::JwtProvider => per_node(json!({ "keys": nullable(schema("JwtProviderStatus")) })),
        Kind::Node => json!({
            "type": "object",
            "properties": { "report": nullable(schema("NodeStatus")), "error": error() },
        }),
        Kind::Policy => policy(),
        Kind::Pool => per_node(json!({
            "members": list("MemberStatus"),
            "dns": list("DnsStatus"),
            "services": list("ServiceStatus"),
        })),
        Kind::Site => per_node(json!({ "traffic": nullable(schema("SiteStatus")) })),
        Kind::Team => json!({ "type": "object", "properties": { "usage": schema("TeamUsage") } }),
        Kind::Token => per_node(json!({
            "answers": { "type": "boolean", "description": "Whether the node responded." },
            "last_use": nullable(json!({
                "type": "object",
                "description": "The last use of the token since the node started.",
                "required": ["at_ms", "source"],
                "properties": {
                    "at_ms": time("Time of use, in ms since the Unix epoch."),
                    "source": { "type": "string", "description": "The client's address." },
                },
            })),
        })),
        Kind::TrafficGroup => per_node(json!({ "part": nullable(schema("GroupStatus")) })),
        Kind::VirtualServer => per_node(json!({
            "listeners": list("ListenerStatus"),
            "traffic": nullable(schema("VirtualServerStatus")),
            "packets": schema("KernelVirtualServer"),
        })),
        other => {
            let field = features.observed(other)?;
            per_node(json!({ field.name: nullable(schema(field.schema)) }))
        }
    })
}

/// A status with an entry of these properties for each node.
fn per_node(mut properties: Value) -> Value {
    properties["node"] = json!({ "type": "string", "description": "The node's name." });
    properties["error"] = error();
    let node = json!({ "type": "object", "required": ["node"], "properties": properties });
    json!({
        "type": "object",
        "required": ["nodes"],
        "properties": { "nodes": { "type": "array", "items": node } },
    })
}

fn policy() -> Value {
    let mut status = per_node(json!({}));
    status["required"] = json!(["nodes", "rules", "complete", "uncounted_virtual_servers"]);
    let properties = &mut status["properties"];
    properties["nodes"]["items"]["properties"]["error"]["description"] =
        "Why the node's hits are missing; null if they are included.".into();
    properties["rules"] = json!({
        "type": "array",
        "description": "The rules, in evaluation order.",
        "items": {
            "type": "object",
            "required": ["name", "hits"],
            "properties": {
                "name": { "type": "string", "description": "The rule's name." },
                "hits": {
                    "type": ["integer", "null"],
                    "format": "int64",
                    "description": "Requests that matched the rule since each node started, summed over all nodes and \
                        the virtual servers in the caller's scope. If `complete` is false, this is a lower bound, or \
                        null if no hits are known.",
                },
            },
        },
    });
    properties["complete"] = json!({
        "type": "boolean",
        "description": "False if a node has an `error` or a virtual server is not counted.",
    });
    properties["uncounted_virtual_servers"] = json!({
        "type": "array",
        "description": "Virtual servers whose hits are missing because a node reached its limit of counted rules.",
        "items": { "type": "string" },
    });
    status
}

fn error() -> Value {
    json!({ "type": ["string", "null"], "description": "Why the node did not respond." })
}

fn nullable(schema: Value) -> Value {
    Value::from_iter([("oneOf", Value::from(vec![schema, json!({ "type": "null" })]))])
}

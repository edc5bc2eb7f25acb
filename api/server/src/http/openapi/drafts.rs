//! What a `GET` answers may be sent back: the fields that the server sets are then ignored. What may be left out says
//! what it is then.

use ballast_model::spec::filters::auth::{ApiKeyAuth, BasicAuth, ForwardAuth, UserRateLimit};
use ballast_model::spec::filters::cache::CachePurge;
use ballast_model::spec::filters::cors::Cors;
use ballast_model::spec::filters::error_pages::CustomErrorPage;
use ballast_model::spec::filters::substitution::BodyReplacement;
use ballast_model::spec::filters::waf::Waf;
use ballast_model::spec::monitor::database::SqlProbe;
use ballast_model::spec::monitor::encryption::ProbeEncryption;
use ballast_model::spec::policy::{RateLimit, Redirect, RequireJwt, Respond};
use ballast_model::{
    AcceptProxyProtocol, AnyDraft, ClientAuth, DnsMember, ErrorPage, Hsts, Kind, LdapSettings,
    MemberSpec, OidcSettings, PacketSettings, PoolTls, TrackedGateway, TrackedNetwork, TrackedPool,
};
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value, json};

use crate::base::schema::schema_of;

/// Fields of every resource that only the server sets.
const SET_BY_SERVER: [&str; 4] = ["uid", "revision", "created_at_ms", "updated_at_ms"];

/// Puts these fields into the schemas of what is sent, as those of what is read have them.
pub(super) fn take_what_is_read(schemas: &mut Map<String, Value>) {
    let specs = schemas.keys().filter_map(|name| name.strip_prefix("Draft_")).map(str::to_owned);
    for spec in specs.collect::<Vec<_>>() {
        let read = schemas[&format!("Resource_{spec}")]["properties"].clone();
        let sent = &mut schemas[&format!("Draft_{spec}")]["properties"];
        for field in SET_BY_SERVER {
            sent[field].clone_from(&read[field]);
            sent[field]["readOnly"] = true.into();
        }
        sent["status"] = json!({ "description": "Runtime status, returned with `?status=true`.", "readOnly": true });
        sent["warnings"] = json!({ "description": "Warnings returned in the response to a write.", "readOnly": true });
    }
}

/// Puts the defaults of optional fields into the schemas. They are learned by reading what has none of them, so that no
/// list has to be kept.
pub(super) fn tell_defaults(schemas: &mut Map<String, Value>) {
    for kind in Kind::ALL {
        let read = |spec: Value| {
            let draft = AnyDraft::from_value(*kind, json!({ "spec": spec })).ok()?;
            Some(serde_json::to_value(draft).ok()?["draft"]["spec"].take())
        };
        let reference = schema_of("Draft", *kind);
        let name = reference["$ref"].as_str().and_then(|path| path.rsplit('/').next());
        if let Some(schema) = name.and_then(|name| schemas.get_mut(name)) {
            tell(&mut schema["properties"]["spec"], &least(*kind), &read);
        }
    }
    let (address, text) = ("192.0.2.1", "");
    learn::<AcceptProxyProtocol>(schemas, "AcceptProxyProtocol", &json!({ "trusted_sources": [] }));
    learn::<ApiKeyAuth>(schemas, "ApiKeyAuth", &json!({ "credential_set": text }));
    learn::<BasicAuth>(schemas, "BasicAuth", &json!({ "credential_set": text }));
    learn::<Cors>(schemas, "Cors", &json!({ "allow_origins": [] }));
    learn::<Waf>(schemas, "Waf", &json!({ "rule_set": text }));
    learn::<ForwardAuth>(schemas, "ForwardAuth", &json!({ "pool": text }));
    learn::<UserRateLimit>(schemas, "UserRateLimit", &json!({ "requests": 1 }));
    learn::<CachePurge>(schemas, "CachePurge", &json!({ "sources": [] }));
    learn::<ProbeEncryption>(schemas, "ProbeEncryption", &json!({}));
    learn::<SqlProbe>(schemas, "SqlProbe", &json!({ "user": "u" }));
    learn::<BodyReplacement>(schemas, "BodyReplacement", &json!({ "find": text }));
    learn::<CustomErrorPage>(schemas, "CustomErrorPage", &json!({}));
    learn::<ClientAuth>(schemas, "ClientAuth", &json!({ "ca_pem": text, "mode": "optional" }));
    learn::<DnsMember>(schemas, "DnsMember", &json!({ "host": text }));
    learn::<ErrorPage>(schemas, "ErrorPage", &json!({ "body": text }));
    learn::<Hsts>(schemas, "Hsts", &json!({ "max_age_s": 0 }));
    learn::<LdapSettings>(schemas, "LdapSettings", &json!({ "servers": [] }));
    learn::<MemberSpec>(schemas, "MemberSpec", &json!({ "address": address, "port": 1 }));
    let names = json!({ "client_id": text, "issuer": text, "public_url": text });
    learn::<OidcSettings>(schemas, "OidcSettings", &names);
    learn::<PacketSettings>(schemas, "PacketSettings", &json!({}));
    learn::<PoolTls>(schemas, "PoolTls", &json!({}));
    learn::<RateLimit>(schemas, "RateLimit", &json!({ "requests": 1 }));
    learn::<Redirect>(schemas, "Redirect", &json!({}));
    learn::<RequireJwt>(schemas, "RequireJwt", &json!({ "provider": text }));
    learn::<Respond>(schemas, "Respond", &json!({ "status": 200 }));
    learn::<TrackedGateway>(schemas, "TrackedGateway", &json!({ "address": address }));
    learn::<TrackedNetwork>(schemas, "TrackedNetwork", &json!({ "network": text }));
    learn::<TrackedPool>(schemas, "TrackedPool", &json!({ "pool": text }));
}

/// The least that a spec of that kind must say to be read.
fn least(kind: Kind) -> Value {
    match kind {
        Kind::AcmeAccount => json!({ "directory_url": "" }),
        Kind::Certificate => json!({ "chain_pem": "" }),
        Kind::IdentityProvider | Kind::JwtProvider | Kind::Policy | Kind::Pool => json!({}),
        Kind::CredentialSet => json!({}),
        Kind::Monitor => json!({ "type": "http" }),
        Kind::Node => json!({ "node_id": 1, "role": "traffic", "cluster_address": "" }),
        Kind::Region => json!({ "cidrs": [] }),
        Kind::GlobalSite | Kind::MeshService | Kind::WafRuleSet => json!({}),
        Kind::Mesh => json!({ "trust_domain": "" }),
        Kind::BgpPeer => json!({ "address": "192.0.2.1", "asn": 1, "local_asn": 1 }),
        Kind::DnsZone => json!({ "domain": "", "addresses": [], "name_servers": [] }),
        Kind::GlobalName => json!({ "zone": "", "domain": "", "targets": [] }),
        Kind::Script => json!({ "source": "" }),
        Kind::Token | Kind::User => json!({ "role": "viewer" }),
        Kind::TrafficGroup => json!({ "virtual_router_id": 1, "addresses": [] }),
        Kind::VirtualServer => json!({ "protocol": "http", "addresses": [], "pool": "" }),
    }
}

/// Does it for a type that stands in specs; `least` is the least that it must say to be read.
fn learn<T: Serialize + DeserializeOwned>(
    schemas: &mut Map<String, Value>,
    name: &str,
    least: &Value,
) {
    let read =
        |value| serde_json::to_value(ballast_model::json::from_value::<T>(&value).ok()?).ok();
    if let Some(schema) = schemas.get_mut(name) {
        tell(schema, least, &read);
    }
}

/// Notes of each optional field of `schema` what it is where it is left out of `least`.
fn tell(schema: &mut Value, least: &Value, read: &dyn Fn(Value) -> Option<Value>) {
    let Some(complete) = read(least.clone()) else { return };
    let required = schema.get("required").cloned().unwrap_or_default();
    let is_required =
        |name: &str| required.as_array().is_some_and(|names| names.iter().any(|it| it == name));
    let Some(Value::Object(properties)) = schema.get_mut("properties") else { return };
    for (name, property) in properties {
        let Value::Object(property) = property else { continue };
        // A member that gives no state keeps the one that it has.
        let is_given = least.get(name).is_some();
        if is_required(name)
            || is_given
            || name == "admin_state"
            || property.contains_key("default")
        {
            continue;
        }
        let default = match complete.get(name) {
            Some(default) => Some(default.clone()),
            // Not written while it has its default: of the two it is the one that is not written.
            None if property.get("type").is_some_and(|it| it == "boolean") => {
                let mut yes = least.clone();
                yes[name] = true.into();
                read(yes).map(|yes| yes.get(name).is_none().into())
            }
            None => None,
        };
        if let Some(default) = default {
            property.insert("default".to_owned(), default);
        }
    }
}

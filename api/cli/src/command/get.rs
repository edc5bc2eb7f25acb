//! `get`: resources of a kind, or one of them.

use std::collections::BTreeSet;
use std::fmt::Write;

use ballast_client::{ClientError, ListQuery, Method, Request, tolerant};
use ballast_model::status::CertificateState;
use ballast_model::{
    AcmeAccountSpec, CertificateSpec, CredentialSetSpec, IdentityProviderSpec, JwtProviderSpec,
    Kind, MonitorKind, MonitorSpec, NodeSpec, OnScriptError, PolicySpec, PoolSpec, RegionSpec,
    Resource, ScriptSpec, Spec, TokenSpec, UserSpec, VirtualServerSpec,
};
use clap::Args;
use serde::Deserialize;
use serde_json::Value;

use super::{Context, kind, label};
use crate::failure::Failure;
use crate::output::{Field, Table, Tone};
use crate::text::{safe, utc};

mod routing;
mod sites;

mod credentials;
mod discovery;
mod members;
mod packets;
mod rules;

/// Most host names of a certificate that are shown.
const SHOWN_NAME_MAX_COUNT: usize = 3;

/// List the resources of a kind, or show one resource
#[derive(Debug, Args)]
pub(crate) struct Get {
    /// Resource kind, such as pools, virtual-servers (vs), policies, regions, monitors, certificates, nodes or users
    #[arg(value_parser = kind)]
    kind: Kind,
    /// Resource name [default: all resources of the kind]
    #[arg(conflicts_with_all = ["label", "query"])]
    name: Option<String>,
    /// Filter by label; can be repeated
    #[arg(long, value_name = "KEY=VALUE", value_parser = label)]
    label: Vec<(String, String)>,
    /// Filter by text in the name, description or labels
    #[arg(short, long, value_name = "TEXT")]
    query: Option<String>,
}

impl Get {
    pub(crate) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (client, output) = (context.client()?, context.output);
        // YAML is for `apply`, which needs the kind. JSON stays as the API takes it back.
        let document = |mut resource: Value| {
            if let (true, Value::Object(fields)) = (output.is_yaml(), &mut resource) {
                fields.insert("kind".to_owned(), self.kind.singular().into());
            }
            resource
        };
        if let Some(name) = &self.name {
            if output.is_json() {
                return output.json(&document(client.get_value(self.kind, name).await?));
            }
            let request = Request::api(Method::GET, [self.kind.plural(), name]);
            let request = match self.kind {
                // Members are shown as each node sees them, certificates with what they say of themselves.
                Kind::Certificate
                | Kind::BackupSchedule
                | Kind::DiscoverySource
                | Kind::Notifier
                | Kind::Policy
                | Kind::Pool
                | Kind::Script
                | Kind::Team
                | Kind::WafRuleSet
                | Kind::Token
                | Kind::VirtualServer => request.query("status", "true"),
                _ => request,
            };
            let value = client.send(&request).await?.json()?;
            return output.print(&render_one(self.kind, value, output.colours())?);
        }
        let is_observed = matches!(self.kind, Kind::Certificate | Kind::Token);
        let status = is_observed && !output.is_json();
        let query = ListQuery { labels: self.label, q: self.query, status, ..ListQuery::default() };
        let values = client.list_values(self.kind, query).await?;
        if output.is_json() {
            return output.json(&values.into_iter().map(document).collect::<Vec<_>>());
        }
        if values.is_empty() {
            crate::output::note(&format!("no {} found", self.kind.plural()));
            return Ok(());
        }
        output.print(&render(self.kind, values, output.colours())?)
    }
}

/// A row for each resource.
pub(super) fn render(kind: Kind, values: Vec<Value>, colours: bool) -> Result<String, Failure> {
    Ok(table(kind, values)?.render(colours))
}

/// The resource's row, and what does not fit into one.
pub(super) fn render_one(kind: Kind, value: Value, colours: bool) -> Result<String, Failure> {
    let mut text = String::new();
    let description = value["description"].as_str().unwrap_or_default();
    let labels = value["labels"].as_object().into_iter().flatten();
    let labels: Vec<_> =
        labels.map(|(k, v)| format!("{k}={}", v.as_str().unwrap_or_default())).collect();
    if !description.is_empty() || !labels.is_empty() {
        text.push('\n');
    }
    if !description.is_empty() {
        let _infallible = write!(text, "\ndescription  {}", safe(description));
    }
    if !labels.is_empty() {
        let _infallible = write!(text, "\nlabels       {}", safe(&labels.join(", ")));
    }
    if kind == Kind::VirtualServer {
        text += &packets::render(&value["status"], colours);
    }
    if kind == Kind::CredentialSet {
        let set: Resource<CredentialSetSpec> = read(&value)?;
        text += &credentials::render(&set.spec, ballast_clock::now_ms(), colours);
    }
    if kind == Kind::WafRuleSet {
        text += &super::waf::render_status(&value["status"]);
    }
    if kind == Kind::Script {
        text += &super::script::render_status(&value["status"], colours);
    }
    if kind == Kind::BackupSchedule {
        text += "\n\n";
        text += &super::backup::schedule::status_table(&value["status"]).render(colours);
    }
    if kind == Kind::DiscoverySource {
        text += &discovery::render(&value["status"], colours);
    }
    if kind == Kind::Notifier {
        text += &super::notifier::render_status(&value["status"]);
    }
    if kind == Kind::Team {
        let usage = tolerant::from_value(&value["status"]["usage"]).unwrap_or_default();
        text += &sites::team_details(&read(&value)?.spec, usage, colours);
    }
    if kind == Kind::Policy {
        text += &rules::render(&value, colours);
    }
    if kind == Kind::Pool {
        text += &members::render(&read(&value)?.spec, &value["status"], colours);
    }
    Ok(table(kind, vec![value])?.render(colours) + &text)
}

fn table(kind: Kind, values: Vec<Value>) -> Result<Table, Failure> {
    match kind {
        Kind::AcmeAccount => rows(values, &["DIRECTORY", "CHALLENGE", "CONTACTS"], acme_account),
        Kind::Certificate => certificates(values),
        Kind::CredentialSet => rows(values, &["USERS", "API KEYS"], credential_set),
        Kind::IdentityProvider => {
            rows(values, &["TYPE", "URL", "GROUPS", "STATE"], identity_provider)
        }
        Kind::JwtProvider => rows(values, &["ISSUER", "AUDIENCES", "KEYS"], jwt_provider),
        Kind::Mesh => rows(
            values,
            &["TRUST DOMAIN", "PORT", "CERTIFICATE LIFETIME"],
            super::mesh::render::mesh_row,
        ),
        Kind::MeshService => rows(
            values,
            &["PROTOCOL", "POOLS", "ALLOWS", "CALLS", "AUTHORIZATION"],
            super::mesh::render::service_row,
        ),
        Kind::Monitor => {
            rows(values, &["TYPE", "INTERVAL", "TIMEOUT", "RISE/FALL", "CHECK"], monitor)
        }
        Kind::Node => rows(values, &["ID", "ROLE", "CLUSTER ADDRESS", "API"], node),
        Kind::BackupSchedule => {
            rows(values, super::backup::schedule::HEADINGS, super::backup::schedule::row)
        }
        Kind::DiscoverySource => rows(values, discovery::HEADINGS, discovery::row),
        Kind::Notifier => rows(values, super::notifier::HEADINGS, super::notifier::row),
        Kind::Policy => rows(values, &["RULES", "POOLS"], policy),
        Kind::Pool => rows(values, &["ALGORITHM", "MEMBERS", "MONITORS"], pool),
        Kind::Region => rows(values, &["NETWORKS"], region),
        Kind::BgpPeer => {
            rows(values, &["ADDRESS", "AS", "LOCAL AS", "NODES", "BFD", "STATE"], routing::bgp_peer)
        }
        Kind::DnsZone => {
            rows(values, &["DOMAIN", "LISTENS ON", "NAME SERVERS", "STATE"], routing::dns_zone)
        }
        Kind::GlobalName => {
            rows(values, &["DOMAIN", "METHOD", "LOCATIONS", "TTL"], routing::global_name)
        }
        Kind::GlobalSite => {
            rows(values, &["HOSTS", "COORDINATES", "CAPACITY", "STATE"], routing::global_site)
        }
        Kind::WafRuleSet => rows(values, &["FILES", "SIZE"], super::waf::row),
        Kind::Script => rows(values, &["LINES", "ON ERROR", "POOLS"], script),
        Kind::Site => {
            rows(values, &["DOMAINS", "VIRTUAL SERVERS", "POOL", "ROUTES", "STATE"], sites::site)
        }
        Kind::Team => rows(values, &["LABEL", "DOMAINS", "SHARED VIRTUAL SERVERS"], sites::team),
        Kind::Token => tokens(values),
        Kind::TrafficGroup => {
            let headings = &["VRID", "ADDRESSES", "HA ORDER", "ADVERTS", "FAILBACK", "STATE"];
            rows(values, headings, routing::traffic_group)
        }
        Kind::User => rows(values, &["ROLE", "SCOPE", "2FA", "STATE"], user),
        Kind::VirtualServer => {
            let headings = &["PROTOCOL", "LISTENERS", "POOL", "PERSISTENCE", "STATE"];
            rows(values, headings, virtual_server)
        }
    }
}

fn rows<S: Spec>(
    values: Vec<Value>,
    headings: &[&'static str],
    fields: fn(&S) -> Vec<Field>,
) -> Result<Table, Failure> {
    let mut table = Table::new(&[&["NAME"], headings, &["REVISION", "UPDATED"]].concat());
    for value in values {
        let resource: Resource<S> = match read(&value) {
            Ok(resource) => resource,
            // Of a type that only a newer server knows.
            Err(_) if tolerant::has_skipped() => {
                let mut row = vec![value["name"].as_str().unwrap_or_default().into()];
                row.extend((0..headings.len() + 2).map(|_| Field::from("?")));
                table.row(row);
                continue;
            }
            Err(failure) => return Err(failure),
        };
        let mut row = vec![resource.name.into()];
        row.extend(fields(&resource.spec));
        row.extend([resource.revision.into(), utc(resource.updated_at_ms).into()]);
        table.row(row);
    }
    Ok(table)
}

fn read<S: Spec>(value: &Value) -> Result<Resource<S>, Failure> {
    let unreadable = |error: serde_json::Error| ClientError::Decode {
        context: "cannot parse the server's response; the client and server versions may differ"
            .to_owned(),
        why: error.to_string(),
    };
    tolerant::from_value(value).map_err(|error| unreadable(error).into())
}

/// What a certificate says of itself.
#[derive(Debug, Deserialize)]
struct Leaf {
    names: Vec<String>,
    not_after_ms: u64,
    state: CertificateState,
}

fn certificates(values: Vec<Value>) -> Result<Table, Failure> {
    let headings =
        ["NAME", "DOMAINS", "EXPIRES", "STATE", "FINGERPRINT (SHA-256)", "REVISION", "UPDATED"];
    let mut table = Table::new(&headings);
    for value in values {
        // Servers of older versions don't tell.
        let leaf = Leaf::deserialize(&value["status"]["leaf"]).ok();
        let resource: Resource<CertificateSpec> = read(&value)?;
        let mut row = vec![resource.name.into()];
        match leaf {
            None => row.extend((0..3).map(|_| Field::from(""))),
            Some(leaf) => {
                let tone = match leaf.state {
                    CertificateState::Valid => Tone::Good,
                    CertificateState::Expiring => Tone::Between,
                    CertificateState::Expired | CertificateState::NotYetValid => Tone::Bad,
                };
                let more = leaf.names.len().saturating_sub(SHOWN_NAME_MAX_COUNT);
                let mut names = leaf.names[..leaf.names.len() - more].join(" ");
                if more > 0 {
                    names += &format!(" and {more} more");
                }
                let state = leaf.state.as_str().replace('_', " ");
                row.extend([
                    names.into(),
                    utc(leaf.not_after_ms).into(),
                    Field::toned(state, tone),
                ]);
            }
        }
        let fingerprint = resource.spec.fingerprint_sha256.unwrap_or_default();
        row.extend([
            fingerprint.into(),
            resource.revision.into(),
            utc(resource.updated_at_ms).into(),
        ]);
        table.row(row);
    }
    Ok(table)
}

fn acme_account(spec: &AcmeAccountSpec) -> Vec<Field> {
    let challenge = match &spec.dns {
        Some(dns) => format!("{} ({})", spec.challenge.as_str(), dns.hook),
        None => spec.challenge.as_str().to_owned(),
    };
    vec![spec.directory_url.as_str().into(), challenge.into(), spec.contacts.join(" ").into()]
}

fn identity_provider(spec: &IdentityProviderSpec) -> Vec<Field> {
    let (kind, at) = match (&spec.oidc, &spec.ldap) {
        (Some(oidc), _) => ("oidc", oidc.issuer.clone()),
        (None, Some(ldap)) => ("ldap", ldap.servers.join(" ")),
        (None, None) => ("", String::new()),
    };
    let groups = spec.group_roles.len().to_string();
    vec![kind.into(), at.into(), groups.into(), on_or_off(!spec.disabled)]
}

fn credential_set(spec: &CredentialSetSpec) -> Vec<Field> {
    vec![spec.users.len().to_string().into(), spec.api_keys.len().to_string().into()]
}

fn script(spec: &ScriptSpec) -> Vec<Field> {
    let on_error =
        if spec.on_error == OnScriptError::FailOpen { "fail open" } else { "fail closed" };
    vec![
        spec.source.lines().count().to_string().into(),
        on_error.into(),
        spec.pools.join(", ").into(),
    ]
}

fn jwt_provider(spec: &JwtProviderSpec) -> Vec<Field> {
    let keys = match (&spec.jwks_url, spec.key_count()) {
        (Some(url), _) => url.clone(),
        (None, _) if spec.hmac.is_some() => "shared secret".to_owned(),
        (None, count) => format!("{count} inline"),
    };
    vec![
        spec.issuer.as_deref().unwrap_or("any").into(),
        spec.audiences.join(" ").into(),
        keys.into(),
    ]
}

fn policy(spec: &PolicySpec) -> Vec<Field> {
    let references = spec.references().into_iter().map(|reference| reference.target);
    let pools: BTreeSet<_> =
        references.filter(|target| target.kind == Kind::Pool).map(|target| target.name).collect();
    let pools: Vec<_> = pools.into_iter().collect();
    vec![spec.rules.len().to_string().into(), pools.join(" ").into()]
}

fn region(spec: &RegionSpec) -> Vec<Field> {
    let mut count = spec.cidrs.len().to_string();
    if !spec.sources.is_empty() {
        count += &format!(" (+{} loaded)", spec.loaded_cidrs().len());
    }
    if !spec.temporary.is_empty() {
        count += &format!(" (+{} temporary)", spec.temporary.len());
    }
    let asns = spec.asns.iter().map(|asn| format!("AS{asn}"));
    let continents = spec.continents.iter().map(|code| format!("continent {code}"));
    count.extend(
        spec.countries.iter().cloned().chain(continents).chain(asns).map(|it| format!(" + {it}")),
    );
    vec![count.into()]
}

fn monitor(spec: &MonitorSpec) -> Vec<Field> {
    let check = match spec.kind {
        MonitorKind::Agent => format!("query port {}", spec.port.unwrap_or_default()),
        MonitorKind::Grpc => match spec.grpc.as_ref().map(|grpc| grpc.service.as_str()) {
            None | Some("") => "SERVING".to_owned(),
            Some(service) => format!("{service} SERVING"),
        },
        MonitorKind::Http => match &spec.http {
            None => "GET /".to_owned(),
            Some(probe) => format!("{} {}", probe.method, probe.path),
        },
        MonitorKind::External => {
            format!("run {}", spec.external.as_ref().map_or("", |probe| &probe.program))
        }
        MonitorKind::Icmp => "ping".to_owned(),
        MonitorKind::Ldap => "bind".to_owned(),
        MonitorKind::Mysql | MonitorKind::Postgresql => match spec.sql() {
            None => "login".to_owned(),
            Some(probe) => format!("login {}, role {}", probe.user, probe.role.as_str()),
        },
        MonitorKind::Redis => {
            format!("PING, role {}", spec.redis.as_ref().map_or("any", |probe| probe.role.as_str()))
        }
        MonitorKind::Smtp => "EHLO".to_owned(),
        MonitorKind::Tcp => match spec.tcp.as_ref().is_some_and(|probe| !probe.steps.is_empty()) {
            true => "send/expect script".to_owned(),
            false => "connect".to_owned(),
        },
        MonitorKind::Tls => "handshake, certificate".to_owned(),
        MonitorKind::Udp => match spec.udp.as_ref().is_none_or(|udp| udp.answer_required) {
            true => "response".to_owned(),
            false => "no ICMP error".to_owned(),
        },
    };
    vec![
        spec.kind.as_str().into(),
        format!("{} ms", spec.interval_ms).into(),
        format!("{} ms", spec.timeout_ms).into(),
        format!("{}/{}", spec.rise, spec.fall).into(),
        check.into(),
    ]
}

fn node(spec: &NodeSpec) -> Vec<Field> {
    vec![
        spec.node_id.into(),
        spec.role.as_str().into(),
        spec.cluster_address.as_str().into(),
        spec.api_addresses.join(" ").into(),
    ]
}

fn pool(spec: &PoolSpec) -> Vec<Field> {
    let count = spec.members.len() + spec.dns_members.len();
    let count = (count > 0 || spec.services.is_empty()).then(|| count.to_string());
    let members =
        count.into_iter().chain(spec.services.iter().map(ballast_model::PoolService::key));
    vec![
        spec.algorithm.as_str().into(),
        members.collect::<Vec<_>>().join(" + ").into(),
        spec.monitors.join(" ").into(),
    ]
}

fn tokens(values: Vec<Value>) -> Result<Table, Failure> {
    let headings =
        ["NAME", "ROLE", "SCOPE", "PREFIX", "EXPIRES", "LAST USED", "REVISION", "UPDATED"];
    let mut table = Table::new(&headings);
    for value in values {
        // As far as nodes have seen it since they started.
        let nodes = value["status"]["nodes"].as_array().into_iter().flatten();
        let last_use_ms = nodes.filter_map(|node| node["last_use"]["at_ms"].as_u64()).max();
        let resource: Resource<TokenSpec> = read(&value)?;
        let spec = resource.spec;
        table.row(vec![
            resource.name.into(),
            spec.role.as_str().into(),
            spec.scope.to_string().into(),
            spec.prefix.unwrap_or_default().into(),
            spec.expires_at_ms.map_or_else(|| "never".to_owned(), utc).into(),
            last_use_ms.map(utc).unwrap_or_default().into(),
            resource.revision.into(),
            utc(resource.updated_at_ms).into(),
        ]);
    }
    Ok(table)
}

fn user(spec: &UserSpec) -> Vec<Field> {
    let factor = match (&spec.second_factor, spec.second_factor_required) {
        (Some(_), _) => "yes",
        (None, true) => "setup required",
        (None, false) => "no",
    };
    vec![
        spec.role.as_str().into(),
        spec.scope.to_string().into(),
        factor.into(),
        on_or_off(!spec.disabled),
    ]
}

fn virtual_server(spec: &VirtualServerSpec) -> Vec<Field> {
    let listeners: Vec<_> = spec.listener_spans().map(|span| span.to_string()).collect();
    let protocol = match spec.mode.forwards_packets() {
        true => format!("{} ({})", spec.protocol.as_str(), spec.mode.as_str()),
        false if spec.has_http3() => "https (http/3)".to_owned(),
        false => spec.protocol.as_str().to_owned(),
    };
    vec![
        protocol.into(),
        listeners.join(" ").into(),
        spec.pool.as_str().into(),
        spec.persistence.as_str().into(),
        on_or_off(spec.enabled),
    ]
}

fn on_or_off(enabled: bool) -> Field {
    match enabled {
        true => Field::toned("enabled", Tone::Good),
        false => Field::toned("disabled", Tone::Between),
    }
}

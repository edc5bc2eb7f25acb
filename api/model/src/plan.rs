//! Declarations, and the plan of what making one would change.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::kind::Kind;
use crate::base::resource::{Draft, ResourceRef};
use crate::config::edits::Edit;
use crate::config::{AnyDraft, Config};
use crate::diagnostic::{Diagnostic, Subject};
use crate::encoding::diff::{FieldDiff, diff};
use crate::encoding::pem::holds_private_key;
use crate::message;
use crate::spec::pool::{AdminState, PoolSpec};
use crate::spec::virtual_server::{Protocol, VirtualServerSpec};

mod auth;
mod cache;
mod combinations;
mod conversion;
mod declaration;
mod exposure;
mod guarded;
mod guards;
mod identity;
mod ignored;
mod incident;
mod loops;
mod mesh;
mod modes;
mod monitors;
pub mod needs;
mod pages;
mod paths;
mod pools;
mod priorities;
mod quic;
mod regions;
mod rollout;
mod routing;
mod rules;
mod scripts;
mod servers;
mod sign_in;
mod sites;
mod variables;
mod warning;
mod wildcards;

pub use conversion::{SiteConversion, convert_to_sites};
pub use declaration::Declaration;
pub use guarded::{Guarded, SharedGuards};
pub use mesh::warnings as mesh_warnings;
pub use rollout::rollout_warning;
pub use rules::{unreachable_across_policies, unreachable_in_policy};
pub use sites::site_warnings;
pub use warning::Warning;

/// The code of the warning that a restore changes the 2FA requirement, which is not a resource and so has no item.
pub const ACCOUNT_RULES_RESTORED: &str = "account_rules_restored";

/// How a declaration is compared with what is there.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct PlanOptions {
    /// Delete what is there (and carries the label) but is not declared.
    pub prune: bool,
    /// With `prune`: only resources with this label, as key and value.
    pub label: Option<(String, String)>,
}

/// The changes that applying a configuration would make.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct Plan {
    /// The index of the configuration that the plan was computed against.
    pub index: u64,
    /// The planned action for each resource.
    pub items: Vec<PlanItem>,
    /// Human-readable warnings about likely mistakes.
    pub warnings: Vec<String>,
    /// The same warnings, each with a code and the affected resources.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub diagnostics: Vec<Diagnostic>,
}

/// The planned change to one resource.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PlanItem {
    /// The planned action.
    pub action: PlanAction,
    /// The resource.
    pub resource: ResourceRef,
    /// For updates, the changed fields.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub fields: Vec<FieldDiff>,
}

/// The action planned for a resource.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(rename_all = "snake_case")]
pub enum PlanAction {
    /// The resource is new.
    Create,
    /// The resource exists but is not in the submitted configuration.
    Delete,
    /// The resource already matches the submitted configuration.
    Unchanged,
    /// The resource differs from the submitted configuration.
    Update,
}

/// What making `drafts` would change in `config`, which stands at `index`.
pub fn plan(config: &Config, index: u64, drafts: &[AnyDraft], options: &PlanOptions) -> Plan {
    let (mut items, mut warnings) = (Vec::with_capacity(drafts.len()), Vec::new());
    for draft in drafts {
        let mut complete = draft.clone();
        complete.inherit(config);
        items.push(plan_item(config, &complete));
        warnings.extend(draft_warnings(config, &complete));
        warnings.extend(cache::warnings(&complete));
        warnings.extend(wildcards::warnings(&complete));
        warnings.extend(ignored::warnings(&complete));
        warnings.extend(incident::warning(config, &complete));
        warnings.extend(rollout_warning(config, draft));
        warnings.extend(monitors::warnings(&complete));
        warnings.extend(pages::warning(&complete));
    }
    if options.prune {
        let declared: BTreeSet<_> = items.iter().map(|item| item.resource.clone()).collect();
        items.extend(undeclared(config, &declared, options));
        let deleted = items.iter().filter(|item| item.action == PlanAction::Delete);
        for PlanItem { resource, .. } in deleted {
            warnings.extend(incident::of_deletion(config, resource));
            warnings.extend(pools::of_rename(config, resource, drafts));
        }
    }
    warnings.extend(auth::warnings(config, drafts));
    warnings.extend(loops::warnings(config, drafts));
    let deleted = items.iter().filter(|it| it.action == PlanAction::Delete);
    let deleted: Vec<_> =
        deleted.map(|it| Subject::new(it.resource.kind, &it.resource.name)).collect();
    let is_kept = |it: &Warning| it.subject().is_none_or(|it| !deleted.contains(it));
    warnings.extend(mesh::warnings(config, drafts).into_iter().filter(is_kept));
    warnings.extend(modes::warnings(config, drafts));
    warnings.extend(paths::warnings(config, drafts));
    warnings.extend(quic::warnings(config, drafts));
    warnings.extend(routing::warnings(config, drafts));
    warnings.extend(scripts::warnings(config, drafts));
    warnings.extend(servers::warnings(config, drafts));
    let mut plan = Plan { index, items, ..Plan::default() };
    plan.warn(warnings);
    plan
}

/// The edits that carry out `plan`, which was made of `drafts`; `uid` makes random identifiers.
pub fn edits(plan: &Plan, drafts: Vec<AnyDraft>, mut uid: impl FnMut() -> String) -> Vec<Edit> {
    let changed: BTreeSet<_> = plan
        .items
        .iter()
        .filter(|item| matches!(item.action, PlanAction::Create | PlanAction::Update))
        .map(|item| &item.resource)
        .collect();
    let puts = drafts.into_iter().filter(|draft| {
        changed.contains(&ResourceRef { kind: draft.kind(), name: draft.name().to_owned() })
    });
    let mut edits: Vec<_> = puts.map(|draft| Edit::put(draft, uid())).collect();
    let deleted = plan.items.iter().filter(|item| item.action == PlanAction::Delete);
    edits.extend(deleted.map(|item| Edit::delete(item.resource.kind, &item.resource.name)));
    edits
}

impl Plan {
    /// Whether nothing would change.
    pub fn is_empty(&self) -> bool {
        self.items.iter().all(|item| item.action == PlanAction::Unchanged)
            && self.diagnostics.iter().all(|it| it.code != ACCOUNT_RULES_RESTORED)
    }

    /// How many resources would be treated so.
    pub fn count(&self, action: PlanAction) -> usize {
        self.items.iter().filter(|item| item.action == action).count()
    }
}

/// What would become of the resource that `complete` declares, once it has inherited what it leaves out.
fn plan_item(config: &Config, complete: &AnyDraft) -> PlanItem {
    let resource = ResourceRef { kind: complete.kind(), name: complete.name().to_owned() };
    let Some(existing) = config.resource(complete.kind(), complete.name()) else {
        return PlanItem { action: PlanAction::Create, resource, fields: Vec::new() };
    };
    if complete.is_in(config) {
        return PlanItem { action: PlanAction::Unchanged, resource, fields: Vec::new() };
    }
    let mut fields = diff(&shown(&existing.to_draft()), &shown(complete));
    fields.iter_mut().for_each(hide_secret);
    if resource.kind == Kind::Region {
        fields.iter_mut().for_each(regions::name_query_strings);
    }
    fields.iter_mut().for_each(name_declared_secret);
    fields.dedup();
    PlanItem { action: PlanAction::Update, resource, fields }
}

/// Points a change inside an encrypted value at the field that the author declared, not at its nonce and ciphertext.
fn name_declared_secret(field: &mut FieldDiff) {
    for (stored, declared) in [
        ("/spec/password_sealed/", "/spec/password"),
        ("/spec/hmac/secret_sealed/", "/spec/hmac/secret"),
        ("/spec/private_key_sealed/", "/spec/private_key_pem"),
        ("/spec/secret_sealed/", "/spec/secret"),
        ("/spec/secrets_sealed/", "/spec/secrets"),
    ] {
        if field.pointer.starts_with(stored)
            || stored.strip_suffix('/') == Some(field.pointer.as_str())
        {
            declared.clone_into(&mut field.pointer);
        }
    }
}

/// What became of a resource between two times, without secrets. What operators want of members counts for nothing, and
/// neither does the renewal of a certificate.
pub fn compare(
    resource: ResourceRef,
    before: Option<AnyDraft>,
    after: Option<AnyDraft>,
) -> PlanItem {
    let declared = |mut draft: AnyDraft| {
        draft.forget_undeclared();
        shown(&draft)
    };
    let (before, after) = (before.map(declared), after.map(declared));
    let mut fields = Vec::new();
    let action = match (before, after) {
        (None, None) => PlanAction::Unchanged,
        (None, Some(_)) => PlanAction::Create,
        (Some(_), None) => PlanAction::Delete,
        (Some(before), Some(after)) => {
            fields = diff(&before, &after);
            if fields.is_empty() { PlanAction::Unchanged } else { PlanAction::Update }
        }
    };
    fields.iter_mut().for_each(hide_secret);
    fields.iter_mut().for_each(name_declared_secret);
    fields.dedup();
    PlanItem { action, resource, fields }
}

fn undeclared<'a>(
    config: &'a Config,
    declared: &'a BTreeSet<ResourceRef>,
    options: &'a PlanOptions,
) -> impl Iterator<Item = PlanItem> + 'a {
    let in_scope = |labels: &crate::base::resource::Labels| match &options.label {
        Some((key, value)) => labels.get(key) == Some(value),
        None => true,
    };
    Kind::ALL
        .iter()
        .filter(|kind| kind.is_declarable())
        .flat_map(|kind| config.resources(*kind))
        .filter(move |it| {
            in_scope(it.labels()) && !crate::config::is_derived(it.kind(), it.labels())
        })
        .map(|r| ResourceRef { kind: r.kind(), name: r.name().to_owned() })
        .filter(|resource| !declared.contains(resource))
        .map(|resource| PlanItem { action: PlanAction::Delete, resource, fields: Vec::new() })
}

fn shown(draft: &AnyDraft) -> Value {
    let mut value = serde_json::to_value(draft).unwrap_or_default();
    // A region's loaded networks are not declared.
    if draft.kind() == Kind::Region
        && let Some(Value::Object(spec)) = value.pointer_mut("/draft/spec")
    {
        spec.remove("loaded");
    }
    value.get("draft").cloned().unwrap_or_default()
}

/// Fields whose values nobody is shown, wherever they stand.
const SECRETS: &[&str] = &[
    "acl_token",
    "hmac_key",
    "private_key_pem",
    "private_key_sealed",
    "passphrase",
    "password",
    "password_hash",
    "password_sealed",
    "recovery_hashes",
    "routing_key",
    "secret_access_key",
    "secret_hash",
    "secret_sealed",
    "secret_sha256",
    "secrets_sealed",
];

fn hide_secret(field: &mut FieldDiff) {
    let is_secret = field.pointer.split('/').any(|segment| SECRETS.contains(&segment));
    for side in [&mut field.before, &mut field.after] {
        // Earlier versions stored private keys with the chain.
        let holds_key = |value: &Value| holds_private_key(&value.to_string());
        if side.as_ref().is_some_and(|value| is_secret || holds_key(value)) {
            *side = Some("(secret)".into());
        } else if let Some(value) = side {
            hide_secrets_within(value);
        }
    }
}

/// What comes or goes as a whole, such as a second factor, has its secrets further down.
fn hide_secrets_within(value: &mut Value) {
    match value {
        Value::Array(list) => list.iter_mut().for_each(hide_secrets_within),
        Value::Object(fields) => {
            for (name, inner) in fields {
                match SECRETS.contains(&name.as_str()) {
                    true => *inner = "(secret)".into(),
                    false => hide_secrets_within(inner),
                }
            }
        }
        _ => {}
    }
}

/// What is allowed and yet may be a mistake.
fn draft_warnings(config: &Config, draft: &AnyDraft) -> Vec<Warning> {
    match draft {
        AnyDraft::Pool(draft) => priorities::warnings(config, draft)
            .into_iter()
            .chain(pool_warnings(config, draft))
            .collect(),
        AnyDraft::IdentityProvider(draft) => {
            let problems = draft.spec.problems(&draft.name).into_iter();
            problems.map(|problem| Diagnostic::from(problem).into()).collect()
        }
        AnyDraft::Policy(draft) => unreachable_in_policy(&draft.name, &draft.spec),
        AnyDraft::Region(draft) => Vec::from_iter(regions::loaded(config, draft)),
        AnyDraft::Monitor(draft) => Vec::from_iter(exposure::monitor(draft)),
        AnyDraft::VirtualServer(draft) => {
            server_warnings(draft).into_iter().chain(exposure::connection_rules(draft)).collect()
        }
        _ => Vec::new(),
    }
}

fn pool_warnings(config: &Config, draft: &Draft<PoolSpec>) -> Vec<Warning> {
    let mut warnings = Vec::new();
    let mut warn =
        |code, message| warnings.push(Warning::about(code, Kind::Pool, &draft.name, message));
    let usable = |pool: &PoolSpec| {
        pool.members.iter().any(|m| m.admin_state == AdminState::Enabled && m.weight > 0)
            || !pool.services.is_empty()
            || pool.dns_members.iter().any(|m| m.admin_state == AdminState::Enabled && m.weight > 0)
    };
    let previous = config.pools.get(&draft.name);
    if previous.is_some_and(|pool| usable(&pool.spec)) && !usable(&draft.spec) {
        warn(
            "no_enabled_member",
            message!("plan.no_enabled_member", "no enabled member would be left"),
        );
    }
    let returning = previous.map(|pool| returning(&pool.spec, &draft.spec)).unwrap_or_default();
    if !returning.is_empty() {
        warn(
            "members_enabled_again",
            message!(
                "plan.members_enabled",
                "this change re-enables {members}; omit admin_state to keep the current state of a member",
                members = returning.join(", ")
            ),
        );
    }
    let renamed = previous.map(|pool| renamed(&pool.spec, &draft.spec)).unwrap_or_default();
    if !renamed.is_empty() {
        warn(
            "members_enabled_again",
            message!(
                "plan.renamed_members_enabled",
                "renaming re-enables members that are out of service: {members}; set admin_state to keep them out of \
                 service",
                members = renamed.join(", ")
            ),
        );
    }
    let changed = previous.and_then(|pool| pools::changed_protocol(&pool.spec, &draft.spec));
    for (code, message) in pools::warnings(config, &draft.spec).into_iter().chain(changed) {
        warn(code, message);
    }
    if draft.spec.tls.as_ref().is_some_and(|tls| !tls.verify) {
        warn(
            "member_tls_unverified",
            message!(
                "plan.member_tls_unverified",
                "tls.verify is false, so member certificates are not verified and any server at a member's address \
                 is trusted"
            ),
        );
    }
    warnings
}

/// Members that an operator has taken out of service and that `after` enables, with the state they are in.
fn returning(before: &PoolSpec, after: &PoolSpec) -> Vec<String> {
    fn states(pool: &PoolSpec) -> impl Iterator<Item = (String, AdminState)> {
        let dns = pool.dns_members.iter();
        let dns = dns.map(|dns| (dns.name(), dns.admin_state));
        pool.members.iter().map(|m| (m.name().into_owned(), m.admin_state)).chain(dns)
    }
    let mut present = before.members.iter().map(|member| member.admin_state);
    let mut named = before.dns_members.iter().map(|dns| dns.admin_state);
    if present.all(|state| state == AdminState::Enabled)
        && named.all(|state| state == AdminState::Enabled)
    {
        return Vec::new();
    }
    let enabled = states(after).filter(|(_, state)| *state == AdminState::Enabled);
    let enabled: BTreeSet<_> = enabled.map(|(name, _)| name).collect();
    let out = states(before).filter(|(_, state)| *state != AdminState::Enabled);
    out.filter(|(name, _)| enabled.contains(name))
        .map(|(name, state)| format!("{name} ({})", state.as_str().replace('_', " ")))
        .collect()
}

/// Members that are out of service and that `after` enables under another name, as `old → new`. A member without a
/// name, and an entry of `dns_members`, also gets another name with another port.
fn renamed(before: &PoolSpec, after: &PoolSpec) -> Vec<String> {
    /// Name, host and state of each.
    fn entries(pool: &PoolSpec) -> Vec<(String, String, AdminState)> {
        let dns = pool.dns_members.iter().map(|it| (it.name(), it.host.clone(), it.admin_state));
        let members = pool.members.iter();
        let members =
            members.map(|it| (it.name().into_owned(), it.address.to_string(), it.admin_state));
        members.chain(dns).collect()
    }
    if before.member_states().is_empty() {
        return Vec::new();
    }
    let (before, after) = (entries(before), entries(after));
    let [old_names, new_names] = [&before, &after]
        .map(|entries| entries.iter().map(|(name, ..)| name).collect::<BTreeSet<_>>());
    let gone = before
        .iter()
        .filter(|(name, _, state)| *state != AdminState::Enabled && !new_names.contains(name));
    let gone: BTreeMap<_, _> = gone.map(|(name, host, _)| (host, name)).collect();
    let added = after
        .iter()
        .filter(|(name, _, state)| *state == AdminState::Enabled && !old_names.contains(name));
    added.filter_map(|(name, host, _)| Some(format!("{} → {name}", gone.get(host)?))).collect()
}

fn server_warnings(draft: &Draft<VirtualServerSpec>) -> Vec<Warning> {
    let spec = &draft.spec;
    let warning = (spec.protocol == Protocol::Udp).then(|| spec.udp.warning()).flatten();
    Vec::from_iter(
        warning.map(|it| Warning::about("udp_settings", Kind::VirtualServer, &draft.name, it)),
    )
}

#[cfg(test)]
mod tests;

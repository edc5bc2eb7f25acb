//! The result of a translation.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use serde_json::{Value, json};

use crate::cluster::remove_nulls;
use crate::{CONTROLLER, Context, Fault, Id, Settings};

/// Leaves room for a hash within Ballast's 128 characters.
const NAME_MAX_BYTES: usize = 100;
const LABEL_MAX_BYTES: usize = 256;

/// A list in a Ballast configuration.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[expect(missing_docs, reason = "they are Ballast's resource kinds")]
pub enum List {
    Certificates,
    CredentialSets,
    Policies,
    Pools,
    Regions,
    Sites,
    VirtualServers,
}

impl List {
    /// The field names, by position.
    pub const FIELDS: [&str; 7] = [
        "certificates",
        "credential_sets",
        "policies",
        "pools",
        "regions",
        "sites",
        "virtual_servers",
    ];
}

/// A Ballast resource.
#[derive(PartialEq)]
pub struct Resource {
    /// The object that it was made from.
    pub source: Id,
    /// Its settings.
    pub spec: Value,
}

/// A status that differs from the object's.
#[derive(Clone, Debug)]
pub struct StatusUpdate {
    /// The object.
    pub id: Id,
    /// The version that it was computed for.
    pub resource_version: String,
    /// A merge patch for `status`.
    pub status: Value,
}

/// A warning for an object that has no conditions.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Event {
    /// The object.
    pub id: Id,
    /// Its UID, by which `kubectl describe` finds the event.
    pub uid: String,
    /// Such as `UnsupportedAnnotation`.
    pub reason: &'static str,
    /// What is wrong.
    pub message: String,
}

/// What to write to Ballast, and then to Kubernetes.
#[derive(Default)]
pub struct Output {
    /// By list and name.
    pub resources: BTreeMap<(List, String), Resource>,
    /// The assigned addresses.
    pub addresses: BTreeMap<Id, Vec<IpAddr>>,
    /// The statuses to write.
    pub statuses: Vec<StatusUpdate>,
    /// All current warnings.
    pub events: BTreeSet<Event>,
    /// The Ingresses of which some requests fail because of one of these.
    pub refused: BTreeSet<Id>,
}

impl Output {
    /// A configuration for Ballast's `apply`, with the resources that differ from `before`.
    pub fn declaration(&self, settings: &Settings, before: Option<&Self>) -> Value {
        let mut lists = List::FIELDS.map(|field| (field, Vec::new()));
        let changed = self
            .resources
            .iter()
            .filter(|(key, it)| before.is_none_or(|old| old.resources.get(key) != Some(it)));
        for ((list, name), Resource { source, spec }) in changed {
            let mut labels = json!({ CONTROLLER: settings.name });
            let url = settings.source_url.as_ref().map(|url| {
                let has_namespace = !source.namespace.is_empty();
                let url = if has_namespace { url.clone() } else { url.replace("/{namespace}", "") };
                url.replace("{plural}", source.kind.api()[3])
                    .replace("{namespace}", &source.namespace)
                    .replace("{name}", &source.name)
            });
            if let Some(url) = url.filter(|it| it.len() <= LABEL_MAX_BYTES) {
                labels["ballast.lb/source-url"] = url.into();
            }
            let description = format!("Kubernetes {source}");
            lists[*list as usize].1.push(
                json!({"name": name, "description": description, "labels": labels, "spec": spec}),
            );
        }
        // Nodes of an older version do not know sites, but can serve LoadBalancer Services.
        lists.into_iter().filter(|(field, list)| *field != "sites" || !list.is_empty()).collect()
    }
}

impl Context<'_> {
    /// The name of a resource. `part` tells those of one object apart.
    pub(crate) fn name(&self, source: &Id, part: &str) -> String {
        unique_name(&format!("{}_{}", self.settings.name, local_name(source, part)))
    }

    /// Adds a resource and returns its name, unless Ballast has refused it.
    pub(crate) fn put(
        &mut self,
        list: List,
        source: &Id,
        part: &str,
        mut spec: Value,
    ) -> Result<String, String> {
        let name = self.name(source, part);
        remove_nulls(&mut spec);
        if let Some(why) = self.memory.rejections.find(&name, &spec) {
            return Err(format!("Ballast refused the configuration for {source}: {why}"));
        }
        self.out.resources.insert((list, name.clone()), Resource { source: source.clone(), spec });
        Ok(name)
    }

    /// Warns of a fault that makes requests fail.
    pub(crate) fn refuse(&mut self, id: &Id, fault: Fault) {
        self.out.refused.insert(id.clone());
        self.warn(id, fault);
    }

    /// The name of a virtual server, if it is in the output.
    pub(crate) fn server(&self, source: &Id, part: &str) -> Option<String> {
        let key = (List::VirtualServers, self.name(source, part));
        self.out.resources.contains_key(&key).then_some(key.1)
    }

    pub(crate) fn warn(&mut self, id: &Id, Fault(reason, message): Fault) {
        let uid = self.cluster.metadata(id).map(|it| it.uid.clone()).unwrap_or_default();
        self.out.events.insert(Event { id: id.clone(), uid, reason, message });
    }
}

/// Kubernetes names have no underscores, so different objects get different results.
pub(crate) fn local_name(source: &Id, part: &str) -> String {
    let kind = source.kind.api()[2].to_ascii_lowercase();
    let parts = [&source.namespace, &source.name, &kind, part];
    parts.into_iter().filter(|it| !it.is_empty()).collect::<Vec<_>>().join("_")
}

/// A valid Ballast name. The hash keeps it unique if anything had to be left out.
pub(crate) fn unique_name(text: &str) -> String {
    let name: String = text
        .chars()
        .filter(|it| it.is_ascii_alphanumeric() || "._-".contains(*it))
        .take(NAME_MAX_BYTES)
        .collect();
    if name == text { name } else { format!("{name}_{:016x}", stable_hash(text)) }
}

/// FNV-1a. Names must not change with the compiler's version.
pub(crate) fn stable_hash(text: &str) -> u64 {
    text.bytes().fold(0xcbf2_9ce4_8422_2325, |hash, byte| {
        (hash ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3)
    })
}

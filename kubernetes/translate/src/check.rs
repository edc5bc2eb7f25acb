//! Finds out what would become of the Ingresses of another class, without a Ballast cluster.
//!
//! Invariant: it runs the controller's own translation, and the validation of Ballast's model.

mod global;
mod objects;

use ballast_model::{AnyDraft, FieldErrors};
use serde::Serialize;
use serde_json::{Value, json};

use crate::cluster::items;
use crate::ingress::DEFAULT_CERTIFICATE;
use crate::{CONTROLLER, Cluster, Id, Kind, Memory, Output, Settings, translate};

/// The kinds of object that a check reads.
pub const KINDS: [Kind; 6] = [
    Kind::IngressClass,
    Kind::Ingress,
    Kind::Service,
    Kind::Secret,
    Kind::ConfigMap,
    Kind::RouteFilter,
];
const ATTEMPT_MAX_COUNT: usize = 100;

/// What would become of an object, from best to worst.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// It would be served as before, apart from the differences in the defaults.
    Works,
    /// It would be served, but something is ignored or behaves differently.
    Differs,
    /// Some or all of its requests would fail, or a restriction would be lost.
    Refused,
}

/// The result for one Ingress, or for a ConfigMap of ingress-nginx.
#[derive(Debug, Serialize)]
pub struct Entry {
    /// Such as `Ingress shop/web`.
    pub object: String,
    /// The worst of its findings.
    pub verdict: Verdict,
    /// The events that it would get.
    pub findings: Vec<String>,
}

/// The result of a check.
#[derive(Debug, Default, Serialize)]
pub struct Report {
    /// The worst first.
    pub entries: Vec<Entry>,
    /// The objects that Ingresses refer to, but that were not in the input. They are assumed to exist.
    pub assumed: Vec<String>,
    /// The number of Ingresses of other classes.
    pub other_count: usize,
}

/// What to check.
pub struct Input<'a> {
    /// Kubernetes objects, or lists of them. Those of other kinds are skipped.
    pub objects: Vec<Value>,
    /// The name of the IngressClass.
    pub class: &'a str,
    /// Whether the objects are those of a whole cluster, so that a missing one is a finding.
    pub is_complete: bool,
    /// Any valid certificate and its key. It stands in for missing Secrets.
    pub certificate: [String; 2],
    /// Checks a certificate chain and its key, which needs more than the model.
    pub verify: Verify,
}

/// Takes a chain and a key as PEM, and returns why a node would refuse them.
pub type Verify = fn(&str, &str) -> Result<(), String>;

/// Checks the Ingresses of a class.
///
/// # Errors
/// An object does not fit its schema.
pub fn check(
    Input { objects, class, is_complete, certificate, verify }: Input<'_>,
) -> Result<Report, String> {
    let (mut cluster, mut report) = (Cluster::default(), Report::default());
    let mut objects = objects::normalized(objects)?;
    report.entries.extend(objects.iter().filter_map(|(kind, it)| global::check(*kind, it, class)));
    let own = objects
        .iter()
        .find(|(kind, it)| *kind == Kind::IngressClass && it["metadata"]["name"] == class);
    let is_default = !is_complete
        || own.is_some_and(|it| it.1["metadata"]["annotations"][objects::IS_DEFAULT] == "true");
    let mut metadata =
        json!({"name": class, "annotations": {objects::IS_DEFAULT: is_default.to_string()}});
    // The Ingresses will get the default certificate of Ballast's class.
    let mut classes = objects.iter().filter(|it| it.0 == Kind::IngressClass);
    if let Some(secret) =
        classes.find_map(|it| it.1["metadata"]["annotations"].get(DEFAULT_CERTIFICATE))
    {
        metadata["annotations"][DEFAULT_CERTIFICATE] = secret.clone();
    }
    objects.retain(|it| it.0 != Kind::IngressClass);
    objects.push((
        Kind::IngressClass,
        json!({"metadata": metadata, "spec": {"controller": CONTROLLER}}),
    ));
    for (kind, object) in objects {
        let id = Id::of(kind, &object);
        cluster.put(kind, object).map_err(|error| format!("cannot read {id}: {error}"))?;
    }
    let class_id = Id::new(Kind::IngressClass, "", class);
    let selected: Vec<_> = crate::ingress::of_class(&cluster, &cluster.ingress_classes[&class_id])
        .iter()
        .map(|it| it.id.clone())
        .collect();
    if !is_complete {
        report.assumed = objects::assume(&mut cluster, &selected, &certificate);
    }
    let settings = Settings {
        name: "kubernetes".into(),
        class: CONTROLLER.into(),
        addresses: vec![[192, 0, 2, 1].into()],
        fallback_certificate: Some(certificate),
        ..Settings::default()
    };
    let output = settle(&cluster, &settings, verify);
    report.other_count = cluster.ingresses.len() - selected.len();
    report.entries.extend(selected.iter().map(|id| {
        let findings: Vec<_> =
            output.events.iter().filter(|it| it.id == *id).map(|it| it.message.clone()).collect();
        let verdict = match () {
            () if output.refused.contains(id) => Verdict::Refused,
            () if findings.is_empty() => Verdict::Works,
            () => Verdict::Differs,
        };
        Entry { object: id.to_string(), verdict, findings }
    }));
    report.entries.sort_by(|a, b| (b.verdict, &a.object).cmp(&(a.verdict, &b.object)));
    Ok(report)
}

/// Translates until the model refuses nothing new, as the controller does with Ballast's API.
fn settle(cluster: &Cluster, settings: &Settings, verify: Verify) -> Output {
    let (mut memory, mut output) = (Memory::default(), Output::default());
    for _ in 0..ATTEMPT_MAX_COUNT {
        output = translate(cluster, settings, &memory, "");
        let (declaration, mut has_learned) = (output.declaration(settings, None), false);
        for (pointer, message) in errors(&declaration, verify) {
            has_learned |= memory.rejections.add(&declaration, &pointer, &message);
        }
        if !has_learned {
            break;
        }
    }
    output
}

/// The pointer and the message of each error in the resources of a configuration.
fn errors(declaration: &Value, verify: Verify) -> Vec<(String, String)> {
    let mut all = Vec::new();
    for kind in ballast_model::Kind::ALL.iter().copied() {
        for (at, document) in items(&declaration[kind.field()]).enumerate() {
            let (start, mut errors) = (format!("/{}/{at}", kind.field()), FieldErrors::default());
            match AnyDraft::from_value(kind, document.clone()) {
                Ok(draft) => draft.validate(&mut errors),
                Err(error) => all.push((start.clone(), error.to_string())),
            }
            all.extend(
                errors
                    .into_vec()
                    .into_iter()
                    .map(|it| (format!("{start}{}", it.pointer), it.message)),
            );
            let pem = |field: &str| document["spec"][field].as_str();
            if let Some((chain, key)) = pem("chain_pem").zip(pem("private_key_pem")) {
                all.extend(verify(chain, key).err().map(|why| (start, why)));
            }
        }
    }
    all
}

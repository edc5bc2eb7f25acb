//! Keeps the settings of a newer server that a typed read-modify-write can't represent.
//!
//! Once the process has [skipped](crate::tolerant) part of a response, a typed write reads the stored document first
//! and applies to it only what the caller changed. Until then no write costs an extra request.
//!
//! Invariant: an unknown setting is lost only together with something that the caller removed. Where that is
//! ambiguous, the write fails before it is sent.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};

use ballast_model::api::Page;
use ballast_model::{Declaration, Kind, MemberSpec, PoolSpec, Resource, Spec};
use http::Method;
use serde::Serialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value};

use crate::error::{ClientError, Reason};
use crate::tolerant;
use crate::transport::{Answer, Client, Request};

/// The fields of a resource that only the server sets.
const SET_BY_SERVER: [&str; 7] =
    ["created_at_ms", "revision", "secret", "status", "uid", "updated_at_ms", "warnings"];
/// Its other fields.
const DECLARED: [&str; 4] = ["description", "labels", "name", "spec"];

/// Whether this process has read a typed export, which it may apply again.
static HAS_TYPED_EXPORT: AtomicBool = AtomicBool::new(false);

impl Client {
    /// Sends a request whose response is a resource or a page of them. [`Resource`] silently ignores unknown fields
    /// beside `spec`, so they are looked for here.
    pub(crate) async fn send_for_resources(
        &self,
        request: &Request,
    ) -> Result<Answer, ClientError> {
        type Fields = BTreeMap<String, IgnoredAny>;
        let answer = self.send(request).await?;
        let resources = match serde_json::from_slice::<Page<Fields>>(&answer.body) {
            Ok(page) => page.items,
            Err(_) => serde_json::from_slice(&answer.body).into_iter().collect(),
        };
        let mut names = resources.iter().flat_map(Fields::keys).map(String::as_str);
        if names.any(|name| !SET_BY_SERVER.contains(&name) && !DECLARED.contains(&name)) {
            tolerant::note_skipped();
        }
        Ok(answer)
    }

    /// `request` with `draft` as its body, plus the unknown settings of the resource that it replaces.
    pub(crate) async fn with_draft<S: Spec>(
        &self,
        request: Request,
        name: &str,
        draft: &impl Serialize,
    ) -> Result<Request, ClientError> {
        match self.stored::<S>(name).await? {
            Some((stored, known)) => {
                request.json(&merge(&stored, &value(&known.to_draft()), &value(draft))?)
            }
            None => request.json(draft),
        }
    }

    /// The same for a merge patch, whose lists replace the stored ones as a whole.
    pub(crate) async fn with_patch<S: Spec>(
        &self,
        request: Request,
        name: &str,
        patch: &Value,
    ) -> Result<Request, ClientError> {
        match self.stored::<S>(name).await? {
            Some((stored, known)) => {
                request.merge_patch(&merge_patch(&stored, &value(&known), patch)?)
            }
            None => request.merge_patch(patch),
        }
    }

    /// The same for one member of a pool.
    pub(crate) async fn with_member(
        &self,
        request: Request,
        pool: &str,
        member: &MemberSpec,
    ) -> Result<Request, ClientError> {
        let Some((stored, known)) = self.stored::<PoolSpec>(pool).await? else {
            return request.json(member);
        };
        let known = known.spec.members.iter().find(|it| it.name() == member.name()).map(value);
        let mut members = stored["spec"]["members"].as_array().into_iter().flatten();
        match known.and_then(|known| Some((members.find(|it| is_same(it, &known))?, known))) {
            Some((stored, known)) => request.json(&merge(stored, &known, &value(member))?),
            None => request.json(member),
        }
    }

    /// The same for a declaration that may stem from [`Client::export`]. One that people wrote is sent as it is.
    pub(crate) async fn with_declaration(
        &self,
        request: Request,
        declaration: &impl Serialize,
    ) -> Result<Request, ClientError> {
        if !(HAS_TYPED_EXPORT.load(Ordering::Relaxed) && tolerant::has_skipped()) {
            return request.json(declaration);
        }
        let export = Request::api(Method::GET, ["export"]).query("member_states", "true");
        let answer = self.send(&export).await?;
        let (mut stored, known): (Value, Declaration) = (answer.json()?, answer.json()?);
        // A kind that is not named is left alone, also by prune.
        if let Value::Object(lists) = &mut stored {
            lists.retain(|field, _| Kind::from_noun(field).is_some());
        }
        request.json(&merge(&stored, &value(&known), &value(declaration))?)
    }

    /// The declared part of a stored resource, and what this version reads of it; none where nothing can be lost.
    async fn stored<S: Spec>(
        &self,
        name: &str,
    ) -> Result<Option<(Value, Resource<S>)>, ClientError> {
        if !tolerant::has_skipped() {
            return Ok(None);
        }
        let request = Request::api(Method::GET, [S::KIND.plural(), name]).query("fresh", "true");
        let answer = match self.send(&request).await {
            Err(error) if error.code() == Some("not_found") => return Ok(None),
            answer => answer?,
        };
        let mut stored: Map<String, Value> = answer.json()?;
        stored.retain(|name, _| !SET_BY_SERVER.contains(&name.as_str()));
        Ok(Some((stored.into(), answer.json()?)))
    }
}

pub(crate) fn note_typed_export() {
    HAS_TYPED_EXPORT.store(true, Ordering::Relaxed);
}

fn value(typed: &impl Serialize) -> Value {
    serde_json::to_value(typed).unwrap_or_default()
}

/// Three-way merge: `stored` with the changes that lead from `known`, which is what this version reads of it, to
/// `wanted`.
fn merge(stored: &Value, known: &Value, wanted: &Value) -> Result<Value, ClientError> {
    match (stored, known, wanted) {
        _ if known == wanted => Ok(stored.clone()),
        (Value::Array(stored), Value::Array(known), Value::Array(wanted)) => {
            merge_lists(stored, known, wanted).map(Value::Array)
        }
        // The settings of one `type` mean nothing to another.
        (Value::Object(stored), _, Value::Object(wanted))
            if stored.get("type") == wanted.get("type")
                || known.get("type") == wanted.get("type") =>
        {
            let mut merged = wanted.clone();
            for (name, stored) in stored {
                let kept = match (known.get(name), wanted.get(name)) {
                    (None, None) => stored.clone(),
                    (known, Some(wanted)) => merge(stored, known.unwrap_or(&Value::Null), wanted)?,
                    (Some(_), None) => continue,
                };
                merged.insert(name.clone(), kept);
            }
            Ok(merged.into())
        }
        // A list of nothing but unknown elements is read as empty, and then not written.
        (Value::Array(stored), Value::Null, Value::Array(wanted)) => {
            merge_lists(stored, &[], wanted).map(Value::Array)
        }
        _ => Ok(wanted.clone()),
    }
}

fn merge_patch(stored: &Value, known: &Value, patch: &Value) -> Result<Value, ClientError> {
    match patch {
        Value::Array(_) => merge(stored, known, patch),
        Value::Object(fields) => {
            let merged = fields.iter().map(|(name, patch)| {
                Ok((name.clone(), merge_patch(&stored[name], &known[name], patch)?))
            });
            merged.collect::<Result<_, ClientError>>().map(Value::Object)
        }
        _ => Ok(patch.clone()),
    }
}

fn merge_lists(
    stored: &[Value],
    known: &[Value],
    wanted: &[Value],
) -> Result<Vec<Value>, ClientError> {
    // What this version reads of each stored element; none for those that it skipped.
    let mut rest = known.iter().peekable();
    let is_complete = stored.len() == known.len();
    let read: Vec<_> =
        stored.iter().map(|it| rest.next_if(|known| is_complete || is_same(it, known))).collect();
    if rest.next().is_some() {
        return Err(ambiguous());
    }
    // Each wanted element, with the position of the stored one that it stems from.
    let mut merged: Vec<(Option<usize>, Value)> = Vec::with_capacity(wanted.len());
    let mut is_kept = vec![false; stored.len()];
    for wanted in wanted {
        let is_origin = |i: &usize| {
            !is_kept[*i]
                && (is_same(&stored[*i], wanted) || read[*i].is_some_and(|it| is_same(it, wanted)))
        };
        merged.push(match (0..stored.len()).find(is_origin) {
            Some(i) => {
                is_kept[i] = true;
                (Some(i), merge(&stored[i], read[i].unwrap_or(wanted), wanted)?)
            }
            None => (None, wanted.clone()),
        });
    }
    let has_new = merged.iter().any(|(origin, _)| origin.is_none());
    for i in (0..stored.len()).filter(|i| !is_kept[*i]) {
        match read[i] {
            // Removed, or changed beyond recognition?
            Some(known) if has_new && !is_within(&stored[i], known) => return Err(ambiguous()),
            Some(_) => {}
            None => {
                let is_earlier =
                    |(origin, _): &(Option<usize>, Value)| origin.is_some_and(|it| it < i);
                let at = merged.iter().rposition(is_earlier).map_or(0, |at| at + 1);
                merged.insert(at, (Some(i), stored[i].clone()));
            }
        }
    }
    Ok(merged.into_iter().map(|(_, element)| element).collect())
}

/// Whether two list elements are the same one: by name, by address and port, or by their whole value.
fn is_same(one: &Value, other: &Value) -> bool {
    match (one.get("name"), one.get("address")) {
        (Some(name), _) => other.get("name") == Some(name),
        (None, Some(address)) => {
            other.get("address") == Some(address) && one["port"] == other["port"]
        }
        (None, None) if one["path"].is_string() => one["path"] == other["path"],
        (None, None) => one == other,
    }
}

/// Whether `known` has everything that `stored` has.
fn is_within(stored: &Value, known: &Value) -> bool {
    match (stored, known) {
        (Value::Object(stored), _) => stored.iter().all(|(name, it)| is_within(it, &known[name])),
        (Value::Array(stored), Value::Array(known)) => {
            stored.len() == known.len() && stored.iter().zip(known).all(|(a, b)| is_within(a, b))
        }
        _ => stored == known,
    }
}

fn ambiguous() -> ClientError {
    ClientError::Decode { context: Reason::NotSent.text(), why: Reason::UnknownSettings.text() }
}

#[cfg(test)]
mod tests;

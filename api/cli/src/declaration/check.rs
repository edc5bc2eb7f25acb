//! Checks a declaration with the server's own rules, without a server.
//!
//! Invariant: whatever depends on the cluster or on this machine (stored secrets, resources that other files declare,
//! unset variables) is a warning at most, so that a declaration that can be applied never fails here.

use std::collections::BTreeSet;

use ballast_clock::now_ms;
use ballast_model::json::read_draft_fully;
use ballast_model::{
    AnyDraft, Config, Edit, FieldError, FieldErrors, Kind, PlanOptions, Problem, Rejection, plan,
};
use serde_json::Value;

use super::Declaration;
use crate::failure::Failure;

/// Secrets that the cluster keeps when an update leaves them out.
const STORED_SECRETS: [&str; 6] =
    ["/hmac_key", "/password", "/routing_key", "/secret", "/private_key_pem", "/webhook/url"];

/// The result of a check that found no error.
pub(crate) struct Checked {
    pub(crate) resource_count: usize,
    pub(crate) warnings: Vec<String>,
}

impl Declaration {
    /// Checks types, values, and how the resources fit together.
    ///
    /// # Errors
    /// Every error, with its file and line.
    pub(crate) fn check(&self) -> Result<Checked, Failure> {
        let mut errors = FieldErrors::default();
        let (pointers, drafts): (Vec<_>, Vec<_>) = self.drafts(&mut errors).into_iter().unzip();
        let mut errors = errors.into_vec();
        let edits: Vec<_> = drafts.iter().map(|draft| Edit::put(draft.clone(), "")).collect();
        match Config::default().edited(&edits, 1, now_ms()) {
            Ok(_) => {}
            Err(Rejection::Invalid { errors: found }) => {
                errors.extend(found.into_iter().map(|mut error| {
                    let at = edits
                        .iter()
                        .position(|edit| error.resource.as_ref() == Some(&edit.resource()));
                    error.pointer.insert_str(0, at.map_or("", |at| &pointers[at]));
                    error
                }));
            }
            Err(rejection) => {
                return Err(ballast_client::ClientError::from(Problem::from(rejection)).into());
            }
        }
        let is_stored = |error: &FieldError| {
            error.code == "required" && STORED_SECRETS.iter().any(|it| error.pointer.ends_with(it))
        };
        // Like a referenced resource, the DNS zone of a certificate's name may already be in the cluster.
        let lacks_zone = |error: &FieldError| {
            let cause = error.message_key.as_ref().and_then(|key| key.parameters.get("cause"));
            let mut causes = cause.into_iter().flat_map(ballast_model::Message::all_in);
            causes.any(|it| it.key.is_some_and(|key| key.id == "acme_account.outside_zones"))
        };
        errors.retain(|it| {
            it.code != "unknown_reference"
                && !lacks_zone(it)
                && !is_stored(it)
                && !self.unresolved.contains(&it.pointer)
        });
        if !errors.is_empty() {
            return Err(self.explained(Failure::Client(Problem::invalid(errors).into())));
        }
        let mut warnings = self.notes.clone();
        warnings.extend(self.undeclared_references(&pointers, &drafts));
        let mut planned = plan::plan(&Config::default(), 0, &drafts, &PlanOptions::default());
        planned.remove_accepted(|kind, name| {
            drafts
                .iter()
                .find(|it| it.kind() == kind && it.name() == name)
                .map(|it| it.labels().clone())
        });
        warnings.extend(planned.warnings.iter().map(|warning| self.hidden(warning)));
        let resource_count = self.lists.values().filter_map(Value::as_array).map(Vec::len).sum();
        Ok(Checked { resource_count, warnings })
    }

    /// The resources whose types are right, each with its pointer.
    fn drafts(&self, errors: &mut FieldErrors) -> Vec<(String, AnyDraft)> {
        let mut drafts = Vec::new();
        for (key, list) in &self.lists {
            let Some(kind) =
                Kind::from_noun(key).filter(|kind| kind.is_declarable() && kind.field() == key)
            else {
                let kinds = Kind::ALL.iter().filter(|kind| kind.is_declarable());
                let kinds: Vec<_> = kinds.map(|kind| kind.field()).collect();
                errors.push(
                    key,
                    "unknown_field",
                    format!("is not a known field; expected one of: {}", kinds.join(", ")),
                );
                continue;
            };
            let Some(list) = list.as_array() else {
                errors.push(key, "invalid_type", "must be a list");
                continue;
            };
            for (i, resource) in list.iter().enumerate() {
                let pointer = format!("/{key}/{i}");
                match read_draft_fully(kind, resource.clone(), &pointer) {
                    Ok(mut draft) => {
                        draft.tidy();
                        if let Some(field) = draft.server_only_field() {
                            errors.at(
                                &format!("{pointer}/spec/{field}"),
                                "server_only_field",
                                || "is set by the server; remove it".to_owned(),
                            );
                        }
                        drafts.push((pointer, draft));
                    }
                    Err(found) => found
                        .into_iter()
                        .for_each(|it| errors.at(&it.pointer, &it.code, || it.to_message())),
                }
            }
        }
        drafts
    }

    fn undeclared_references(&self, pointers: &[String], drafts: &[AnyDraft]) -> BTreeSet<String> {
        let mut warnings = BTreeSet::new();
        for (pointer, draft) in pointers.iter().zip(drafts) {
            for reference in draft.references() {
                let (pointer, target) =
                    (format!("{pointer}{}", reference.pointer), reference.target);
                let is_declared = self
                    .declared
                    .contains_key(&(target.kind.field().to_owned(), target.name.clone()));
                if target.kind.is_declarable()
                    && !is_declared
                    && !self.unresolved.contains(&pointer)
                {
                    let place = self
                        .locate(&pointer)
                        .map(|(place, ..)| place.to_string())
                        .unwrap_or_default();
                    let target = self.hidden(&target.to_string());
                    warnings.insert(format!(
                        "{place}: {target} is not defined in these files, so it must already exist in the cluster"
                    ));
                }
            }
        }
        warnings
    }
}

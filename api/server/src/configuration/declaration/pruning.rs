//! What `prune` deletes: only what the declaration speaks of, and not nearly everything unasked.
//!
//! A template whose variable was empty prints `{}`, and a program applies it.

use std::collections::{BTreeMap, BTreeSet};

use ballast_model::plan::{Plan, PlanAction, PlanItem, Warning};
use ballast_model::{Config, Kind, Message, PlanOptions, message};

use crate::base::failure::{Answer, Failure};
use crate::context::call::Call;

/// Deletions up to this number are never too many: in a small configuration they are a large share.
const FEW_COUNT: usize = 2;
/// Most names in a sentence.
const NAMED_MAX_COUNT: usize = 10;

/// What the caller says of deletions.
#[derive(Clone, Debug)]
pub(super) struct Pruning {
    options: PlanOptions,
    allow_empty: bool,
    /// The greatest share of what is there that may be deleted.
    max_percent: Option<usize>,
}

impl Pruning {
    pub(super) fn of(call: &Call, options: PlanOptions) -> Answer<Self> {
        let given = call.parameter("delete_max_percent");
        let percent = call.number("delete_max_percent", 100, 0, 100)?;
        let max_percent = given.and_then(|_| usize::try_from(percent).ok());
        let allow_empty = call.flag("allow_empty")?;
        if !options.prune && (allow_empty || max_percent.is_some()) {
            let why = message!("api.requires_prune", "only affects pruning; add prune=true");
            let name = if allow_empty { "allow_empty" } else { "delete_max_percent" };
            return Err(Failure::parameter(name, why));
        }
        Ok(Self { options, allow_empty, max_percent })
    }

    pub(super) fn options(&self) -> &PlanOptions {
        &self.options
    }

    /// Refuses to delete whatever is there because nothing is declared, unless that was asked for.
    pub(super) fn check_declared(&self, resource_count: usize) -> Answer<()> {
        if !self.options.prune || self.allow_empty || resource_count > 0 {
            return Ok(());
        }
        let detail = message!(
            "api.empty_configuration",
            "the configuration contains no resources, and pruning deletes everything that it does \
             not list; if this is intended, set allow_empty=true and list the kinds to prune, such \
             as \"pools\": []"
        );
        Err(Failure::new(422, "empty_declaration", "Empty configuration", detail))
    }

    /// Leaves alone what is of a kind that the declaration does not name.
    pub(super) fn keep_unnamed(&self, plan: &mut Plan, named: &BTreeSet<Kind>) {
        let is_kept = |item: &PlanItem| {
            item.action == PlanAction::Delete && !named.contains(&item.resource.kind)
        };
        let mut kept = BTreeMap::<Kind, Vec<String>>::new();
        for item in plan.items.extract_if(.., |item| is_kept(item)) {
            kept.entry(item.resource.kind).or_default().push(item.resource.name);
        }
        crate::base::controlled::remove_warnings_of_spared(plan);
        plan.warn(kept.iter().map(|(kind, names)| not_pruned(*kind, names)));
        if self.options.prune && named.is_empty() {
            let text = message!(
                "warning.prune_without_kinds",
                "the configuration lists no resource kinds, so nothing is pruned"
            );
            plan.warn([Warning::general("prune_without_kinds", text)]);
        }
        let keys = deleted(plan).filter(|item| item.kind == Kind::Certificate);
        let names: Vec<_> = keys.map(|item| item.name.as_str()).collect();
        if !names.is_empty() {
            let message = message!(
                "warning.private_keys_deleted",
                "deleting these certificates also deletes their private keys, which exports do not \
                 include: {names}",
                names = some(names.iter().map(Message::verbatim))
            );
            let warning = Warning::general("private_keys_deleted", message);
            let named = names.iter().take(NAMED_MAX_COUNT);
            let warning = named.fold(warning, |all, name| all.naming(Kind::Certificate, name));
            plan.warn([warning]);
        }
    }

    /// Why `plan` deletes more than the caller allows, if it does.
    pub(super) fn excess(
        &self,
        config: &Config,
        plan: &Plan,
        named: &BTreeSet<Kind>,
    ) -> Option<Message> {
        let max_percent = self.max_percent?;
        let names: Vec<_> = deleted(plan).map(Message::from).collect();
        let present = named.iter().flat_map(|kind| config.resources(*kind));
        let present_count = present
            .filter(|resource| match &self.options.label {
                Some((key, value)) => resource.labels().get(key) == Some(value),
                None => true,
            })
            .count();
        let is_too_much =
            names.len() > FEW_COUNT && names.len() * 100 > present_count * max_percent;
        is_too_much.then(|| {
            message!(
                "warning.too_many_deletions",
                "{count} of {total} resources would be deleted, which exceeds delete_max_percent \
                 ({max_percent}%): {names}",
                count = names.len(),
                total = present_count,
                max_percent,
                names = some(names.iter().cloned())
            )
        })
    }
}

/// Names resources that prune would delete if the declaration named their kind.
fn not_pruned(kind: Kind, names: &[String]) -> Warning {
    let (field, names_listed) = (kind.field(), some(names.iter().map(Message::verbatim)));
    let message = message!(
        "warning.kind_not_pruned",
        "the configuration has no {field} list, so these are not pruned: {names}; add \"{field}\": \
         [] to delete them",
        field,
        names = names_listed
    );
    let warning = Warning::general("kind_not_pruned", message).with("list", field);
    names.iter().take(NAMED_MAX_COUNT).fold(warning, |all, name| all.naming(kind, name))
}

/// The problem that [`Pruning::excess`] is where something is to be written.
pub(super) fn too_many(excess: Message) -> Failure {
    Failure::new(409, "too_many_deletions", "Too many deletions", excess)
}

/// The same in a plan. It names only resources that the caller owns.
pub(super) fn warning(excess: Message) -> Warning {
    Warning::general("too_many_deletions", excess)
}

fn deleted(plan: &Plan) -> impl Iterator<Item = &ballast_model::ResourceRef> {
    let items = plan.items.iter().filter(|item| item.action == PlanAction::Delete);
    items.map(|item| &item.resource)
}

/// The first of `names`, and how many more there are.
pub(crate) fn some(items: impl ExactSizeIterator<Item = Message>) -> Message {
    let count = items.len().saturating_sub(NAMED_MAX_COUNT);
    let first = Message::list(items.take(NAMED_MAX_COUNT));
    if count == 0 {
        first
    } else {
        message!("api.and_more", "{first} and {count} more", first, count)
    }
}

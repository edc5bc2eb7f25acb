//! What a matching rule does: macros, `setvar`, `ctl` and the disruptive actions.

use super::evaluate::{Evaluator, Item, Subject};
use super::{Stored, Verdict};
use crate::rule::{Change, Control, Disposition, Link, Name, Rule};
use crate::template::{Template, number};
use crate::values::Id;
use crate::variable::{Kind, Target};

/// A string stops growing at this size, so that a rule cannot double a variable for each argument.
const EXPANSION_MAX_BYTES: usize = 256 << 10;

impl Evaluator<'_> {
    pub(super) fn text(&self, item: Item) -> Vec<u8> {
        match item {
            Item::Text(id) => self.state.values.bytes(id).to_vec(),
            Item::Number(number) => number.to_string().into(),
            Item::SlotName(slot) => self.set.symbols.names[slot].clone().into(),
        }
    }

    /// Such as `ARGS:id`.
    pub(super) fn full_name(&self, subject: &Subject) -> Vec<u8> {
        let variable = subject.variable.name;
        if subject.name == Item::Text(Id::EMPTY) || variable.starts_with("XML") {
            return variable.into();
        }
        [variable.as_bytes(), &self.text(subject.name)].join(&b':')
    }

    pub(super) fn expand(&self, template: &Template, out: &mut Vec<u8>) {
        let symbols = &self.set.symbols;
        match template {
            Template::Number(number) => Stored::Number(*number).write(symbols, out),
            Template::Literal(index) => Stored::Literal(*index).write(symbols, out),
            Template::Slot(slot) => self.state.store.slots[*slot].write(symbols, out),
            Template::Variable(target) => out.extend(self.first(target).unwrap_or_default()),
            Template::Concat(parts) => {
                for part in parts {
                    self.expand(part, out);
                    out.truncate(EXPANSION_MAX_BYTES);
                }
            }
        }
    }

    fn expanded(&self, template: &Template) -> Vec<u8> {
        let mut out = Vec::with_capacity(64);
        self.expand(template, &mut out);
        out
    }

    fn first(&self, target: &Target) -> Option<Vec<u8>> {
        let values = &self.state.values;
        match target.variable.kind {
            kind @ (Kind::Values(sources) | Kind::Names(sources)) => {
                let mut entries = sources.iter().flat_map(|source| values.list(*source));
                let entry = entries.find(|it| target.selector.selects(values.bytes(it.name)))?;
                Some(
                    values
                        .bytes(if matches!(kind, Kind::Names(_)) {
                            entry.name
                        } else {
                            entry.value
                        })
                        .into(),
                )
            }
            Kind::Matched { is_name: true, .. } => self.matched.last().map(|it| self.full_name(it)),
            Kind::Matched { .. } => self.matched.last().map(|it| self.text(it.value)),
            Kind::Tx | Kind::External => None,
        }
    }

    #[inline]
    pub(super) fn number(&self, template: &Template) -> i64 {
        match template {
            Template::Number(number) => *number,
            Template::Slot(slot) => self.state.store.slots[*slot].number(&self.set.symbols),
            other => number(&self.expanded(other)),
        }
    }

    pub(super) fn assign(&mut self, link: &Link) {
        let symbols = &self.set.symbols;
        for assignment in &link.assignments {
            let value = match &assignment.value {
                Template::Number(number) => Stored::Number(*number),
                Template::Literal(index) => Stored::Literal(*index),
                Template::Slot(slot) if self.state.store.slots[*slot] != Stored::Unset => {
                    self.state.store.slots[*slot].clone()
                }
                other => Stored::Owned(self.expanded(other)),
            };
            let slot = match &assignment.name {
                Name::Slot(slot) => Ok(*slot),
                Name::Computed(template) => {
                    let mut name = self.expanded(template);
                    name.make_ascii_lowercase();
                    symbols.slot(&name).ok_or(name)
                }
            };
            let levels = self.tuning.level_slots.filter(|(blocking, _)| slot == Ok(*blocking));
            let stored = match slot {
                Ok(slot) if link.initializes(assignment) && self.tuning.replaces(slot) => continue,
                Ok(slot) => &mut self.state.store.slots[slot],
                Err(name) => self.state.store.computed.entry(name).or_default(),
            };
            *stored = match assignment.change {
                Change::Set => value,
                Change::Add => {
                    Stored::Number(stored.number(symbols).saturating_add(value.number(symbols)))
                }
                Change::Subtract => {
                    Stored::Number(stored.number(symbols).saturating_sub(value.number(symbols)))
                }
                Change::Unset => Stored::Unset,
            };
            // CRS refuses every request whose detection level is below its blocking level.
            if let Some((blocking, detection)) = levels {
                let slots = &mut self.state.store.slots;
                slots[detection] = Stored::Number(
                    slots[detection].number(symbols).max(slots[blocking].number(symbols)),
                );
            }
        }
    }

    /// Runs the actions of a rule whose links have all matched. Returns whether it stops the request.
    pub(super) fn act(&mut self, rule: &Rule) -> bool {
        let state = &mut *self.state;
        for control in &rule.controls {
            match control {
                Control::EngineOff => state.allowed_through = 5,
                // A rule cannot turn on blocking for a site in detection mode.
                Control::DetectionOnly(is_set) => {
                    state.is_detection_only = *is_set || self.tuning.is_detection_only;
                }
                Control::Processor(processor) => state.set_processor(Some(*processor)),
                Control::RequestBodyAccess(is_on) => state.reads_request_body = *is_on,
                Control::ResponseBodyAccess(is_on) => state.reads_response_body = *is_on,
                Control::Exclude(_, exclusion) => state.exclude(exclusion),
            }
        }
        let (status, location) = match &rule.disposition {
            Disposition::Pass => return false,
            Disposition::Allow { through_phase } => {
                state.allowed_through = state.allowed_through.max(*through_phase);
                return false;
            }
            _ if rule.phase == 5 => return false,
            Disposition::Deny => (rule.status.or(Some(403)), None),
            Disposition::Drop => (None, None),
            Disposition::Redirect(location) => (
                rule.status.filter(|it| (301..=308).contains(it)).or(Some(302)),
                Some(self.expanded(location)),
            ),
        };
        let is_enforced = !self.state.is_detection_only;
        if is_enforced || self.state.verdict.is_none() {
            self.state.verdict = Some(Verdict { rule: rule.id, status, location, is_enforced });
        }
        true
    }
}

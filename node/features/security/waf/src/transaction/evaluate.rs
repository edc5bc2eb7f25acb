//! Runs the rules of a phase: selects each rule's values, transforms them and tests them.

use super::{State, Stored};
use crate::alphabet::{Traits, UPPERCASE};
use crate::operator::Operator;
use crate::pattern::Caches;
use crate::rule::{Link, Rule};
use crate::rule_set::{RuleSet, Tuning};
use crate::transform::Transform;
use crate::values::{Entry, Id};
use crate::variable::{Kind, Selector, Source, Target, Variable};

/// A name or value. Numbers and the names of slots are turned into text only if a rule needs that.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Item {
    Text(Id),
    Number(i64),
    SlotName(usize),
}

/// A value that a target selects.
#[derive(Clone, Copy, Debug)]
pub(super) struct Subject {
    pub(super) variable: &'static Variable,
    pub(super) name: Item,
    pub(super) value: Item,
}

pub(super) struct Evaluator<'a> {
    pub(super) tuning: &'a Tuning,
    pub(super) set: &'a RuleSet,
    pub(super) state: &'a mut State,
    pub(super) caches: &'a mut Caches,
    /// `MATCHED_VARS`: what the current rule has matched, after transformation.
    pub(super) matched: Vec<Subject>,
    /// The position of the current rule.
    index: usize,
    argument: Vec<u8>,
}

impl<'a> Evaluator<'a> {
    pub(super) fn new(tuning: &'a Tuning, state: &'a mut State, caches: &'a mut Caches) -> Self {
        let (matched, argument) = (Vec::new(), Vec::new());
        Self { tuning, set: &tuning.set, state, caches, matched, index: 0, argument }
    }

    pub(super) fn run(&mut self, phase: u8) {
        let (set, mut position) = (self.set, 0);
        let order = &set.phases[usize::from(phase) - 1];
        while let Some(&index) = order.get(position).filter(|_| self.state.runs(phase)) {
            self.index = index;
            let is_match = !self.state.removed.contains(index) && self.rule(&set.rules[index]);
            position = if is_match { set.rules[index].next } else { position + 1 };
        }
    }

    fn rule(&mut self, rule: &Rule) -> bool {
        self.matched.clear();
        self.state.values.trim();
        if !self.link(&rule.links[0]) {
            return false;
        }
        let first_count = self.matched.len();
        if !rule.links[1..].iter().all(|link| self.link(link)) {
            return false;
        }
        if self.act(rule) || rule.is_logged {
            self.log(rule, first_count);
        }
        true
    }

    fn link(&mut self, link: &Link) -> bool {
        if link.targets.is_empty() {
            self.assign(link);
            return true;
        }
        let earlier_count = self.matched.len();
        for target in &link.targets {
            let count = match target.variable.kind {
                Kind::Values(sources) => self.inputs(link, target, sources, false),
                Kind::Names(sources) => self.inputs(link, target, sources, true),
                Kind::Tx => self.variables(link, target),
                Kind::Matched { is_all, is_name } => {
                    let first = if is_all { 0 } else { earlier_count.saturating_sub(1) };
                    (first..earlier_count).map(|at| self.earlier(link, target, at, is_name)).sum()
                }
                Kind::External => 0,
            };
            if target.is_count {
                let (name, value) = (Item::Text(Id::EMPTY), Item::Number(count as i64));
                self.test(link, Subject { variable: target.variable, name, value });
            }
        }
        self.matched.len() > earlier_count
    }

    /// Tests the selected values of the request or response, or only counts them. So do the next two methods.
    #[inline(always)]
    fn inputs(&mut self, link: &Link, target: &Target, sources: &[Source], is_name: bool) -> usize {
        let (lengths, mut count) = (link.operator.lengths(), 0);
        let is_all = matches!(target.selector, Selector::All);
        let can_skip = !link.is_negated && !target.is_count;
        // Converting to lowercase changes neither the alphabet nor the length.
        let triggers = link.triggers & !UPPERCASE;
        let may_match = |(traits, length): (Traits, usize)| {
            !can_skip || traits & triggers != 0 || lengths.admits(traits, length)
        };
        for &source in sources {
            if !self.state.values.list_summary(source, is_name).is_some_and(may_match) {
                continue;
            }
            let mut next = 0;
            loop {
                let values = &self.state.values;
                let value = |entry: &Entry| if is_name { entry.name } else { entry.value };
                let is_candidate = |entry: &Entry| {
                    may_match(values.summary(value(entry)))
                        && (is_all || target.selector.selects(values.bytes(entry.name)))
                };
                let rest = &values.list(source)[next..];
                let Some(at) = rest.iter().position(is_candidate) else { break };
                let entry = rest[at];
                next += at + 1;
                if !self.is_excluded(link, target, Some(source), values.bytes(entry.name)) {
                    count +=
                        self.offer(link, target, Item::Text(entry.name), Item::Text(value(&entry)));
                }
            }
        }
        count
    }

    fn variables(&mut self, link: &Link, target: &Target) -> usize {
        let (symbols, mut count) = (&self.set.symbols, 0);
        for &slot in &target.slots {
            let value = match &self.state.store.slots[slot] {
                Stored::Unset => continue,
                Stored::Number(number) => Item::Number(*number),
                text => Item::Text(self.state.values.store_with(|out| text.write(symbols, out))),
            };
            if !self.is_excluded(link, target, None, symbols.names[slot].as_bytes()) {
                count += self.offer(link, target, Item::SlotName(slot), value);
            }
        }
        if matches!(target.selector, Selector::Name(_)) {
            return count;
        }
        let State { store, values, .. } = &mut *self.state;
        let selected = store
            .computed
            .iter()
            .filter(|it| *it.1 != Stored::Unset && target.selector.selects(it.0));
        let selected: Vec<_> = selected
            .map(|(name, value)| {
                (values.store(name), values.store_with(|out| value.write(symbols, out)))
            })
            .collect();
        for (name, value) in selected {
            if !self.is_excluded(link, target, None, self.state.values.bytes(name)) {
                count += self.offer(link, target, Item::Text(name), Item::Text(value));
            }
        }
        count
    }

    fn earlier(&mut self, link: &Link, target: &Target, at: usize, is_name: bool) -> usize {
        let mut subject = self.matched[at];
        let name = self.full_name(&subject);
        if !target.selector.selects(&name) || self.is_excluded(link, target, None, &name) {
            return 0;
        }
        if is_name {
            subject.value = Item::Text(self.state.values.store(&name));
        }
        if !target.is_count {
            self.test(link, subject);
        }
        1
    }

    #[inline]
    fn offer(&mut self, link: &Link, target: &Target, name: Item, value: Item) -> usize {
        if !target.is_count {
            self.test(link, Subject { variable: target.variable, name, value });
        }
        1
    }

    #[inline]
    fn is_excluded(
        &self,
        link: &Link,
        target: &Target,
        source: Option<Source>,
        name: &[u8],
    ) -> bool {
        let covers =
            |it: &Target| it.variable.covers(target.variable, source) && it.selector.selects(name);
        // Excluding a header from a rule that requires it must not make it look absent.
        let at_run_time = || {
            let own = self
                .state
                .exclusions
                .iter()
                .filter(|it| it.applies_to(self.index, self.set.rules[self.index].id));
            !target.is_count && own.flat_map(|it| &it.target).any(covers)
        };
        link.excluded.iter().any(covers)
            || (self.state.narrowed.contains(self.index) && at_run_time())
    }

    fn test(&mut self, link: &Link, subject: Subject) {
        let mut id = match (subject.value, &link.operator) {
            (Item::Text(id), _) => id,
            (Item::Number(number), Operator::Compare(accepted, argument))
                if link.transforms.is_empty() =>
            {
                if accepted.contains(&number.cmp(&self.number(argument))) != link.is_negated {
                    self.matched.push(subject);
                    self.assign(link);
                }
                return;
            }
            (other, _) => self.state.values.store(&self.text(other)),
        };
        if self.state.values.summary(id).0 & link.triggers != 0 {
            if link.is_multi_match {
                return self.test_each_step(link, &subject, id);
            }
            for transform in &link.transforms {
                id = self.state.values.transform(id, *transform, &self.set.unicode_map);
            }
        }
        self.test_text(link, &subject, id);
    }

    /// `multiMatch`: tests the value, and tests it again whenever a transformation changes it.
    fn test_each_step(&mut self, link: &Link, subject: &Subject, mut id: Id) {
        let earlier_count = self.matched.len();
        self.test_text(link, subject, id);
        for &transform in &link.transforms {
            let values = &mut self.state.values;
            let next = values.transform(id, transform, &self.set.unicode_map);
            // libmodsecurity overlooks that this transformation dropped bytes, and misses what they hid. We test the
            // result, but do not score the value once more for it.
            let is_overlooked = transform == Transform::Utf8ToUnicode
                && values.bytes(next).len() < values.bytes(id).len();
            if next != id && !(is_overlooked && self.matched.len() > earlier_count) {
                self.test_text(link, subject, next);
            }
            id = next;
        }
    }

    fn test_text(&mut self, link: &Link, subject: &Subject, id: Id) {
        if let Some(template) = link.operator.argument() {
            let mut argument = std::mem::take(&mut self.argument);
            argument.clear();
            self.expand(template, &mut argument);
            self.argument = argument;
        }
        let State { values, store, .. } = &mut *self.state;
        let ((traits, length), value) = (values.summary(id), values.bytes(id));
        let is_found = link.operator.lengths().admits(traits, length)
            && link
                .operator
                .test((value, traits), &self.argument, self.caches)
                .unwrap_or(!link.is_negated);
        if is_found && link.captures {
            for (slot, group) in
                store.slots.iter_mut().zip(link.operator.groups(value, self.caches))
            {
                *slot = group.map_or(Stored::Unset, |range| Stored::Owned(value[range].to_vec()));
            }
        }
        if is_found != link.is_negated {
            self.matched.push(Subject { value: Item::Text(id), ..*subject });
            self.assign(link);
        }
    }
}

//! Confirms matches of patterns with lookaround, backreferences or atomic groups.
//!
//! Invariant: a search takes a bounded number of steps per input byte, or ends with [`BudgetExceeded`].

use regex_syntax::hir::Look;

use super::parse::is_word;
use super::{GROUP_COUNT, Groups, Node};

const STEPS_PER_BYTE: usize = 256;
const STEPS_MIN_COUNT: usize = 16_384;
const STACK_MAX_COUNT: usize = 1 << 18;
const PROGRAM_MAX_COUNT: usize = 50_000;
const UNSET: usize = usize::MAX;

/// The search was abandoned. The rule then counts as matched, so that padding cannot bypass it.
#[derive(Debug)]
pub(crate) struct BudgetExceeded;

#[derive(Debug)]
enum Step {
    Byte([u64; 4]),
    Look(Look),
    /// Tries the first position, then the second.
    Split(usize, usize),
    Jump(usize),
    Save(usize),
    /// Repeats a loop, unless the iteration that began at the position in `slot` was empty.
    Loop {
        slot: usize,
        start: usize,
    },
    Back(usize),
    Backreference {
        group: usize,
        ignores_case: bool,
    },
    /// Runs the following steps up to their `Accept`, then continues at `next`.
    Nested {
        next: usize,
        consumes: bool,
        is_negated: bool,
    },
    Accept,
}

#[derive(Debug)]
pub(super) struct Program {
    steps: Vec<Step>,
    slot_count: usize,
    /// The compiler's work so far. Repeating an empty group adds no steps.
    node_count: usize,
}

enum Undo {
    Retry { step: usize, at: usize },
    Restore { slot: usize, value: usize },
}

struct Search<'a> {
    steps: &'a [Step],
    text: &'a [u8],
    slots: Vec<usize>,
    stack: Vec<Undo>,
    budget: usize,
}

impl Program {
    pub(super) fn new(node: &Node) -> Result<Self, String> {
        let mut program = Self { steps: Vec::new(), slot_count: 2 * GROUP_COUNT, node_count: 0 };
        program.add(node)?;
        program.push(Step::Accept);
        Ok(program)
    }

    pub(super) fn memory_bytes(&self) -> usize {
        size_of_val(&self.steps[..])
    }

    pub(super) fn search(&self, text: &[u8]) -> Result<Option<Groups>, BudgetExceeded> {
        let (slots, budget) =
            (vec![UNSET; self.slot_count], STEPS_MIN_COUNT + STEPS_PER_BYTE * text.len());
        let mut search = Search { steps: &self.steps, text, slots, stack: Vec::new(), budget };
        for start in 0..=text.len() {
            if let Some(end) = search.run(0, start)? {
                search.slots[..2].copy_from_slice(&[start, end]);
                let ranges = search.slots.chunks(2).take(GROUP_COUNT).map(|it| it[0]..it[1]);
                return Ok(Some(ranges.map(|it| text.get(it.clone()).map(|_| it)).collect()));
            }
        }
        Ok(None)
    }

    fn push(&mut self, step: Step) -> usize {
        self.steps.push(step);
        self.steps.len() - 1
    }

    fn add(&mut self, node: &Node) -> Result<(), &'static str> {
        self.node_count += 1;
        if self.node_count > PROGRAM_MAX_COUNT {
            return Err("the pattern is too large; reduce its repetition counts");
        }
        match node {
            Node::Class(class) => {
                let mut set = [0; 4];
                for byte in class.iter().flat_map(|range| range.start()..=range.end()) {
                    set[usize::from(byte / 64)] |= 1 << (byte % 64);
                }
                self.push(Step::Byte(set));
            }
            Node::Look(look) => self.steps.push(Step::Look(*look)),
            Node::Concat(parts) => parts.iter().try_for_each(|part| self.add(part))?,
            Node::Choice(branches) => self.add_choice(branches, false)?,
            Node::Repeat { sub, min, max, is_greedy } => {
                (0..*min).try_for_each(|_| self.add(sub))?;
                self.add_optional(sub, max.map(|max| max - min), *is_greedy)?;
            }
            Node::Group(index, sub) if (*index as usize) < GROUP_COUNT => {
                self.push(Step::Save(2 * *index as usize));
                self.add(sub)?;
                self.push(Step::Save(2 * *index as usize + 1));
            }
            Node::Group(_, sub) => self.add(sub)?,
            Node::Atomic(sub) | Node::Around { sub, .. } => {
                let start = self.push(Step::Accept);
                match (node, &**sub) {
                    (Node::Around { is_behind: true, .. }, Node::Choice(branches)) => {
                        self.add_choice(branches, true)?;
                    }
                    _ => self.add(sub)?,
                }
                self.steps[start] = Step::Nested {
                    next: self.push(Step::Accept) + 1,
                    consumes: matches!(node, Node::Atomic(_)),
                    is_negated: matches!(node, Node::Around { is_negated: true, .. }),
                };
            }
            &Node::Backreference { group, ignores_case } => {
                self.push(Step::Backreference { group, ignores_case });
            }
        }
        Ok(())
    }

    fn add_choice(&mut self, branches: &[Node], is_behind: bool) -> Result<(), &'static str> {
        let mut jumps = Vec::new();
        for (index, branch) in branches.iter().enumerate() {
            let split = (index + 1 < branches.len()).then(|| self.push(Step::Accept));
            if is_behind {
                self.push(Step::Back(
                    length(branch).ok_or("a lookbehind must have a fixed length")?,
                ));
            }
            self.add(branch)?;
            if let Some(split) = split {
                jumps.push(self.push(Step::Accept));
                self.steps[split] = Step::Split(split + 1, self.steps.len());
            }
        }
        jumps.into_iter().for_each(|jump| self.steps[jump] = Step::Jump(self.steps.len()));
        Ok(())
    }

    fn add_optional(
        &mut self,
        sub: &Node,
        count: Option<u32>,
        is_greedy: bool,
    ) -> Result<(), &'static str> {
        let mut splits = Vec::new();
        for _ in 0..count.unwrap_or(1) {
            let (start, slot) = (self.push(Step::Accept), self.slot_count);
            splits.push(start);
            if count.is_some() || matches!(sub, Node::Class(_)) {
                self.add(sub)?;
                self.steps.extend(count.is_none().then_some(Step::Jump(start)));
            } else {
                self.slot_count += 1;
                self.push(Step::Save(slot));
                self.add(sub)?;
                self.push(Step::Loop { slot, start });
            }
        }
        let end = self.steps.len();
        for at in splits {
            self.steps[at] =
                if is_greedy { Step::Split(at + 1, end) } else { Step::Split(end, at + 1) };
        }
        Ok(())
    }
}

fn length(node: &Node) -> Option<usize> {
    match node {
        Node::Class(_) => Some(1),
        Node::Look(_) | Node::Around { .. } => Some(0),
        Node::Concat(parts) => parts.iter().try_fold(0, |sum, it| length(it)?.checked_add(sum)),
        Node::Choice(parts) => parts.iter().map(length).reduce(|a, b| a.filter(|_| a == b))?,
        Node::Repeat { sub, min, max, .. } if *max == Some(*min) => {
            length(sub)?.checked_mul(*min as usize)
        }
        Node::Group(_, sub) | Node::Atomic(sub) => length(sub),
        Node::Repeat { .. } | Node::Backreference { .. } => None,
    }
}

impl Search<'_> {
    /// Returns the end of the match that begins at `at`.
    fn run(&mut self, mut step: usize, mut at: usize) -> Result<Option<usize>, BudgetExceeded> {
        let base = self.stack.len();
        while !matches!(self.steps[step], Step::Accept) {
            self.spend(1)?;
            let mut next = self.advance(step, at)?;
            (step, at) = loop {
                if let Some(next) = next {
                    break next;
                }
                match (self.stack.len() > base).then(|| self.stack.pop()).flatten() {
                    Some(Undo::Retry { step, at }) => next = Some((step, at)),
                    Some(Undo::Restore { slot, value }) => self.slots[slot] = value,
                    None => return Ok(None),
                }
            };
        }
        self.stack.extract_if(base.., |undo| matches!(undo, Undo::Retry { .. })).for_each(drop);
        Ok(Some(at))
    }

    fn spend(&mut self, steps: usize) -> Result<(), BudgetExceeded> {
        let left = self.budget.checked_sub(steps).filter(|_| self.stack.len() < STACK_MAX_COUNT);
        left.map(|left| self.budget = left).ok_or(BudgetExceeded)
    }

    /// Runs one step. Returns the next step and position, or `None` to backtrack.
    #[inline]
    fn advance(
        &mut self,
        step: usize,
        at: usize,
    ) -> Result<Option<(usize, usize)>, BudgetExceeded> {
        let text = self.text;
        Ok(match self.steps[step] {
            Step::Byte(ref set) => {
                let is_member = |it: &u8| set[usize::from(it / 64)] >> (it % 64) & 1 == 1;
                text.get(at).is_some_and(is_member).then_some((step + 1, at + 1))
            }
            Step::Look(look) => {
                holds(look, text[..at].last(), text.get(at)).then_some((step + 1, at))
            }
            Step::Split(first, second) => {
                self.stack.push(Undo::Retry { step: second, at });
                Some((first, at))
            }
            Step::Jump(to) => Some((to, at)),
            Step::Save(slot) => {
                let value = std::mem::replace(&mut self.slots[slot], at);
                self.stack.push(Undo::Restore { slot, value });
                Some((step + 1, at))
            }
            Step::Loop { slot, start } => {
                Some((if self.slots[slot] == at { step + 1 } else { start }, at))
            }
            Step::Back(length) => at.checked_sub(length).map(|at| (step + 1, at)),
            Step::Backreference { group, ignores_case } => {
                let Some(wanted) = text.get(self.slots[2 * group]..self.slots[2 * group + 1])
                else {
                    return Ok(None);
                };
                self.spend(wanted.len() / 8)?;
                let is_same =
                    |it: &&[u8]| *it == wanted || (ignores_case && it.eq_ignore_ascii_case(wanted));
                text.get(at..at + wanted.len()).filter(is_same).map(|it| (step + 1, at + it.len()))
            }
            Step::Nested { next, consumes, is_negated } => match self.run(step + 1, at)? {
                Some(end) if consumes => Some((next, end)),
                end => (end.is_some() != is_negated).then_some((next, at)),
            },
            Step::Accept => Some((step, at)),
        })
    }
}

fn holds(look: Look, before: Option<&u8>, after: Option<&u8>) -> bool {
    match look {
        Look::Start => before.is_none(),
        Look::End => after.is_none(),
        Look::StartLF => before.is_none_or(|it| *it == b'\n'),
        Look::EndLF => after.is_none_or(|it| *it == b'\n'),
        _ => {
            (before.is_some_and(is_word) != after.is_some_and(is_word)) == (look == Look::WordAscii)
        }
    }
}

//! The header edits of the matching rules, resolved for one request.

use ballast_http::{FieldName, Headers, is_same_to_applications};
use ballast_policy::{Decision, HeaderEdit, RequestView, Side};

use crate::session::Session;
use crate::session::worker::HttpWorker;

/// The fields to remove, and the fields to add.
#[derive(Debug, Default)]
pub(crate) struct HeaderChanges {
    /// Names, each after its length as a `u32`.
    dropped: Vec<u8>,
    edits: Edits,
}

#[derive(Debug)]
enum Edits {
    /// Fields to append.
    Added(Headers),
    /// The output of [`Decision::defer_edits`], because an edit depends on the status or on a field's final value.
    Deferred(Vec<u8>),
}

impl Default for Edits {
    fn default() -> Self {
        Self::Added(Headers::new())
    }
}

impl HeaderChanges {
    /// Resolves `edits`, which are those of `side`, in order.
    pub(crate) fn collect<'p, R: RequestView>(
        &mut self,
        worker: &HttpWorker,
        decision: &Decision<'p, '_, R>,
        (side, edits): (Side, impl Iterator<Item = &'p HeaderEdit>),
        text: &mut Vec<u8>,
    ) {
        for edit in edits {
            if edit.is_deferred() {
                return self.defer(worker, decision, side);
            }
            self.note_dropped(worker, edit);
            let Edits::Added(added) = &mut self.edits else { return };
            let name = edit.name().as_bytes();
            if !matches!(edit, HeaderEdit::Add(..)) {
                added.remove(name);
            }
            if decision.edit_value(edit, text) {
                if added.capacity_bytes() == 0 {
                    *added = worker.headers.take();
                }
                // Validation has checked the name, and templates never produce a line break.
                added.push_unchecked(FieldName::identify(name), name, text.trim_ascii());
            }
        }
    }

    /// Starts over, and defers all edits so that they keep their order.
    #[cold]
    fn defer<R: RequestView>(
        &mut self,
        worker: &HttpWorker,
        decision: &Decision<'_, '_, R>,
        side: Side,
    ) {
        self.release(worker);
        let mut values = worker.take_text();
        decision.defer_edits(side, &mut values);
        self.edits = Edits::Deferred(values);
        if side == Side::Request {
            // Loop detection and tracing must know in advance which of their fields are replaced.
            decision.request_edits().for_each(|edit| self.note_dropped(worker, edit));
        }
    }

    fn note_dropped(&mut self, worker: &HttpWorker, edit: &HeaderEdit) {
        if let HeaderEdit::Remove(name) | HeaderEdit::Set(name, _) = edit {
            if self.dropped.capacity() == 0 {
                self.dropped = worker.take_text();
            }
            self.dropped.extend((name.len() as u32).to_ne_bytes());
            self.dropped.extend_from_slice(name.as_bytes());
        }
    }

    fn dropped(&self) -> impl Iterator<Item = &[u8]> {
        let mut rest = &self.dropped[..];
        std::iter::from_fn(move || {
            let length;
            (length, rest) = rest.split_first_chunk()?;
            rest.split_off(..u32::from_ne_bytes(*length) as usize)
        })
    }

    /// Whether there are any edits.
    pub(crate) fn is_any(&self) -> bool {
        !(self.dropped.is_empty() && matches!(&self.edits, Edits::Added(it) if it.is_empty()))
    }

    /// Whether the field is removed.
    pub(crate) fn drops(&self, name: &[u8]) -> bool {
        self.dropped().any(|other| other.eq_ignore_ascii_case(name))
    }

    /// Like [`drops`](Self::drops), but also for the spellings that applications treat alike.
    pub(crate) fn drops_for_applications(&self, name: &[u8]) -> bool {
        !self.dropped.is_empty() && self.dropped().any(|other| is_same_to_applications(other, name))
    }

    /// Appends the added fields, unless the edits are deferred.
    pub(crate) fn add_to(&self, headers: &mut Headers) {
        if let Edits::Added(added) = &self.edits
            && !added.is_empty()
        {
            headers.extend_from(added.view(), |_| true);
        }
    }

    /// Whether [`apply_deferred`](Self::apply_deferred) has work to do.
    #[inline]
    pub(crate) fn is_deferred(&self) -> bool {
        matches!(self.edits, Edits::Deferred(_))
    }

    /// Applies deferred edits to all fields of a message. `status` is `None` for a request.
    pub(crate) fn apply_deferred(
        &self,
        session: &Session,
        status: Option<u16>,
        headers: &mut Headers,
    ) {
        if let (Edits::Deferred(values), Some(policies)) = (&self.edits, &session.server.policies) {
            let mut text = session.worker.take_text();
            policies.policy().apply_edits(values, status, headers, &mut text);
            session.worker.give_text(text);
        }
    }

    /// Applies the edits that list `status`, and whose header `is_wanted`.
    pub(crate) fn apply_listed(
        &self,
        session: &Session,
        status: u16,
        headers: &mut Headers,
        is_wanted: &dyn Fn(&str) -> bool,
    ) {
        if let (Edits::Deferred(values), Some(policies)) = (&self.edits, &session.server.policies) {
            policies.policy().apply_listed_edits(values, status, headers, is_wanted);
        }
    }

    /// Returns its memory to the worker's free lists.
    pub(crate) fn release(&mut self, worker: &HttpWorker) {
        worker.give_text(std::mem::take(&mut self.dropped));
        match std::mem::take(&mut self.edits) {
            Edits::Added(added) => worker.headers.give(added),
            Edits::Deferred(values) => worker.give_text(values),
        }
    }
}

//! Keeps a [`Routing`] on the heap, so that connections without policies do not reserve space for one.
//!
//! A `Box` cannot be reused, because its type names the lifetime of one request. An empty `Vec` can change its lifetime
//! and keep its memory.

use super::Routing;
use crate::io::spares::{Reusable, Spares};
use crate::session::worker::HttpWorker;

thread_local! {
    /// Not part of [`HttpWorker`], whose layer cannot name the type.
    static SPARES: Spares<Vec<Routing<'static>>> = Spares::default();
}

/// An optional [`Routing`].
#[derive(Debug, Default)]
pub(crate) struct RoutingSlot<'a>(Vec<Routing<'a>>);

impl<'a> RoutingSlot<'a> {
    #[inline]
    pub(crate) fn as_ref(&self) -> Option<&Routing<'a>> {
        self.0.first()
    }

    #[inline]
    pub(crate) fn as_mut(&mut self) -> Option<&mut Routing<'a>> {
        self.0.first_mut()
    }

    pub(crate) fn get_or_insert_default(&mut self) -> &mut Routing<'a> {
        if self.0.is_empty() {
            self.0 = SPARES.with(Spares::take);
            self.0.reserve_exact(1);
            self.0.push(Routing::default());
        }
        &mut self.0[0]
    }

    /// Returns its memory to the worker's free lists.
    #[inline]
    pub(crate) fn release(&mut self, worker: &HttpWorker) {
        let Some(routing) = self.0.first_mut() else { return };
        routing.release(worker);
        self.0.clear();
        // Collecting into a type of the same layout reuses the allocation.
        let empty = std::mem::take(&mut self.0).into_iter().map_while(|_| None).collect();
        SPARES.with(|spares| spares.give(empty));
    }
}

impl Reusable for Vec<Routing<'static>> {
    fn reset(&mut self) -> usize {
        self.clear();
        self.capacity() * size_of::<Routing<'_>>()
    }
}

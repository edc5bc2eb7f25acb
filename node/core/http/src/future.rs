//! Boxes the futures that serve a request.

use std::pin::Pin;

/// Like [`Box::pin`], but allocates first, so that the future is built in place. Otherwise several KiB of mostly
/// uninitialized state are copied from the stack.
#[inline(always)]
pub fn boxed<F>(future: impl FnOnce() -> F) -> Pin<Box<F>> {
    Box::into_pin(Box::write(Box::new_uninit(), future()))
}

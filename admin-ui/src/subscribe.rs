//! Subscribes an effect to a memo.

use leptos::prelude::*;

/// Makes the calling effect run again when `memo` changes. `track` is not enough: a memo is computed only when it is
/// read, so it would never subscribe to its own sources.
pub(crate) fn subscribe<T: Send + Sync + 'static>(memo: Memo<T>) {
    memo.with(|_| ());
}

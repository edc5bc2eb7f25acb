//! Storage for the model's map elements. Like those in the kernel's maps, they outlive their removal from a map.

use std::any::{Any, TypeId};
use std::boxed::Box;
use std::cell::RefCell;
use std::collections::HashMap;
use std::vec::Vec;

/// An element of a map. It is never freed, only reused after [`recycle`].
pub(super) type Element<T> = &'static RefCell<T>;

/// The elements of one type.
#[derive(Default)]
struct Slab {
    elements: Vec<&'static dyn Any>,
    used_count: usize,
}

std::thread_local! {
    static SLABS: RefCell<HashMap<TypeId, Slab>> = RefCell::default();
}

/// An unused element that holds `value`.
pub(super) fn element<T>(value: T) -> Element<T> {
    SLABS.with_borrow_mut(|slabs| {
        let slab = slabs.entry(TypeId::of::<T>()).or_default();
        let spare = slab.elements.get(slab.used_count).and_then(|it| it.downcast_ref());
        slab.used_count += 1;
        if let Some(spare) = spare {
            RefCell::replace(spare, value);
            return spare;
        }
        let new: Element<T> = Box::leak(Box::new(RefCell::new(value)));
        slab.elements.push(new);
        new
    })
}

/// Lets new models reuse the memory of all earlier models of this thread, which must not be used afterwards.
pub fn recycle() {
    SLABS.with_borrow_mut(|slabs| slabs.values_mut().for_each(|slab| slab.used_count = 0));
}

//! A modal dialog on the browser's own `<dialog>`, which keeps the focus inside and gives it back.
//!
//! Invariant: it is there exactly while `open` is true. Escape asks to close it, and `dismiss` may refuse.

use leptos::html;
use leptos::prelude::*;

use super::{Button, Look, Symbol};
use crate::i18n::tr;

/// Shows a dialog above all others while `open` is true.
pub(crate) fn show_while(node: NodeRef<html::Dialog>, open: Signal<bool>) {
    Effect::new(move |_| {
        let Some(dialog) = node.get() else { return };
        if open.get() && !dialog.open() {
            // Fails only where the element is not part of the page.
            let _ = dialog.show_modal();
        } else if !open.get() && dialog.open() {
            dialog.close();
        }
    });
}

/// A dialog that is there while `open` is true.
#[component]
pub(crate) fn Dialog(
    #[prop(into)] title: Signal<String>,
    #[prop(into)] open: Signal<bool>,
    /// The user turned away: Escape, or the cross. It stays where `open` stays true. Without this there is neither.
    #[prop(optional, into)]
    dismiss: Option<Callback<()>>,
    #[prop(optional)] wide: bool,
    children: ChildrenFn,
) -> impl IntoView {
    let node = NodeRef::<html::Dialog>::new();
    let children = StoredValue::new(children);
    show_while(node, open);
    let turn_away = move || {
        if let Some(dismiss) = dismiss {
            dismiss.run(());
        }
    };
    let cancelled = move |event: leptos::ev::Event| {
        // An input for files inside says in the same way that none was chosen.
        if event.target() == event.current_target() {
            event.prevent_default();
            turn_away();
        }
    };
    let closed = move |_| {
        // Browsers close it at the second Escape, whatever came of the first.
        if open.get_untracked() {
            turn_away();
        }
        if let Some(dialog) = node.get_untracked().filter(|_| open.get_untracked()) {
            // Fails only where the element is not part of the page.
            let _ = dialog.show_modal();
        }
    };
    view! {
        <dialog
            node_ref=node
            class="dialog"
            class:wide=wide
            aria-label=title
            on:cancel=cancelled
            on:close=closed
        >
            <Show when=move || open.get()>
                <div class="dialog-head">
                    <h2>{title}</h2>
                    {dismiss
                        .map(|press| {
                            view! {
                                <Button
                                    look=Look::Quiet
                                    symbol=Symbol::Close
                                    icon_only=true
                                    text=tr!("Close")
                                    press
                                />
                            }
                        })}
                </div>
                {children.read_value()()}
            </Show>
        </dialog>
    }
}

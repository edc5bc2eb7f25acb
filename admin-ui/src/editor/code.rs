//! The Lua editor: a transparent textarea over the highlighted source.
//!
//! Invariant: Tab indents only after a click or an edit, and until Escape, so keyboard users are never trapped.

use leptos::ev::KeyboardEvent;
use leptos::prelude::*;
use serde_json::Value;
use wasm_bindgen::{JsCast, JsValue};
use web_sys::js_sys::{Function, Reflect};

use super::fields::Place;
use super::inputs::{described, framed};
use crate::components::{fresh_id, highlighted};
use crate::i18n::say;
use crate::script::{error_line, indentation_at};

pub(super) fn code(place: Place) -> AnyView {
    let Place { state, at, is_bare, .. } = place;
    let (id, error, is_editing) = (fresh_id(), state.error(at, false), StoredValue::new(false));
    let source = Memo::new(move |_| {
        state.read(at, |value| value.and_then(Value::as_str).unwrap_or_default().to_owned())
    });
    let faulty_line = Memo::new(move |_| error_line(&error.get()?));
    let on_key = move |event: KeyboardEvent| {
        let has_modifier =
            event.shift_key() || event.ctrl_key() || event.meta_key() || event.alt_key();
        let is_handled = match event.key().as_str() {
            _ if has_modifier || event.is_composing() => false,
            "Escape" => is_editing.try_update_value(std::mem::take).unwrap_or_default(),
            "Tab" => is_editing.get_value() && insert("  "),
            "Enter" => caret(&event).is_some_and(|caret| {
                insert(&format!("\n{}", source.with_untracked(|it| indentation_at(it, caret))))
            }),
            _ => false,
        };
        if is_handled {
            event.prevent_default();
        }
    };
    let hint = say!("Tab indents. Press Esc, then Tab, to move on.");
    let input = view! {
        <div class="lua-frame">
            <div class="lua-editor">
                <pre class="lua" aria-hidden="true">{move || highlighted(&source.get(), faulty_line.get())}</pre>
                <textarea
                    id=id.clone()
                    spellcheck="false"
                    autocapitalize="off"
                    aria-invalid=move || error.get().map(|_| "true")
                    aria-describedby=described(&id, place, error)
                    prop:value=move || source.get()
                    on:keydown=on_key
                    on:click=move |_| is_editing.set_value(true)
                    on:blur=move |_| _ = is_editing.try_set_value(false)
                    on:input=move |event| {
                        is_editing.set_value(true);
                        state.write(at, Some(Value::from(event_target_value(&event))));
                    }
                ></textarea>
            </div>
        </div>
        <p class="hint">{hint}</p>
    };
    framed(place, id, is_bare, error, input.into_any())
}

/// The start of the selection, in UTF-16 code units.
fn caret(event: &KeyboardEvent) -> Option<usize> {
    let start = Reflect::get(event.target()?.as_ref(), &"selectionStart".into()).ok()?;
    start.as_f64()?.to_string().parse().ok()
}

/// Types `text` into the focused input. Only `execCommand` keeps the browser's undo history.
fn insert(text: &str) -> bool {
    let run = || {
        let command: Function = Reflect::get(&document(), &"execCommand".into())?.dyn_into()?;
        command.call3(&document(), &"insertText".into(), &JsValue::FALSE, &text.into())
    };
    run().is_ok_and(|is_done| is_done.is_truthy())
}

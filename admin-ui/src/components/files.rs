//! Text input from files, which are chosen with a button or dropped on a field.

use ballast_model::pem::text_of;
use leptos::prelude::*;
use leptos::task::spawn_local;
use wasm_bindgen_futures::JsFuture;
use web_sys::js_sys::Uint8Array;
use web_sys::{File, FileList, HtmlInputElement};

use super::{Icon, Labelled, Symbol, fresh_id};
use crate::certificate::{to_pem, upload::container_fault};
use crate::i18n::{say, tr};

/// Maximum file size, in bytes.
const FILE_MAX_BYTES: f64 = 1_048_576.0;

/// The name and contents of each file.
pub(crate) type Texts = Vec<(String, String)>;

/// The names of the files that were read, or an error message.
type ReadStatus = RwSignal<Result<String, String>>;

/// A button for choosing files. `taken` receives their contents.
#[component]
pub(crate) fn FileButton(
    /// The purpose of the files, for screen readers.
    #[prop(into)]
    label: String,
    taken: Callback<Texts>,
) -> impl IntoView {
    let said: ReadStatus = RwSignal::new(Ok(String::new()));
    let chosen = move |event: leptos::ev::Event| {
        let input = event_target::<HtmlInputElement>(&event);
        take(input.files(), taken, said);
        // Clear the input, so that the same file can be chosen again after it has changed.
        input.set_value("");
    };
    let choose = tr!("Choose files…");
    view! {
        <div class="button-row start">
            <label class="button file">
                <input
                    type="file"
                    multiple=true
                    class="visually-hidden"
                    aria-label=format!("{label}: {choose}")
                    on:change=chosen
                />
                <Icon symbol=Symbol::Add />
                {choose}
            </label>
            <span class="quiet small" role="status">
                {move || outcome(said)}
            </span>
        </div>
    }
}

/// A text area whose contents can be typed, pasted or read from files.
#[component]
pub(crate) fn TextOrFiles(
    #[prop(into)] label: String,
    value: RwSignal<String>,
    /// Combines the current text with the contents of the files.
    joined: fn(&str, Texts) -> String,
    #[prop(into)] hint: String,
    #[prop(into)] placeholder: String,
    #[prop(optional)] focus: bool,
    #[prop(optional, into)] error: Signal<Option<String>>,
) -> impl IntoView {
    let id = fresh_id();
    let error_id = format!("{id}-error");
    let node = NodeRef::<leptos::html::Textarea>::new();
    if focus {
        Effect::new(move |_| {
            if let Some(node) = node.get() {
                // Fails only for elements that are not focusable, and a text area is.
                let _ = node.focus();
            }
        });
    }
    let taken = Callback::new(move |texts| value.update(|text| *text = joined(text, texts)));
    let said: ReadStatus = RwSignal::new(Ok(String::new()));
    let dropped = move |event: leptos::ev::DragEvent| {
        let files = event.data_transfer().and_then(|data| data.files());
        // Leave dropped text to the browser. For a dropped file, it would navigate away from the page.
        if files.as_ref().is_some_and(|files| files.length() > 0) {
            event.prevent_default();
            take(files, taken, said);
        }
    };
    let typed = move |event: leptos::ev::Event| value.set(event_target_value(&event));
    let described = move || error.with(Option::is_some).then(|| error_id.clone());
    view! {
        <Labelled label=label.clone() id=id.clone() hint=Some(hint) error>
            <textarea
                node_ref=node
                id=id
                rows="6"
                spellcheck="false"
                autocapitalize="off"
                placeholder=placeholder
                aria-invalid=move || error.get().map(|_| "true")
                aria-describedby=described
                prop:value=move || value.get()
                on:input=typed
                on:dragover=|event: leptos::ev::DragEvent| event.prevent_default()
                on:drop=dropped
            ></textarea>
        </Labelled>
        <p class="quiet small" role="status">
            {move || outcome(said)}
        </p>
        <FileButton label taken />
    }
}

fn outcome(said: ReadStatus) -> AnyView {
    match said.get() {
        Ok(names) => names.into_any(),
        Err(why) => {
            view! { <span class="fault"><Icon symbol=Symbol::Warning />{why}</span> }.into_any()
        }
    }
}

/// Reads the files and passes them all to `taken`, or reports the error.
fn take(list: Option<FileList>, taken: Callback<Texts>, said: ReadStatus) {
    let Some(list) = list else { return };
    let files: Vec<File> = (0..list.length()).filter_map(|i| list.get(i)).collect();
    if files.is_empty() {
        return;
    }
    spawn_local(async move {
        match read(files).await {
            Ok(texts) => {
                let names: Vec<_> = texts.iter().map(|(name, _)| name.as_str()).collect();
                said.try_set(Ok(names.join(", ")));
                taken.try_run(texts);
            }
            Err(why) => {
                said.try_set(Err(why));
            }
        }
    });
}

async fn read(files: Vec<File>) -> Result<Texts, String> {
    let mut texts = Texts::new();
    for file in files {
        let name = file.name();
        if file.size() > FILE_MAX_BYTES {
            return Err(say!("{name} is larger than 1 MiB", name));
        }
        let Ok(content) = JsFuture::from(file.array_buffer()).await else {
            return Err(say!("Could not read {name}", name));
        };
        let content = Uint8Array::new(&content).to_vec();
        if let Some(why) = container_fault(&name, &content) {
            return Err(why);
        }
        texts.push((name, to_pem(&content).unwrap_or_else(|| text_of(&content).into_owned())));
    }
    Ok(texts)
}

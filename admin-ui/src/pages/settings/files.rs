//! Local files in the browser: reading a file that the user selects, and saving a download.

use std::time::Duration;

use leptos::html;
use leptos::prelude::*;
use wasm_bindgen::{JsCast, JsValue};
use wasm_bindgen_futures::JsFuture;
use web_sys::js_sys::{Array, Uint8Array};
use web_sys::{Blob, HtmlAnchorElement, Url};

use crate::components::{Labelled, fresh_id};
use crate::i18n::{say, tr};

/// Maximum file size that the API accepts, in bytes. The request that carries the file is larger.
const FILE_MAX_BYTES: f64 = 32.0 * 1_048_576.0;
/// How long a download's object URL stays valid, so that the browser has time to start saving.
const FORGET_AFTER: Duration = Duration::from_secs(60);

/// A reference to a file input element.
pub(super) type FileInput = NodeRef<html::Input>;

/// A file field. The file is read only when it is needed. `error` holds the message to show for it.
#[component]
pub(super) fn FileField(
    label: &'static str,
    hint: &'static str,
    input: FileInput,
    error: RwSignal<Option<String>>,
) -> impl IntoView {
    let id = fresh_id();
    let error_id = format!("{id}-error");
    view! {
        <Labelled label id=id.clone() hint=Some(hint.to_owned()) error=error.into()>
            <input
                node_ref=input
                type="file"
                id=id
                aria-invalid=move || error.get().map(|_| "true")
                aria-describedby=move || error.get().map(|_| error_id.clone())
                on:change=move |_| error.set(None)
            />
        </Labelled>
    }
}

/// Reads the selected file. The error is a message for the user.
pub(super) async fn content_of(input: FileInput) -> Result<Vec<u8>, String> {
    let file = input.get_untracked().and_then(|input| input.files()?.get(0));
    let Some(file) = file else {
        return Err(tr!("Choose a file first").to_owned());
    };
    let name = file.name();
    if file.size() > FILE_MAX_BYTES {
        return Err(say!("{name} is larger than 32 MiB", name));
    }
    // Browsers refuse to read a file that has changed since it was selected.
    let content = JsFuture::from(file.array_buffer()).await;
    let content =
        content.map_err(|_| say!("Could not read {name}. Choose the file again", name))?;
    Ok(Uint8Array::new(&content).to_vec())
}

/// Makes the browser save `content` as a file.
pub(crate) fn save_as(name: &str, content: &[u8]) {
    // Fails only if the browser is out of memory, which it reports itself.
    let _ = try_save(name, content);
}

fn try_save(name: &str, content: &[u8]) -> Result<(), JsValue> {
    let blob = Blob::new_with_u8_array_sequence(&Array::of1(&Uint8Array::from(content)))?;
    let url = Url::create_object_url_with_blob(&blob)?;
    let link = document().create_element("a")?.unchecked_into::<HtmlAnchorElement>();
    link.set_href(&url);
    link.set_download(name);
    link.click();
    // Revoke the URL later, because some browsers read it only after `click` returns.
    let forget = move || drop(Url::revoke_object_url(&url));
    set_timeout(forget, FORGET_AFTER);
    Ok(())
}

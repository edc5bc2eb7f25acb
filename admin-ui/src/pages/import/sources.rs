//! The files to import: dropped, chosen one by one, or chosen as a directory.

use ballast_model::pem::text_of;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde::Serialize;
use wasm_bindgen_futures::JsFuture;
use web_sys::js_sys::{Reflect, Uint8Array};
use web_sys::{File, FileList, HtmlInputElement};

use crate::components::{Button, Icon, Symbol};
use crate::i18n::{say, tr};

/// The API's limits on all files together.
const TOTAL_MAX_BYTES: f64 = 8.0 * 1_048_576.0;
const FILE_MAX_COUNT: usize = 2_000;
const ARCHIVES: [&str; 6] = [".gz", ".qkview", ".tar", ".tgz", ".ucs", ".zip"];
/// More files than this are only counted.
const LISTED_MAX_COUNT: usize = 24;

/// A file, as the API takes it.
#[derive(Clone, Serialize)]
pub(super) struct Source {
    name: String,
    content: String,
}

/// The drop zone and the list of files.
#[component]
pub(super) fn Sources(files: RwSignal<Vec<Source>>) -> impl IntoView {
    let error = RwSignal::new(None::<String>);
    let dropped = move |event: leptos::ev::DragEvent| {
        event.prevent_default();
        add(event.data_transfer().and_then(|data| data.files()), files, error);
    };
    let chosen = move |event: leptos::ev::Event| {
        let input = event_target::<HtmlInputElement>(&event);
        add(input.files(), files, error);
        // The same file can be chosen again after an edit.
        input.set_value("");
    };
    let fault = move || {
        let why = error.get()?;
        Some(view! { <span class="fault"><Icon symbol=Symbol::Warning />{why}</span> })
    };
    let directory = view! { <input type="file" class="visually-hidden" on:change=chosen /> };
    let directory = directory.attr("webkitdirectory", "");
    view! {
        <div
            class="import-drop"
            on:dragover=|event: leptos::ev::DragEvent| event.prevent_default()
            on:drop=dropped
        >
            <p>{tr!("Drop the configuration here, with its includes, maps and certificates.")}</p>
            <div class="button-row start">
                <label class="button file">
                    <input type="file" multiple=true class="visually-hidden" on:change=chosen />
                    <Icon symbol=Symbol::Add />
                    {tr!("Choose files…")}
                </label>
                <label class="button file">{directory} {tr!("Choose a directory…")}</label>
            </div>
            <p class="small" role="status">{fault}</p>
        </div>
        {move || list(files)}
    }
}

fn list(files: RwSignal<Vec<Source>>) -> Option<AnyView> {
    let (count, names) = files.with(|all| {
        let names = all.iter().take(LISTED_MAX_COUNT).map(|file| file.name.clone());
        (all.len(), names.collect::<Vec<_>>())
    });
    let more = count - names.len();
    let chips = names.into_iter().map(|name| view! { <li class="chip">{name}</li> }).collect_view();
    let more = (more > 0).then(|| view! { <li>{say!("and {more} more" @ "names", more)}</li> });
    let clear = move || files.set(Vec::new());
    (count > 0).then(|| {
        view! {
            <div class="import-files">
                <ul class="chips">{chips} {more}</ul>
                <Button text=tr!("Remove all") press=clear />
            </div>
        }
        .into_any()
    })
}

/// Reads files, which replace those of the same name.
fn add(list: Option<FileList>, files: RwSignal<Vec<Source>>, error: RwSignal<Option<String>>) {
    let Some(list) = list else { return };
    let chosen: Vec<File> = (0..list.length()).filter_map(|i| list.get(i)).collect();
    spawn_local(async move {
        let read = read(chosen).await;
        error.try_set(read.as_ref().err().cloned());
        if let Ok(new) = read {
            files.try_update(|all| {
                let is_new = |old: &Source| new.iter().any(|it| it.name == old.name);
                if let Some(Source { name, .. }) = all.iter().find(|old| is_new(old)) {
                    error.try_set(Some(say!("Replaced the earlier {name}. To add files that have the same name, choose their directory", name)));
                }
                all.retain(|old| !is_new(old));
                all.extend(new);
            });
        }
    });
}

async fn read(chosen: Vec<File>) -> Result<Vec<Source>, String> {
    if let [file] = &chosen[..]
        && ARCHIVES.iter().any(|it| file.name().ends_with(it))
    {
        let name = file.name();
        return Err(say!("{name} is an archive. Extract it, and choose the directory", name));
    }
    let bytes: f64 = chosen.iter().map(|file| file.size()).sum();
    if chosen.len() > FILE_MAX_COUNT || bytes > TOTAL_MAX_BYTES {
        return Err(say!("The limit is 2,000 files and 8 MiB. Use ballastctl import for more"));
    }
    let mut sources = Vec::new();
    for file in chosen {
        let path = Reflect::get(&file, &"webkitRelativePath".into()).ok();
        let path = path.and_then(|it| it.as_string()).filter(|it| !it.is_empty());
        let name = path.unwrap_or_else(|| file.name());
        let Ok(content) = JsFuture::from(file.array_buffer()).await else {
            return Err(say!(
                "Could not read {name}. To add a directory, use Choose a directory",
                name
            ));
        };
        let content = text_of(&Uint8Array::new(&content).to_vec()).into_owned();
        sources.push(Source { name, content });
    }
    Ok(sources)
}

//! Uploads the files of a WAF rule set: a release archive, a folder, or single files.

use ballast_model::WafRuleSetSpec;
use ballast_model::limits::WAF_RULE_SET_MAX_BYTES;
use leptos::prelude::*;
use leptos::task::spawn_local;
use serde_json::{Map, Value};
use wasm_bindgen_futures::JsFuture;
use web_sys::js_sys::{Reflect, Uint8Array};
use web_sys::{File, HtmlInputElement};

use super::fields::Place;
use crate::components::{Button, Icon, Look, Symbol};
use crate::i18n::{say, tr};

/// The files that the user has picked.
#[derive(Default)]
struct Picked {
    files: Map<String, Value>,
    archive: Option<String>,
    /// Whether they are a new CRS release, which replaces the rule files of the old one.
    is_release: bool,
}

pub(super) fn rule_files(place: Place) -> AnyView {
    let Place { state, at, .. } = place;
    let (archive, failure) = (Signal::derive(|| "/spec/archive".to_owned()), RwSignal::new(None));
    let files =
        move || state.read(at, |it| it.and_then(Value::as_object).cloned()).unwrap_or_default();
    let add = move |picked: Picked| {
        let mut all = untrack(files);
        all.retain(|path, _| !picked.is_release || !WafRuleSetSpec::is_from_release(path));
        for (name, text) in picked.files {
            // A single file replaces the one of that name, wherever it is.
            let known = all.keys().find(|path| path.rsplit('/').next() == Some(&name)).cloned();
            all.insert(known.unwrap_or(name), text);
        }
        state.write(at, Some(all.into()));
        if picked.is_release || picked.archive.is_some() {
            state.write(archive, picked.archive.map(Value::from));
        }
    };
    let take =
        Callback::new(move |picked: Result<Picked, String>| failure.set(picked.map(add).err()));
    let paths = Memo::new(move |_| files().into_iter().map(|(path, _)| path).collect::<Vec<_>>());
    let rows = move || {
        let has_archive = state.read(archive, |it| it.is_some());
        let name = say!("Archive (unpacked when you save)");
        let first =
            has_archive.then(|| row(name, Callback::new(move |()| state.write(archive, None))));
        let file = |path: String| {
            let others = {
                let path = path.clone();
                move || untrack(files).into_iter().filter(|it| it.0 != path).collect()
            };
            row(path, Callback::new(move |()| state.write(at, Some(others()))))
        };
        first.into_iter().chain(paths.get().into_iter().map(file)).collect_view()
    };
    let errors = [state.error(at, true), state.error(archive, false)];
    let error = move || {
        let text = failure.get().or_else(|| errors.iter().find_map(Get::get))?;
        Some(
            view! { <p class="fault" role="alert" tabindex="-1"><Icon symbol=Symbol::Warning />{text}</p> },
        )
    };
    let hint = tr!(
        "Add a CRS release from coreruleset.org as a .tar.gz archive or a folder, and your own .conf and .data files. A new release replaces the old one and keeps your own files."
    );
    view! {
        <div class="stack rule-files">
            <p class="hint">{hint}</p>
            <div class="button-row start">
                {picker(tr!("Add an archive or files"), false, take)}
                {picker(tr!("Add a folder"), true, take)}
            </div>
            {error}
            <ul>{rows}</ul>
        </div>
    }
    .into_any()
}

fn row(name: String, press: Callback<()>) -> AnyView {
    let (text, label) = (tr!("Delete"), say!("Delete {name}", name));
    view! {
        <li>
            <span class="script-text">{name}</span>
            <Button look=Look::Quiet symbol=Symbol::Remove icon_only=true text label press />
        </li>
    }
    .into_any()
}

fn picker(text: &'static str, is_folder: bool, take: Callback<Result<Picked, String>>) -> AnyView {
    let chosen = move |event: leptos::ev::Event| {
        let input = event_target::<HtmlInputElement>(&event);
        let Some(list) = input.files() else { return };
        let files = (0..list.length()).filter_map(|index| list.get(index)).collect();
        input.set_value("");
        spawn_local(async move { _ = take.try_run(read(files).await) });
    };
    let input =
        view! { <input type="file" multiple=true class="visually-hidden" on:change=chosen /> };
    let input = input.attr("webkitdirectory", is_folder);
    view! { <label class="button file">{input}<Icon symbol=Symbol::Add />{text}</label> }.into_any()
}

async fn read(files: Vec<File>) -> Result<Picked, String> {
    let (mut picked, mut size_bytes) = (Picked::default(), 0.0);
    for file in files {
        let relative =
            Reflect::get(&file, &"webkitRelativePath".into()).ok().and_then(|it| it.as_string());
        let inner = relative.as_deref().and_then(|it| Some(it.split_once('/')?.1));
        if inner.is_some_and(|path| !WafRuleSetSpec::is_wanted(path)) {
            continue;
        }
        let name = inner.map_or_else(|| file.name(), str::to_owned);
        size_bytes += file.size();
        if size_bytes > WAF_RULE_SET_MAX_BYTES as f64 {
            return Err(say!("The files are larger than 4 MiB"));
        }
        let content = JsFuture::from(file.array_buffer()).await;
        let content =
            Uint8Array::new(&content.map_err(|_| say!("Could not read {name}", name))?).to_vec();
        if content.starts_with(b"\x1f\x8b") {
            picked.archive =
                window().btoa(&content.into_iter().map(char::from).collect::<String>()).ok();
        } else if let Some(text) = WafRuleSetSpec::decode(&content) {
            picked.is_release |= inner.is_some_and(|path| path.contains("REQUEST-901-"));
            picked.files.insert(name, text.into());
        } else {
            return Err(say!(
                "{name} is neither UTF-8 text nor a .tar.gz archive. Extract other archives, and add the folder.",
                name
            ));
        }
    }
    Ok(picked)
}

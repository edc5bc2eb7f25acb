//! Previews the deletion of a site, and lists the domains that a virtual server takes offline.
//!
//! Invariant: the change that is applied is the one that was previewed.

use ballast_model::{Kind, Problem, ResourceRef};
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::components::{
    Button, Concerns, Dialog, Failure, Icon, Loading, Look, Symbol, focus_first,
};
use crate::editor::Editor;
use crate::format::sentence;
use crate::i18n::{say, tr};
use crate::impact::Impact;
use crate::kind;
use crate::live::Live;
use crate::session::{Session, explain, may_be_done, unreachable};
use crate::site::hosts::{self, shown, shown_all};
use crate::site::listing::Listed;
use crate::site::removal::{Current, Removal};
use crate::writing::Writer;

/// A removal that the cluster has validated.
#[derive(Clone)]
struct Preview {
    removal: Removal,
    impact: Impact,
    /// The index of the configuration that it was planned against.
    index: u64,
    basis: Basis,
}

/// A number that changes with the configuration, and whether to respond with 404.
type Basis = (u32, bool);

#[derive(Clone, Copy)]
struct Deletion {
    site: StoredValue<Listed>,
    responds_404: RwSignal<bool>,
    preview: RwSignal<Option<Preview>>,
    problem: RwSignal<Option<Problem>>,
    busy: RwSignal<bool>,
    editor: Editor,
    live: Live,
    session: Session,
    writer: Writer,
}

impl Deletion {
    async fn plan(self, basis: Basis) -> Result<Preview, Problem> {
        let site = self.site.try_get_value().ok_or_else(unreachable)?;
        let declared = self.live.declared.try_get_untracked().flatten().ok_or_else(unreachable)?;
        let index = self.live.index.try_get_untracked().ok_or_else(unreachable)?;
        let export = self.session.client().export_document(false).await;
        let export = export.map_err(|error| explain(&error))?;
        // The user may have signed out meanwhile.
        self.live.index.try_with_untracked(|_| ()).ok_or_else(unreachable)?;
        let may_delete = |it: &ResourceRef| untrack(|| self.editor.may_change(it.kind, &it.name));
        let current = Current {
            declared: &declared,
            index: &index,
            export: &export,
            may_delete: &may_delete,
        };
        let removal = Removal::new(&current, &site, basis.1).ok_or_else(|| {
            let text = tr!("This site no longer exists.");
            Problem::new(0, "not_found", text, text)
        })?;
        let intended: Vec<_> =
            removal.deleted.iter().chain(removal.written.keys()).cloned().collect();
        let impact = self.writer.plan_pruning(&removal.declaration, &intended).await?;
        Ok(Preview { removal, impact, index: declared.index, basis })
    }

    fn fail(self, problem: Problem) {
        if problem.status == 401 {
            self.session.expired();
        } else {
            self.problem.try_set(Some(problem));
        }
    }
}

/// The dialog for the site in `deleting`.
#[component]
pub(super) fn DeleteSite(site: Listed, deleting: RwSignal<Option<Listed>>) -> impl IntoView {
    let name = site.name.clone();
    let it = Deletion {
        responds_404: RwSignal::new(!site.is_resource),
        site: StoredValue::new(site),
        preview: RwSignal::new(None),
        problem: RwSignal::new(None),
        busy: RwSignal::new(false),
        editor: Editor::here(),
        live: Live::here(),
        session: Session::here(),
        writer: Writer::here(),
    };
    let basis = Memo::new(move |before: Option<&Basis>| {
        it.live.index.track();
        (before.map_or(0, |before| before.0.wrapping_add(1)), it.responds_404.get())
    });
    // Closed rather than removed, so that the browser restores the focus.
    let open = RwSignal::new(true);
    Effect::new(move |_| {
        let wanted = basis.get();
        if it.busy.get() || !open.get() {
            return;
        }
        spawn_local(async move {
            let planned = it.plan(wanted).await;
            if basis.try_get_untracked() == Some(wanted) {
                match planned {
                    Ok(preview) => it.preview.set(Some(preview)),
                    Err(problem) => it.fail(problem),
                }
            }
        });
    });
    let dismiss = Callback::new(move |()| open.set(false));
    let confirm = Callback::new(move |()| {
        let Some(Preview { removal, index, .. }) = it.preview.get_untracked() else { return };
        let name = it.site.with_value(|site| site.name.clone());
        it.busy.set(true);
        it.problem.set(None);
        spawn_local(async move {
            let title = say!("Site {name} deleted", name);
            match it.writer.prune(&removal.declaration, index, title).await {
                Ok(()) => {
                    deleting.try_set(None);
                    request_animation_frame(|| focus_first("#main"));
                }
                Err(problem) => {
                    it.fail(problem);
                    it.busy.try_set(false);
                }
            }
        });
    });
    let disabled = Signal::derive(move || {
        !it.busy.get()
            && it.preview.with(|preview| preview.as_ref().map(|it| it.basis)) != Some(basis.get())
    });
    let title = say!("Delete site {name}?", name);
    view! {
        <Dialog title open dismiss>
            <div class="stack">
                {content(it)}
                <div class="dialog-foot">
                    <Button text=tr!("Cancel") press=dismiss />
                    <Button
                        look=Look::Danger
                        symbol=Symbol::Remove
                        text=tr!("Delete site")
                        busy=it.busy
                        disabled
                        press=confirm
                    />
                </div>
            </div>
        </Dialog>
    }
}

fn content(it: Deletion) -> AnyView {
    let removal =
        Memo::new(move |_| it.preview.with(|it| it.as_ref().map(|it| it.removal.clone())));
    let impact = Signal::derive(move || {
        it.preview.with(|it| it.as_ref().map(|it| it.impact.clone()).unwrap_or_default())
    });
    let heirs = Memo::new(move |_| {
        removal.with(|it| it.as_ref().map(|it| it.heirs.join(", ")).unwrap_or_default())
    });
    let domains = it.site.with_value(|site| shown_all(&site.domains));
    let headline = match domains.is_empty() {
        true => tr!("The site will go offline.").to_owned(),
        false => say!("These domains will go offline: {domains}", domains),
    };
    let choice =
        move || {
            let heirs = Some(heirs.get()).filter(|heirs| !heirs.is_empty())?;
            if it.site.with_value(|site| site.is_resource) {
                let hint = tr!("To respond with 404 for these domains, disable the site instead.");
                return Some(view! { <p class="hint">{hint}</p> }.into_any());
            }
            let hint = say!(
                "Otherwise, site {heirs} will serve the requests that still arrive for them.",
                heirs
            );
            Some(view! {
            <div class="field">
                <label class="check">
                    <input
                        type="checkbox"
                        prop:checked=move || it.responds_404.get()
                        on:change=move |event| it.responds_404.set(event_target_checked(&event))
                    />
                    <span>{tr!("Respond with 404 for these domains")}</span>
                </label>
                <p class="hint">{hint}</p>
            </div>
        }.into_any())
        };
    let details = move || match removal.get() {
        Some(removal) => details(&it.site.read_value(), &removal, it.responds_404.get()),
        None if it.problem.with(Option::is_none) => view! { <Loading /> }.into_any(),
        None => ().into_any(),
    };
    let failure = move || {
        let problem = it.problem.get()?;
        let title = match may_be_done(&problem) {
            true => tr!("The site may have been deleted"),
            false => tr!("Could not delete"),
        };
        Some(view! { <Failure title problem /> })
    };
    view! {
        <p class="site-domains">{headline}</p>
        {choice}
        {details}
        <Concerns impact />
        {failure}
    }
    .into_any()
}

fn details(site: &Listed, removal: &Removal, responds_404: bool) -> AnyView {
    let group = |title: &'static str, resources: Vec<&ResourceRef>| {
        let line =
            |it: &&ResourceRef| view! { <li>{sentence(&kind::title(it.kind, &it.name))}</li> };
        let lines: Vec<_> = resources.iter().map(line).collect();
        (!lines.is_empty()).then(|| {
            view! { <div><strong>{title}</strong><ul class="problems" aria-label=title>{lines}</ul></div> }
        })
    };
    let servers = removal.remaining.join(", ");
    let note = (site.is_default() && !servers.is_empty()).then(|| {
        let text = say!("Virtual server {servers} remains for its other sites, and will respond with 404 to all other requests.", servers);
        view! { <p>{text}</p> }
    });
    let warnings = warnings(removal, responds_404).into_iter().map(|text| {
        view! { <p class="notice warning" role="status"><Icon symbol=Symbol::Warning />{text}</p> }
    });
    view! {
        {note}
        {warnings.collect_view()}
        {group(tr!("Will be deleted"), removal.deleted.iter().collect())}
        {group(tr!("Will be changed or added"), removal.written.keys().collect())}
        {group(tr!("Kept, because they are shared"), removal.kept.iter().collect())}
    }
    .into_any()
}

fn warnings(removal: &Removal, responds_404: bool) -> Vec<String> {
    let heirs = if responds_404 { String::new() } else { removal.heirs.join(", ") };
    let (receivers, rules) = (removal.receivers.join(", "), removal.other_rules.join(", "));
    let others = shown_all(&removal.also_offline);
    let all = [
        (&heirs, say!("Visitors of these domains will see site {heirs}.", heirs)),
        (
            &receivers,
            say!(
                "Virtual server {receivers} listens on all addresses, and will receive this site's requests.",
                receivers
            ),
        ),
        (
            &rules,
            say!("These rules remain, and may still match requests for this site: {rules}", rules),
        ),
        (
            &others,
            say!(
                "The virtual servers and certificates that are removed also serve: {others}",
                others
            ),
        ),
    ];
    all.into_iter().filter(|(names, _)| !names.is_empty()).map(|(_, text)| text).collect()
}

/// The domains that go offline with these virtual servers.
#[component]
pub(crate) fn OfflineDomains(servers: Vec<String>) -> impl IntoView {
    let (live, hosts) = (Live::here(), hosts::watch());
    let domains = Memo::new(move |_| {
        let (declared, hosts, index) = (live.declared.read(), hosts.read(), live.index.read());
        let all = declared.iter().flat_map(|declared| &declared.virtual_servers);
        let mut domains = std::collections::BTreeSet::new();
        for server in all.filter(|it| it.spec.enabled && servers.contains(&it.name)) {
            // The index has the names at once, but includes those of deleted sites.
            domains.extend(match hosts.is_loaded && server.spec.protocol.is_http() {
                true => hosts.of_server(server),
                false => index.host_names(Kind::VirtualServer, &server.name),
            });
        }
        domains
    });
    move || {
        let domains = Some(domains.get()).filter(|domains| !domains.is_empty())?;
        let title = tr!("These domains will go offline");
        let hint = (domains.len() > 1).then(|| {
            let text = tr!("To remove only one site, delete it on the Sites page.");
            view! { <p>{text}</p> }
        });
        let lines = domains.iter().map(|domain| view! { <li>{shown(domain)}</li> }).collect_view();
        Some(view! {
            <div class="notice warning">
                <Icon symbol=Symbol::Warning />
                <div>
                    <strong>{title}</strong>
                    <ul class="problems offline-domains" aria-label=title tabindex="0">{lines}</ul>
                    {hint}
                </div>
            </div>
        })
    }
}

//! A new site on one page: where it is, its certificate, its servers; then a request that shows that it works.
//!
//! Invariant: all that it needs is made at once or not at all, and what was typed outlives a look at other pages.

mod made;
mod parts;

use ballast_model::{FieldError, Kind, Problem, Protocol};
use gloo_timers::callback::Timeout;
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::components::A;
use serde_json::Value;

use super::name_page;
use crate::components::{Button, Concerns, Failure, Icon, Look, Symbol, focus_first_fault};
use crate::editor::Editor;
use crate::i18n::{either, say, texts, words};
use crate::kind;
use crate::live::Live;
use crate::outlook::Outlook;
use crate::pasted::Pasted;
use crate::session::{Session, may_be_done};
use crate::site::{self, Check, Part, Site, part_of, server_at};
use crate::writing::Writer;
use made::{Made, MadeSite};
use parts::{AddressPart, CertificatePart, ServersPart};

/// How long nothing must be typed before the cluster is asked what it thinks of it, in ms.
const PAUSE_MS: u32 = 500;

/// Choices that stand for something else than a name, which never holds a blank.
const NEW: &str = " new";
const HTTP_CHECK: &str = " http";
const TCP_CHECK: &str = " tcp";
const NO_CHECK: &str = " none";
const OTHER_ADDRESS: &str = " other";

words! {
    /// What the page says.
    Words {
        create: "Create site", "创建站点";
        maybe_made: "Could not confirm that the site was created", "可能已创建";
        not_made: "Could not create the site", "未能创建";
        title: "New site", "新建站点";
        what: "Choose the address that clients connect to and the backend servers that handle their requests. You can change everything later.", "客户端访问一个地址，由服务器响应。以后都可以更改。";
    }
}

/// What is typed; it is there as long as somebody is signed in.
#[derive(Clone, Copy)]
pub(crate) struct SiteForm {
    name: RwSignal<String>,
    /// `http`, `https` or `tcp`.
    protocol: RwSignal<String>,
    /// An address that was proposed, or [`OTHER_ADDRESS`].
    place: RwSignal<String>,
    address: RwSignal<String>,
    port: RwSignal<String>,
    is_redirected: RwSignal<bool>,
    /// [`NEW`], or the name of one.
    pool: RwSignal<String>,
    servers: RwSignal<String>,
    server_port: RwSignal<String>,
    /// One of the checks, or the name of a monitor.
    check: RwSignal<String>,
    check_path: RwSignal<String>,
    /// [`NEW`], or the name of one.
    certificate: RwSignal<String>,
    pem: RwSignal<String>,
    /// What was made last.
    made: RwSignal<Option<Made>>,
}

impl SiteForm {
    pub(crate) fn new() -> Self {
        let text = |text: &str| RwSignal::new(text.to_owned());
        Self {
            name: text(""),
            protocol: text("http"),
            place: text("0.0.0.0"),
            address: text(""),
            port: text("80"),
            is_redirected: RwSignal::new(true),
            pool: text(NEW),
            servers: text(""),
            server_port: text(""),
            check: text(HTTP_CHECK),
            check_path: text("/"),
            certificate: text(NEW),
            pem: text(""),
            made: RwSignal::new(None),
        }
    }

    /// The page's.
    fn here() -> Self {
        expect_context()
    }

    /// Begins anew where the last one was made.
    fn clear(self) {
        for text in [self.name, self.servers, self.pem] {
            text.set(String::new());
        }
        self.pool.set(NEW.to_owned());
        self.certificate.set(NEW.to_owned());
    }

    fn site(self, can_redirect: bool) -> Site {
        let chosen = |name: String| (name != NEW).then_some(name);
        let protocol = match self.protocol.get().as_str() {
            "https" => Protocol::Https,
            "tcp" => Protocol::Tcp,
            _ => Protocol::Http,
        };
        let check = self.check.get();
        let check = match check.as_str() {
            HTTP_CHECK => Check::Http(self.check_path.get()),
            TCP_CHECK => Check::Tcp,
            NO_CHECK => Check::None,
            monitor => Check::Monitor(monitor.to_owned()),
        };
        let port = self.server_port.get().trim().parse().ok();
        Site {
            name: self.name.get().trim().to_owned(),
            protocol,
            address: self.chosen_address(),
            port: self.port.get(),
            is_redirected: protocol == Protocol::Https && self.is_redirected.get() && can_redirect,
            pool: chosen(self.pool.get()),
            members: self.servers.with(|servers| Pasted::read(servers, port)),
            check,
            certificate: chosen(self.certificate.get()),
            pem: self.pem.get(),
        }
    }

    fn chosen_address(self) -> String {
        let place = self.place.get();
        if place == OTHER_ADDRESS { self.address.get() } else { place }
    }
}

/// The link to this page, for users who may make sites.
#[component]
pub(crate) fn NewSiteLink() -> impl IntoView {
    let editor = Editor::here();
    view! {
        <Show when=move || editor.may_write(Kind::VirtualServer)>
            <A href="/new-site" attr:class="button primary">
                <Icon symbol=Symbol::Add />
                {Words::chosen().title}
            </A>
        </Show>
    }
}

/// The page.
#[component]
pub(crate) fn NewSite() -> impl IntoView {
    let words = Words::chosen();
    name_page(words.title);
    let form = SiteForm::here();
    let content = move || match form.made.get() {
        Some(made) => view! { <MadeSite form made /> }.into_any(),
        None => view! { <Form form /> }.into_any(),
    };
    view! {
        <header class="page-head">
            <div>
                <h1>{words.title}</h1>
                <p class="quiet">{words.what}</p>
            </div>
        </header>
        {content}
    }
}

/// What is wrong with what was typed, and what it would lead to.
#[derive(Clone, Copy)]
struct Checks {
    site: Memo<Site>,
    missing: Memo<Vec<Part>>,
    /// What the cluster found, with the declaration that it is about.
    told: RwSignal<(Value, Vec<FieldError>)>,
    outlook: RwSignal<Outlook>,
    /// Whether an attempt was made: then all that is missing is shown.
    is_tried: RwSignal<bool>,
    problem: RwSignal<Option<Problem>>,
    busy: RwSignal<bool>,
    /// Whether clients without TLS can be led to it.
    can_redirect: Memo<bool>,
    writer: Writer,
    session: Session,
    live: Live,
}

impl Checks {
    fn new(form: SiteForm) -> Self {
        let live = Live::here();
        let can_redirect = Memo::new(move |_| {
            let address = form.chosen_address();
            live.declared.with(|it| it.as_ref().is_some_and(|it| site::can_redirect(it, &address)))
        });
        let site = Memo::new(move |_| form.site(can_redirect.get()));
        let missing =
            Memo::new(move |_| site.with(|site| live.index.with(|index| site.missing(index))));
        let checks = Self {
            site,
            missing,
            told: RwSignal::new((Value::Null, Vec::new())),
            outlook: RwSignal::new(Outlook::default()),
            is_tried: RwSignal::new(false),
            problem: RwSignal::new(None),
            busy: RwSignal::new(false),
            can_redirect,
            writer: Writer::here(),
            session: Session::here(),
            live,
        };
        checks.plan_in_pauses();
        checks
    }

    /// Asks the cluster what it thinks of it whenever its author pauses.
    fn plan_in_pauses(self) {
        let pause = StoredValue::new_local(None::<Timeout>);
        Effect::new(move |_| {
            self.site.track();
            pause.set_value(None);
            if self.missing.with(|missing| !missing.is_empty()) {
                return;
            }
            let ask = move || {
                let Some(site) = self.site.try_get_untracked() else { return };
                let index = self.live.index;
                let declaration = index.with_untracked(|index| site.declaration(index));
                spawn_local(async move {
                    let planned = self.writer.plan_all(&declaration).await;
                    // It may be another one by now.
                    if self.site.try_get_untracked() == Some(site) {
                        self.take(declaration, planned);
                    }
                });
            };
            pause.set_value(Some(Timeout::new(PAUSE_MS, ask)));
        });
    }

    fn take(self, declaration: Value, planned: Result<Outlook, Problem>) {
        let (outlook, errors) = match planned {
            Ok(outlook) => (outlook, Vec::new()),
            Err(problem) => (Outlook::default(), problem.errors),
        };
        self.outlook.set(outlook);
        self.told.set((declaration, errors));
    }

    /// What to say at a part of the form.
    fn error(self, part: Part) -> Signal<Option<String>> {
        Signal::derive(move || {
            // That a name is taken can be said before it is tried.
            let is_due = self.is_tried.get()
                || (part == Part::Name && self.site.with(|site| !site.name.is_empty()));
            if is_due && self.missing.with(|missing| missing.contains(&part)) {
                return Some(self.text_of(part));
            }
            self.told.with(|(declaration, errors)| {
                let here = errors.iter().filter(|error| part_of(&error.pointer) == part);
                let mut messages: Vec<_> = here
                    .map(|error| {
                        let message = (texts().fault)(error);
                        match server_at(declaration, &error.pointer) {
                            Some(server) => format!("{server}: {message}"),
                            None => message,
                        }
                    })
                    .collect();
                messages.dedup();
                (!messages.is_empty()).then(|| messages.join("; "))
            })
        })
    }

    /// Why a part can't be used as it is.
    fn text_of(self, part: Part) -> String {
        let name = self.site.with(|site| site.name.clone());
        let text = match part {
            Part::Name if !name.is_empty() => {
                let title = kind::title(Kind::VirtualServer, &name);
                return say!("{title} already exists", "{title} 已存在");
            }
            Part::Name => either("is required", "必填"),
            Part::Address => either("requires an address and a port", "需要地址和端口"),
            Part::Certificate => {
                either("requires a certificate and its private key", "需要证书及其私钥")
            }
            Part::Members if self.site.with(|site| site.members.faults.is_empty()) => {
                either("requires at least one server", "至少需要一台服务器")
            }
            Part::Members => either("has invalid lines", "有些行无法识别"),
            Part::Check | Part::Redirect => either("is not valid", "无法使用"),
        };
        text.to_owned()
    }

    fn create(self, form: SiteForm) {
        if self.busy.get_untracked() {
            return;
        }
        self.is_tried.set(true);
        self.problem.set(None);
        if self.missing.with_untracked(|missing| !missing.is_empty()) {
            return focus_first_fault();
        }
        let site = self.site.get_untracked();
        let declaration = self.live.index.with_untracked(|index| site.declaration(index));
        let name = site.name.clone();
        let title = say!("Site {name} created", "站点 {name} 已创建");
        self.busy.set(true);
        spawn_local(async move {
            let created = self.writer.create_all(&declaration, title).await;
            self.busy.try_set(false);
            match created {
                Ok(()) => {
                    form.made.try_set(Some(Made::new(&site, &declaration)));
                    form.clear();
                }
                Err(problem) if problem.status == 401 => self.session.expired(),
                Err(problem) if problem.errors.is_empty() => {
                    self.problem.try_set(Some(problem));
                }
                Err(problem) => {
                    self.told.try_set((declaration, problem.errors));
                    focus_first_fault();
                }
            }
        });
    }
}

#[component]
fn Form(form: SiteForm) -> impl IntoView {
    let words = Words::chosen();
    let checks = Checks::new(form);
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        checks.create(form);
    };
    let is_secure = Memo::new(move |_| form.protocol.with(|protocol| protocol == "https"));
    let refusal = move || {
        let problem = checks.problem.get()?;
        let title = if may_be_done(&problem) { words.maybe_made } else { words.not_made };
        Some(view! { <Failure title problem /> })
    };
    view! {
        <form class="making" novalidate=true on:submit=submit>
            <AddressPart form checks />
            <Show when=move || is_secure.get()>
                <CertificatePart form checks />
            </Show>
            <ServersPart form checks />
            <Concerns outlook=checks.outlook />
            {refusal}
            <div class="button-row start">
                <Button
                    look=Look::Primary
                    symbol=Symbol::Add
                    submit=true
                    busy=checks.busy
                    text=words.create
                />
            </div>
        </form>
    }
}

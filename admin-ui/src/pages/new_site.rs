//! The New site page: one form for the address, certificate and servers, followed by a test request.
//!
//! Invariant: all resources are created atomically, and the input survives navigation to other pages.

mod certificate;
mod created;
mod parts;
mod sharing;

use ballast_model::{FieldError, Kind, Problem, Protocol};
use gloo_timers::callback::Timeout;
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;
use leptos_router::components::A;
use serde_json::Value;

use super::name_page;
use crate::certificate::upload;
use crate::components::{Button, Concerns, Failure, Icon, Look, Symbol, focus_first_fault};
use crate::editor::Editor;
use crate::i18n::{self, say, tr};
use crate::impact::Impact;
use crate::kind;
use crate::live::Live;
use crate::pasted::{Pasted, half_width};
use crate::session::{Session, may_be_done};
use crate::site::hosts::{self, Hosts};
use crate::site::listing::{self, Listed};
use crate::site::sharing::Shared;
use crate::site::{Check, Part, Site, Source, part_of, subject_at};
use crate::subscribe::subscribe;
use crate::writing::Writer;
use certificate::CertificatePart;
use created::{CreatedSite, CreatedSiteView};
use parts::{AddressPart, ServersPart};

/// Debounce delay between the last keystroke and the dry run, in ms.
const DEBOUNCE_MS: u32 = 500;

/// Plan warnings that the user must have seen before the site is created.
const RISKS: [&str; 2] = ["sites_skip_protection", "site_takes_host"];

/// Special values of select fields. They start with a space, so they can't collide with a resource name.
const NEW: &str = " new";
const ACME: &str = " acme";
const INHERITED: &str = " inherited";
const HTTP_CHECK: &str = " http";
const TCP_CHECK: &str = " tcp";
const NO_CHECK: &str = " none";
const OTHER_ADDRESS: &str = " other";

const LETS_ENCRYPT: &str = "https://acme-v02.api.letsencrypt.org/directory";

/// The form's input. It is kept until the user signs out.
#[derive(Clone, Copy)]
pub(crate) struct SiteForm {
    name: RwSignal<String>,
    domains: RwSignal<String>,
    /// `http`, `https` or `tcp`.
    protocol: RwSignal<String>,
    /// One of the suggested addresses, or [`OTHER_ADDRESS`].
    place: RwSignal<String>,
    address: RwSignal<String>,
    port: RwSignal<String>,
    is_redirected: RwSignal<bool>,
    /// [`NEW`], or the name of a pool.
    pool: RwSignal<String>,
    servers: RwSignal<String>,
    server_port: RwSignal<String>,
    verifies_servers: RwSignal<bool>,
    /// [`HTTP_CHECK`], [`TCP_CHECK`], [`NO_CHECK`], or the name of a monitor.
    check: RwSignal<String>,
    check_path: RwSignal<String>,
    /// [`ACME`], [`NEW`], or the name of a certificate.
    certificate: RwSignal<String>,
    pem: RwSignal<String>,
    /// The name of an ACME account, or [`NEW`] while there is none.
    account: RwSignal<String>,
    directory_url: RwSignal<String>,
    email: RwSignal<String>,
    terms_agreed: RwSignal<bool>,
    /// The site that was just created.
    made: RwSignal<Option<CreatedSite>>,
}

impl SiteForm {
    pub(crate) fn new() -> Self {
        let text = |text: &str| RwSignal::new(text.to_owned());
        Self {
            name: text(""),
            domains: text(""),
            protocol: text("http"),
            place: text("0.0.0.0"),
            address: text(""),
            port: text("80"),
            is_redirected: RwSignal::new(true),
            pool: text(NEW),
            servers: text(""),
            server_port: text(""),
            verifies_servers: RwSignal::new(true),
            check: text(HTTP_CHECK),
            check_path: text("/"),
            certificate: text(NEW),
            pem: text(""),
            account: text(NEW),
            directory_url: text(LETS_ENCRYPT),
            email: text(""),
            terms_agreed: RwSignal::new(false),
            made: RwSignal::new(None),
        }
    }

    /// Returns the form from the reactive context.
    fn here() -> Self {
        expect_context()
    }

    /// Resets the site-specific fields after a site is created. The address and protocol are kept for the next one.
    fn clear(self) {
        for text in [self.name, self.domains, self.servers, self.pem] {
            text.set(String::new());
        }
        self.verifies_servers.set(true);
        self.pool.set(NEW.to_owned());
        self.certificate.set(NEW.to_owned());
    }

    fn site(self) -> Site {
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
        let port = half_width(&self.server_port.get()).trim().parse().ok();
        let mut members = self.servers.with(|servers| Pasted::read(servers, port));
        if let Some(tls) = &mut members.tls {
            tls.verify &= self.verifies_servers.get();
        }
        let domains = if protocol.is_http() { self.domains.get() } else { String::new() };
        Site {
            name: half_width(&self.name.get()).trim().to_owned(),
            domains: hosts::parse(&domains, crate::typed::idn::to_ascii),
            protocol,
            address: self.chosen_address(),
            port: half_width(&self.port.get()),
            is_redirected: protocol == Protocol::Https && self.is_redirected.get(),
            pool: chosen(self.pool.get()),
            members,
            check,
            certificate: self.source(),
        }
    }

    fn source(self) -> Source {
        match (self.certificate.get().as_str(), self.account.get().as_str()) {
            (ACME, NEW) => Source::AcmeWithNewAccount {
                directory_url: self.directory_url.get(),
                email: self.email.get(),
                terms_agreed: self.terms_agreed.get(),
            },
            (ACME, account) => Source::Acme(account.to_owned()),
            (INHERITED, _) => Source::Inherited,
            (NEW, _) => Source::Pem(self.pem.get()),
            (name, _) => Source::Existing(name.to_owned()),
        }
    }

    fn chosen_address(self) -> String {
        let place = self.place.get();
        if place == OTHER_ADDRESS { half_width(&self.address.get()) } else { place }
    }
}

/// The link to this page, for users who may create sites.
#[component]
pub(crate) fn NewSiteLink() -> impl IntoView {
    let editor = Editor::here();
    view! {
        <Show when=move || editor.may_write(Kind::VirtualServer)>
            <A href="/new-site" attr:class="button primary">
                <Icon symbol=Symbol::Add />
                {tr!("New site")}
            </A>
        </Show>
    }
}

/// The New site page.
#[component]
pub(crate) fn NewSite() -> impl IntoView {
    name_page(tr!("New site"));
    let form = SiteForm::here();
    let content = move || match form.made.get() {
        Some(made) => view! { <CreatedSiteView form made /> }.into_any(),
        None => view! { <Form form /> }.into_any(),
    };
    view! {
        <header class="page-head">
            <div>
                <h1>{tr!("New site")}</h1>
                <Show when=move || form.made.with(Option::is_none)>
                    <p class="quiet">{tr!("Enter the site's domains and the backend servers that handle its requests. Several sites can share one port.")}</p>
                </Show>
            </div>
        </header>
        {content}
    }
}

/// The validation state of the form, and the predicted effects of submitting it.
#[derive(Clone, Copy)]
struct Checks {
    site: Memo<Site>,
    missing: Memo<Vec<Part>>,
    /// The configuration last sent to the API, and the validation errors that it returned.
    told: RwSignal<(Value, Vec<FieldError>)>,
    impact: RwSignal<Impact>,
    /// Whether the user has tried to submit. From then on, all missing fields are flagged.
    is_tried: RwSignal<bool>,
    problem: RwSignal<Option<Problem>>,
    busy: RwSignal<bool>,
    shared: Memo<Shared>,
    hosts: RwSignal<Hosts>,
    /// The existing sites.
    sites: Memo<Vec<Listed>>,
    /// The domains that the user agreed to take from another site.
    taken_over: RwSignal<Vec<String>>,
    writer: Writer,
    session: Session,
    live: Live,
}

impl Checks {
    fn new(form: SiteForm) -> Self {
        let live = Live::here();
        let typed = Memo::new(move |_| form.site());
        let shared = Memo::new(move |_| {
            let declared = live.declared.read();
            let shared =
                declared.as_ref().map(|it| Shared::new(it, &typed.read(), &live.scope.read()));
            shared.unwrap_or_default()
        });
        let site = Memo::new(move |_| {
            let site = typed.get();
            Site { is_redirected: site.is_redirected && shared.read().can_redirect(&site), ..site }
        });
        let hosts = hosts::watch();
        let sites = Memo::new(move |_| {
            let declared = live.declared.read();
            declared.as_ref().map(|it| listing::sites(it, &hosts.read())).unwrap_or_default()
        });
        let missing = Memo::new(move |_| {
            let site = site.read();
            let mut missing = site.missing(&live.index.read());
            missing
                .extend(sites.read().iter().any(|it| it.name == site.name).then_some(Part::Name));
            missing.extend(pem_fault(&site).map(|_| Part::Certificate));
            missing
        });
        let checks = Self {
            site,
            missing,
            told: RwSignal::new((Value::Null, Vec::new())),
            impact: RwSignal::new(Impact::default()),
            is_tried: RwSignal::new(false),
            problem: RwSignal::new(None),
            busy: RwSignal::new(false),
            shared,
            hosts,
            sites,
            taken_over: RwSignal::new(Vec::new()),
            writer: Writer::here(),
            session: Session::here(),
            live,
        };
        checks.plan_when_idle();
        checks
    }

    /// Dry-runs the configuration whenever typing pauses.
    fn plan_when_idle(self) {
        let pause = StoredValue::new_local(None::<Timeout>);
        Effect::new(move |_| {
            subscribe(self.site);
            subscribe(self.shared);
            pause.set_value(None);
            if self.missing.with(|missing| !missing.is_empty()) {
                // Clear the last plan, which was for different input.
                return self.take(Value::Null, Ok(Impact::default()));
            }
            let ask = move || {
                let Some(site) = self.site.try_get_untracked() else { return };
                let declaration = untrack(|| self.declaration());
                spawn_local(async move {
                    let planned = self.writer.plan_all(&declaration).await;
                    // The input may have changed during the request.
                    if self.site.try_get_untracked() == Some(site) {
                        self.take(declaration, planned);
                    }
                });
            };
            pause.set_value(Some(Timeout::new(DEBOUNCE_MS, ask)));
        });
    }

    fn declaration(self) -> Value {
        self.site.read().declaration(&self.live.index.read(), &self.shared.read())
    }

    fn take(self, declaration: Value, planned: Result<Impact, Problem>) {
        let (impact, errors) = match planned {
            Ok(impact) => (impact, Vec::new()),
            Err(problem) => (Impact::default(), problem.errors),
        };
        self.impact.set(impact);
        self.told.set((declaration, errors));
    }

    /// The error to show for a part of the form.
    fn error(self, part: Part) -> Signal<Option<String>> {
        Signal::derive(move || {
            // A name that is taken and an unusable upload are reported at once.
            let is_due = self.is_tried.get()
                || (part == Part::Certificate && self.site.with(pem_fault).is_some())
                || (part == Part::Name && self.site.with(|site| !site.name.is_empty()));
            if is_due && self.missing.with(|missing| missing.contains(&part)) {
                return Some(self.text_of(part));
            }
            if let Some(why) = self.conflict().filter(|_| part == Part::Address) {
                return Some(why);
            }
            if part == Part::Takeover && is_due && !self.is_takeover_confirmed() {
                return Some(self.text_of(part));
            }
            self.told.with(|(declaration, errors)| {
                let here =
                    errors.iter().filter(|error| part_of(declaration, &error.pointer) == part);
                let mut messages: Vec<_> = here
                    .map(|error| {
                        let message =
                            upload::explained(error).unwrap_or_else(|| i18n::fault(error));
                        match subject_at(declaration, &error.pointer) {
                            Some(subject) => format!("{subject}: {message}"),
                            None => message,
                        }
                    })
                    .collect();
                messages.dedup();
                (!messages.is_empty()).then(|| messages.join("; "))
            })
        })
    }

    /// The error message for a part that is missing or invalid.
    fn text_of(self, part: Part) -> String {
        let name = self.site.with(|site| site.name.clone());
        let text = match part {
            Part::Name if name.is_empty() => tr!("Enter a name"),
            Part::Name => {
                let is_server =
                    self.live.index.with(|it| it.find(Kind::VirtualServer, &name).is_some());
                let title = match is_server {
                    true => kind::title(Kind::VirtualServer, &name),
                    false => say!("Site {name}", name),
                };
                return say!("{title} already exists", title);
            }
            Part::Address if self.site.with(|site| site.port.trim().parse::<u16>().is_ok()) => {
                tr!("Enter an IP address, such as 192.0.2.10")
            }
            Part::Address if self.site.with(|site| site.port.trim().contains([',', ' '])) => {
                tr!(
                    "Enter only one port. To serve both 80 and 443, select HTTPS and redirect HTTP to it."
                )
            }
            Part::Address => {
                tr!("Enter a port between 1 and 65535")
            }
            Part::Certificate => match self.site.with(pem_fault) {
                Some(why) => return why,
                None => tr!("Provide a certificate and its private key"),
            },
            Part::Members if self.site.with(|site| site.members.faults.is_empty()) => {
                tr!("Enter at least one server")
            }
            Part::Members => {
                tr!("Correct the lines that are listed below")
            }
            Part::Domains => {
                let domains = self.site.with(|site| site.domains.clone());
                if let Some(domain) = domains.iter().find(|domain| !hosts::is_domain(domain)) {
                    return say!("“{domain}” is not a valid domain", domain);
                }
                tr!("This choice of certificate needs at least one domain")
            }
            Part::Terms => tr!("You must accept the terms to order a certificate"),
            Part::Takeover => tr!("Confirm the move, or remove these domains"),
            Part::Check | Part::Directory | Part::Email | Part::Redirect => {
                tr!("is not valid")
            }
        };
        text.to_owned()
    }

    fn create(self, form: SiteForm) {
        if self.busy.get_untracked() {
            return;
        }
        self.is_tried.set(true);
        self.problem.set(None);
        let is_ready = untrack(|| {
            self.missing.with(Vec::is_empty)
                && self.conflict().is_none()
                && self.is_takeover_confirmed()
        });
        if !is_ready {
            return focus_first_fault();
        }
        let (site, declaration) = untrack(|| (self.site.get(), self.declaration()));
        self.told.set((declaration.clone(), Vec::new()));
        self.busy.set(true);
        spawn_local(async move {
            let created = self.write(form, &site, &declaration).await;
            self.busy.try_set(false);
            match created {
                Ok(()) => {}
                Err(problem) if problem.status == 401 => self.session.expired(),
                // The form chose the names of the virtual servers, so the user cannot change them.
                Err(problem)
                    if problem.status == 403
                        && site.has_domains()
                        && problem.referrers.iter().any(|it| it.kind == Kind::VirtualServer) =>
                {
                    let text = tr!(
                        "Your account may not use one of this site's ports. If it is port 80, turn off the redirect to HTTPS. Otherwise, ask an administrator to add the virtual server to your team."
                    );
                    self.problem.try_set(Some(Problem::new(0, "forbidden", "", text)));
                }
                Err(problem) if problem.errors.is_empty() => {
                    _ = self.problem.try_set(Some(problem))
                }
                Err(problem) => {
                    self.told.try_update(|(_, errors)| *errors = problem.errors);
                    focus_first_fault();
                }
            }
        });
    }

    /// Creates the site. It stops instead if that has a risk that has not been shown yet.
    async fn write(self, form: SiteForm, site: &Site, declaration: &Value) -> Result<(), Problem> {
        let impact = self.writer.plan_all(declaration).await?;
        impact.refusal().map_or(Ok(()), Err)?;
        let is_shown = |shown: &Impact| {
            let mut risks = impact.concerns.iter().filter(|it| RISKS.contains(&it.code.as_str()));
            risks.all(|it| shown.concerns.iter().any(|old| old.code == it.code))
        };
        if self.impact.try_with_untracked(is_shown) != Some(true) {
            self.impact.try_set(impact);
            return Ok(());
        }
        let name = &site.name;
        let title = say!("Site {name} created", name);
        let index = self.writer.create_all(declaration, title).await?;
        if form.made.try_set(Some(CreatedSite::new(site, declaration, index))).is_none() {
            form.clear();
        }
        Ok(())
    }
}

/// What is wrong with the uploaded certificate, if the site uses one.
fn pem_fault(site: &Site) -> Option<String> {
    match &site.certificate {
        Source::Pem(pem) if site.protocol.ends_tls() => upload::fault(pem, true),
        _ => None,
    }
}

#[component]
fn Form(form: SiteForm) -> impl IntoView {
    let checks = Checks::new(form);
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        checks.create(form);
    };
    let is_secure = Memo::new(move |_| form.protocol.with(|protocol| protocol == "https"));
    let refusal = move || {
        let problem = checks.problem.get()?;
        let title = if may_be_done(&problem) {
            tr!("The site may have been created")
        } else {
            tr!("Could not create the site")
        };
        Some(view! { <Failure title problem /> })
    };
    view! {
        <form class="making" novalidate=true on:submit=submit>
            <AddressPart form checks />
            <Show when=move || is_secure.get()>
                <CertificatePart form checks />
            </Show>
            <ServersPart form checks />
            <Concerns impact=checks.impact />
            {refusal}
            <div class="button-row start">
                <Button
                    look=Look::Primary
                    symbol=Symbol::Add
                    submit=true
                    busy=checks.busy
                    text=tr!("Create site")
                />
            </div>
        </form>
    }
}

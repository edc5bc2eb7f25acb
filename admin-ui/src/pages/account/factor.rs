//! Enabling and disabling two-factor authentication (2FA) for the signed-in user.
//!
//! Invariant: recovery codes stay on the screen until the user confirms that they are saved.

use ballast_client::ClientError;
use ballast_model::Problem;
use ballast_model::api::{
    AccountInfo, SecondFactorConfirmation, SecondFactorOffer, SecondFactorRequest,
};
use leptos::ev::SubmitEvent;
use leptos::prelude::*;
use leptos::task::spawn_local;
use qrcodegen::{QrCode, QrCodeEcc};

use super::OwnAccount;
use crate::components::{Button, Copyable, Failure, Look, TextField, Toasts};
use crate::i18n::{say, tr};
use crate::live::clock;
use crate::session::{Session, explain};

/// The blank margin that scanners need around a QR code, in modules (ISO/IEC 18004 §5.3.8).
const QUIET_ZONE: i32 = 4;

/// The current step of 2FA enrollment.
#[derive(Clone)]
enum Stage {
    /// The form asks for the password.
    EnterPassword,
    /// The user adds the secret to an authenticator app and enters its first code.
    VerifyCode(SecondFactorOffer),
    /// 2FA is enabled. Holds the recovery codes.
    SaveRecoveryCodes(String),
}

/// The state of an API call: whether it is in progress, and its error. Cheap to copy.
#[derive(Clone, Copy)]
struct Attempt {
    session: Session,
    busy: RwSignal<bool>,
    problem: RwSignal<Option<Problem>>,
}

impl Attempt {
    fn new() -> Self {
        let (busy, problem) = (RwSignal::new(false), RwSignal::new(None));
        Self { session: Session::here(), busy, problem }
    }

    /// Runs `call` and passes a successful result to `then`. Does nothing if a call is already in progress.
    fn run<T: 'static>(
        self,
        call: impl Future<Output = Result<T, ClientError>> + 'static,
        then: impl FnOnce(T) + 'static,
    ) {
        if self.busy.get_untracked() {
            return;
        }
        self.busy.set(true);
        self.problem.set(None);
        spawn_local(async move {
            let answer = call.await;
            self.busy.try_set(false);
            match answer {
                Ok(answer) => then(answer),
                Err(error) if error.status() == Some(401) => self.session.expired(),
                Err(error) => {
                    self.problem.try_set(Some(explain(&error)));
                }
            }
        });
    }

    fn failure(self) -> impl Fn() -> Option<AnyView> + Copy + Send + 'static {
        move || {
            let (title, problem) = (tr!("Could not update 2FA"), self.problem.get()?);
            Some(view! { <Failure title problem /> }.into_any())
        }
    }
}

/// The card that shows the 2FA status, with the form to enable or disable it.
#[component]
pub(super) fn FactorCard(own: OwnAccount, info: AccountInfo) -> impl IntoView {
    let title = match info.second_factor_since_ms {
        Some(_) => tr!("Two-factor authentication (2FA)"),
        None => tr!("Set up 2FA"),
    };
    let content = match info.second_factor_since_ms {
        None => {
            let done = Callback::new(move |()| own.refresh());
            view! {
                <p class="quiet">{tr!("With 2FA, a stolen password is not enough to sign in as you.")}</p>
                <Enrol done />
            }
            .into_any()
        }
        Some(at_ms) => {
            let (since, count) = (clock(at_ms), info.recovery_code_count);
            let text = say!("Enabled on {since}. Recovery codes left: {count}", since, count);
            view! {
                <p>{text}</p>
                <Disable own />
            }
            .into_any()
        }
    };
    view! {
        <section class="card" aria-labelledby="factor-head">
            <div class="card-head">
                <h2 id="factor-head">{title}</h2>
            </div>
            <div class="stack narrow">{content}</div>
        </section>
    }
}

/// The 2FA enrollment wizard. Calls `done` once the user has saved the recovery codes.
#[component]
pub(crate) fn Enrol(done: Callback<()>) -> impl IntoView {
    let attempt = Attempt::new();
    let stage = RwSignal::new(Stage::EnterPassword);
    let (password, code) = (RwSignal::new(String::new()), RwSignal::new(String::new()));
    let begin = move |event: SubmitEvent| {
        event.prevent_default();
        let request = SecondFactorRequest { password: password.get_untracked(), code: None };
        let client = attempt.session.client();
        let call = async move { client.begin_second_factor(&request).await };
        attempt.run(call, move |offer| {
            password.try_set(String::new());
            stage.try_set(Stage::VerifyCode(offer));
        });
    };
    move || {
        match stage.get() {
        Stage::EnterPassword => view! {
            <form class="stack" on:submit=begin>
                <TextField
                    label=tr!("Password")
                    value=password
                    kind="password"
                    autocomplete="current-password"
                    required=true
                    hint=tr!("Enter your password to confirm that it's you.")
                />
                {attempt.failure()}
                <div class="button-row start">
                    <Button look=Look::Primary submit=true busy=attempt.busy text=tr!("Continue") />
                </div>
            </form>
        }
        .into_any(),
        Stage::VerifyCode(offer) => {
            let enrolment = StoredValue::new(offer.enrolment.clone());
            let confirm = move |event: SubmitEvent| {
                event.prevent_default();
                let code = code.get_untracked().trim().to_owned();
                let confirmation =
                    SecondFactorConfirmation { enrolment: enrolment.get_value(), code };
                let client = attempt.session.client();
                let call = async move { client.confirm_second_factor(&confirmation).await };
                attempt.run(call, move |codes| {
                    stage.try_set(Stage::SaveRecoveryCodes(codes.recovery_codes.join("\n")));
                });
            };
            let secret = offer.secret.clone();
            view! {
                <form class="stack" on:submit=confirm>
                    <p>{tr!("Scan this code with an authenticator app, such as Aegis, Google Authenticator or 1Password.")}</p>
                    {picture(&offer.otpauth_uri)}
                    <div>
                        <p class="quiet small">{tr!("Or enter this key in the app:")}</p>
                        <Copyable text=Signal::derive(move || secret.clone()) />
                    </div>
                    <TextField
                        label=tr!("Verification code")
                        value=code
                        autocomplete="one-time-code"
                        numeric=true
                        focus=true
                        required=true
                    />
                    {attempt.failure()}
                    <div class="button-row start">
                        <Button look=Look::Primary submit=true busy=attempt.busy text=tr!("Enable 2FA") />
                    </div>
                </form>
            }
            .into_any()
        }
        Stage::SaveRecoveryCodes(codes) => view! {
            <div class="stack">
                <p role="status">
                    <strong>{tr!("2FA is enabled")}</strong>
                </p>
                <p>{tr!("Store these recovery codes somewhere other than your phone. If you lose the phone, each code signs you in once.")}</p>
                <Copyable text=Signal::derive(move || codes.clone()) />
                <div class="button-row start">
                    <Button look=Look::Primary text=tr!("I have saved these codes") press=done />
                </div>
            </div>
        }
        .into_any(),
    }
    }
}

/// The form that disables 2FA.
#[component]
fn Disable(own: OwnAccount) -> impl IntoView {
    let (attempt, toasts) = (Attempt::new(), Toasts::here());
    let (password, code) = (RwSignal::new(String::new()), RwSignal::new(String::new()));
    let submit = move |event: SubmitEvent| {
        event.prevent_default();
        let code = Some(code.get_untracked().trim().to_owned());
        let request = SecondFactorRequest { password: password.get_untracked(), code };
        let client = attempt.session.client();
        let call = async move { client.disable_second_factor(&request).await };
        attempt.run(call, move |()| {
            toasts.good(tr!("2FA is disabled"));
            own.refresh();
        });
    };
    view! {
        <details class="fold">
            <summary>{tr!("Disable 2FA")}</summary>
            <form class="stack" on:submit=submit>
                <TextField
                    label=tr!("Password")
                    value=password
                    kind="password"
                    autocomplete="current-password"
                    required=true
                />
                <TextField
                    label=tr!("Code")
                    value=code
                    autocomplete="one-time-code"
                    required=true
                    hint=tr!("You can also enter a recovery code.")
                />
                {attempt.failure()}
                <div class="button-row start">
                    <Button look=Look::Danger submit=true busy=attempt.busy text=tr!("Disable 2FA") />
                </div>
            </form>
        </details>
    }
}

/// Renders a QR code. It is black on white in both themes, because some scanners can't read inverted codes.
fn picture(text: &str) -> Option<AnyView> {
    let code = QrCode::encode_text(text, QrCodeEcc::Medium).ok()?;
    let mut path = String::new();
    for y in 0..code.size() {
        for x in (0..code.size()).filter(|x| code.get_module(*x, y)) {
            path.push_str(&format!("M{} {}h1v1h-1z", x + QUIET_ZONE, y + QUIET_ZONE));
        }
    }
    let width = code.size() + 2 * QUIET_ZONE;
    let picture = view! {
        <svg
            class="qr-code"
            viewBox=format!("0 0 {width} {width}")
            role="img"
            aria-label=tr!("QR code for your authenticator app")
            shape-rendering="crispEdges"
        >
            <rect width=width.to_string() height=width.to_string() fill="#fff" />
            <path d=path fill="#000" />
        </svg>
    };
    Some(picture.into_any())
}

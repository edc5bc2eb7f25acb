//! Who is signed in, and what they may do.

use ballast_client::{Client, ClientError};
use ballast_model::api::SessionInfo;
use ballast_model::{Problem, Role};
use leptos::prelude::*;
use leptos::task::spawn_local;

use crate::channel::Channel;
use crate::components::Toasts;
use crate::i18n::tr;

/// Where tabs tell each other that somebody signed in or out: they share the browser's cookies.
const CHANNEL: &str = "ballast-session";

/// How far signing in has come.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Stage {
    /// Asking the server.
    Unknown,
    /// The server can't be asked.
    Unreachable(Problem),
    /// The cluster waits for its first administrator.
    SetUp,
    /// Nobody is signed in.
    SignedOut,
    /// Somebody is.
    SignedIn(SessionInfo),
    /// Somebody was until the session ended by itself, and finds everything as it was left.
    Expired(SessionInfo),
}

/// The session, and the API that it is for.
#[derive(Clone, Copy)]
pub(crate) struct Session {
    client: StoredValue<Client>,
    stage: RwSignal<Stage>,
    channel: StoredValue<Option<Channel>, LocalStorage>,
}

impl Session {
    /// A session of `client`; nobody knows yet whether it is signed in.
    pub(crate) fn new(client: Client) -> Self {
        let session = Self {
            client: StoredValue::new(client),
            stage: RwSignal::new(Stage::Unknown),
            channel: StoredValue::new_local(None),
        };
        session.channel.set_value(Channel::open(CHANNEL, move |_| session.follow()));
        session
    }

    /// The page's session.
    pub(crate) fn here() -> Self {
        expect_context()
    }

    /// The API.
    pub(crate) fn client(self) -> Client {
        self.client.get_value()
    }

    /// How far signing in has come.
    pub(crate) fn stage(self) -> Stage {
        self.stage.get()
    }

    /// Whose pages are shown.
    pub(crate) fn user(self) -> Option<String> {
        self.with_info(|info| info.user.clone())
    }

    /// Whether the session that was there has ended by itself.
    pub(crate) fn has_expired(self) -> bool {
        self.stage.with(|stage| matches!(stage, Stage::Expired(_)))
    }

    /// Whether the user may do what `role` may.
    pub(crate) fn may(self, role: Role) -> bool {
        self.with_info(|info| info.role >= role).unwrap_or(false)
    }

    /// Of who is signed in, or was until the session ended by itself.
    fn with_info<T>(self, read: impl FnOnce(&SessionInfo) -> T) -> Option<T> {
        self.stage.with(|stage| match stage {
            Stage::SignedIn(info) | Stage::Expired(info) => Some(read(info)),
            _ => None,
        })
    }

    /// Finds out whether there is a session already, or a cluster to set up.
    pub(crate) fn resume(self) {
        let client = self.client();
        spawn_local(async move {
            let stage = match client.session().await {
                Ok(info) => Stage::SignedIn(info),
                Err(error) if error.status() == Some(401) => match client.setup_state().await {
                    Ok(setup) if setup.required => Stage::SetUp,
                    Ok(_) => Stage::SignedOut,
                    Err(error) => Stage::Unreachable(explain(&error)),
                },
                Err(error) => Stage::Unreachable(explain(&error)),
            };
            self.stage.set(stage);
        });
    }

    /// Somebody signed in.
    pub(crate) fn opened(self, info: SessionInfo) {
        self.stage.set(Stage::SignedIn(info));
        self.tell();
    }

    /// Has all other tabs look whose session it is now.
    fn tell(self) {
        self.channel.with_value(|channel| {
            if let Some(channel) = channel {
                channel.say("changed");
            }
        });
    }

    /// Somebody signed in or out in another tab.
    fn follow(self) {
        let Some(user) = untrack(|| self.user()) else { return self.resume() };
        let client = self.client();
        spawn_local(async move {
            match client.session().await {
                Ok(info) if info.user == user => self.stage.set(Stage::SignedIn(info)),
                // What is open here is another user's: it stays for them.
                Ok(_) => self.expired(),
                Err(error) if error.status() == Some(401) => self.expired(),
                // Nobody knows; the next call tells.
                Err(_) => {}
            }
        });
    }

    /// The cluster has its administrator already.
    pub(crate) fn is_set_up(self) {
        self.stage.set(Stage::SignedOut);
    }

    /// The session has ended on the server.
    pub(crate) fn expired(self) {
        if let Stage::SignedIn(info) = self.stage.get_untracked() {
            self.stage.set(Stage::Expired(info));
        }
    }

    /// Ends the session; where the server can't be told, it goes on, and that is said.
    pub(crate) fn sign_out(self, toasts: Toasts) {
        let client = self.client();
        spawn_local(async move {
            match client.log_out().await {
                // The next person at this browser would be signed in.
                Err(error) if error.status() != Some(401) => {
                    toasts.bad(tr!("You are still signed in"), &explain(&error));
                }
                _ => {
                    self.stage.set(Stage::SignedOut);
                    self.tell();
                }
            }
        });
    }
}

/// What to show where a call failed.
pub(crate) fn explain(error: &ClientError) -> Problem {
    match error.problem() {
        Some(problem) => problem.clone(),
        None if matches!(error, ClientError::Transport { .. }) => unreachable(),
        None => {
            let mut problem = unusable(&"");
            problem.set_message(error.to_message());
            problem
        }
    }
}

/// The server says something that this console does not understand.
pub(crate) fn unusable(why: &dyn std::fmt::Display) -> Problem {
    let title = tr!("Invalid response from the server");
    Problem::new(0, "unexpected", title, why.to_string())
}

/// The code of a write of which nobody knows whether it was carried out.
const OUTCOME_UNKNOWN: &str = "outcome_unknown";

/// What to show where a change failed. Without an answer it may have been made all the same.
pub(crate) fn explain_write(error: &ClientError) -> Problem {
    match error {
        ClientError::Transport { .. } => {
            let (title, hint) = (
                tr!("Could not reach the cluster"),
                tr!(
                    "The node that served this page is not responding. It may be restarting, or the network may be down."
                ),
            );
            Problem::new(0, OUTCOME_UNKNOWN, title, hint)
        }
        _ => explain(error),
    }
}

/// Whether a change may have been made though it failed.
pub(crate) fn may_be_done(problem: &Problem) -> bool {
    problem.code == OUTCOME_UNKNOWN
}

/// Nobody answers.
pub(crate) fn unreachable() -> Problem {
    Problem::new(
        0,
        "unreachable",
        tr!("Could not reach the cluster"),
        tr!(
            "The node that served this page is not responding. It may be restarting, or the network may be down."
        ),
    )
}

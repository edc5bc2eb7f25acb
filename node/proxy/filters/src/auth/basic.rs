//! HTTP basic authentication (RFC 7617).

use std::sync::Arc;

use ballast_http::RequestHead;
use ballast_model::spec::credential_set::CREDENTIAL_MAX_BYTES;
use ballast_model::spec::filters::auth::BasicAuth;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;

use super::access::Access;
use super::credentials::Slot;
use super::throttle::Throttle;
use super::{after_scheme, rejected, remove_client_header, set_user_header, single};
use crate::{Context, Dependencies, Environment, Filter, Flow, LogFields, Rejection, RunsFor};

/// Admits the users of a credential set.
#[derive(Debug)]
pub(crate) struct BasicAuthFilter {
    layer: crate::Layer,
    settings: BasicAuth,
    challenge: String,
    access: Access,
    credentials: Arc<Slot>,
    throttle: Arc<Throttle>,
}

impl BasicAuthFilter {
    async fn authenticate(&self, cx: &Context<'_>) -> Result<String, Rejection> {
        let value = single(cx.client.request.headers.get_all("authorization"))?;
        let (name, password) =
            parse(value).ok_or_else(|| rejected("the Basic credentials are malformed"))?;
        if cx.is_dry_run() {
            let set = &self.settings.credential_set;
            cx.explain(|| format!("checks the password against {set}; assumed to be correct"));
            return self.access.check_allowed(name.as_bytes()).map(|()| name);
        }
        // An unknown name is never logged: it is often a password in the wrong field.
        let invalid = || rejected("invalid username or password");
        let (user, is_known) = self.credentials.load().user_or_decoy(&name).ok_or_else(invalid)?;
        if user.has_verified(&password) & is_known {
            return Ok(name);
        }
        let permit = self.throttle.acquire(cx.client.address.ip()).await?;
        // Parallel requests of one client need only one check.
        let is_valid = (user.has_verified(&password) & is_known) || {
            let user = Arc::clone(&user);
            // The permit moves along, because the work continues if the client disconnects.
            let check = move || (user.verify(&password, is_known), permit).0;
            cx.blocking(check).await?
        };
        // The user may have been removed in the meantime.
        match is_valid && self.credentials.load().contains(&name, &user) {
            true => Ok(name),
            false => Err(invalid()),
        }
    }
}

impl Filter for BasicAuthFilter {
    type Settings = BasicAuth;
    /// The authenticated user.
    type State = Option<String>;
    const RUNS_FOR: RunsFor = RunsFor::Admitted;

    fn new(settings: &BasicAuth, environment: &Environment<'_>) -> Result<Self, String> {
        let store = &environment.services.credentials;
        let realm = settings.realm.replace('\\', "\\\\").replace('"', "\\\"");
        Ok(Self {
            layer: environment.layer,
            settings: settings.clone(),
            access: Access::new(
                ("basic_auth", &settings.credential_set),
                settings.allowed_users.as_deref(),
                settings.rate_limit,
            ),
            challenge: format!("Basic realm=\"{realm}\", charset=\"UTF-8\""),
            credentials: store.slot(environment.config, &settings.credential_set)?,
            throttle: Arc::clone(&store.throttle),
        })
    }

    fn reads_responses(&self) -> bool {
        false
    }

    fn depends_on(&self, state: &Option<String>, _head: &RequestHead, record: &mut Dependencies) {
        let user = state.as_deref().unwrap_or_default();
        record.identify("basic_auth", format!("{} {user}", self.settings.credential_set));
        self.settings.user_header.iter().for_each(|name| record.identify(name, user));
    }

    async fn request_head(
        &self,
        user: &mut Option<String>,
        cx: &Context<'_>,
        head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        let name = self.authenticate(cx).await.map_err(|rejection| match rejection.status {
            401 => rejection.with_header("WWW-Authenticate", &self.challenge),
            _ => rejection,
        })?;
        let name = user.insert(name);
        self.access.check(cx, name.as_bytes())?;
        if !self.settings.forward_credentials {
            remove_client_header(&mut head.headers, &cx.client.request, "authorization");
        }
        let user_header =
            self.settings.user_header.as_deref().filter(|_| cx.route.trusts(self.layer));
        set_user_header(&mut head.headers, user_header, name);
        Ok(Flow::Continue)
    }

    fn select_upstream(
        &self,
        user: &mut Option<String>,
        cx: &Context<'_>,
        selection: &mut crate::Selection,
    ) {
        selection.parameters.extend(
            user.as_deref()
                .filter(|_| cx.route.trusts(self.layer))
                .map(|user| ("REMOTE_USER", user.into())),
        );
    }

    fn log(&self, user: &mut Option<String>, fields: &mut LogFields) {
        if let Some(user) = user.take() {
            fields.user = user;
        }
    }
}

/// The username and password in an `Authorization` value.
fn parse(value: &[u8]) -> Option<(String, Vec<u8>)> {
    let encoded = str::from_utf8(after_scheme(value, "Basic")?).ok()?;
    let decoded = STANDARD_NO_PAD.decode(encoded.trim_end_matches('=')).ok()?;
    let colon = decoded.iter().position(|byte| *byte == b':')?;
    let (name, password) = (str::from_utf8(&decoded[..colon]).ok()?, &decoded[colon + 1..]);
    // The cost of the crypt formats grows with the password's length, and bcrypt treats NUL as its end.
    let is_acceptable = password.len() <= CREDENTIAL_MAX_BYTES && !password.contains(&0);
    is_acceptable.then(|| (name.to_owned(), password.to_vec()))
}

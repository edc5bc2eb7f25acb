//! API key authentication.

use std::borrow::Cow;
use std::sync::Arc;

use ballast_http::RequestHead;
use ballast_model::spec::filters::auth::ApiKeyAuth;
use percent_encoding::percent_decode;

use super::access::Access;
use super::credentials::Slot;
use super::{after_scheme, rejected, remove_client_header, set_user_header, single};
use crate::{
    Context, Dependencies, Environment, Filter, Flow, LogFields, Rejection, RunsFor, Selection,
};

/// Admits the API keys of a credential set.
#[derive(Debug)]
pub(crate) struct ApiKeyFilter {
    layer: crate::Layer,
    settings: ApiKeyAuth,
    is_bearer: bool,
    access: Access,
    credentials: Arc<Slot>,
}

impl ApiKeyFilter {
    fn authenticate(&self, cx: &Context<'_>) -> Result<String, Rejection> {
        let request = &cx.client.request;
        let in_header = request.headers.get_all(&self.settings.header).map(|value| {
            Cow::Borrowed(match self.is_bearer {
                true => after_scheme(value, "Bearer").unwrap_or_default(),
                false => value,
            })
        });
        let in_query = pairs(request).filter_map(|pair| self.value_of(pair));
        let key = single(in_header.chain(in_query.map(|value| percent_decode(value).into())))?;
        if cx.is_dry_run() {
            let set = &self.settings.credential_set;
            cx.explain(|| format!("checks the key against {set}; assumed to be valid"));
            return Ok("(key name)".to_owned());
        }
        let credentials = self.credentials.load();
        let found = credentials.key(&key).ok_or_else(|| rejected("unknown API key"))?;
        match found.expires_at_ms.is_some_and(|at_ms| at_ms <= cx.now_ms()) {
            true => Err(rejected(&format!("API key {} has expired", found.name))),
            false => Ok(found.name.clone()),
        }
    }

    /// The encoded value, if `pair` is the key's query parameter.
    fn value_of<'p>(&self, pair: &'p [u8]) -> Option<&'p [u8]> {
        let wanted = self.settings.query.as_ref()?;
        let (name, value) = pair.split_at(pair.iter().position(|byte| *byte == b'=')?);
        percent_decode(name).eq(wanted.bytes()).then(|| &value[1..])
    }

    fn remove_key(&self, client: &RequestHead, head: &mut RequestHead) {
        remove_client_header(&mut head.headers, client, &self.settings.header);
        // As with the header, a value that a rule set stays.
        let is_key =
            |pair: &[u8]| self.value_of(pair).is_some() && pairs(client).any(|sent| sent == pair);
        if pairs(head).any(is_key) {
            let query = pairs(head).filter(|pair| !is_key(pair)).collect::<Vec<_>>().join(&b'&');
            let path_bytes = head.path().len();
            head.target.truncate(path_bytes + usize::from(!query.is_empty()));
            head.target.extend(query);
        }
    }
}

impl Filter for ApiKeyFilter {
    type Settings = ApiKeyAuth;
    /// The name of the accepted key.
    type State = Option<String>;
    const RUNS_FOR: RunsFor = RunsFor::Admitted;

    fn new(settings: &ApiKeyAuth, environment: &Environment<'_>) -> Result<Self, String> {
        let store = &environment.services.credentials;
        Ok(Self {
            layer: environment.layer,
            settings: settings.clone(),
            access: Access::new(
                ("api_key", &settings.credential_set),
                settings.allowed_keys.as_deref(),
                settings.rate_limit,
            ),
            is_bearer: settings.header.eq_ignore_ascii_case("authorization"),
            credentials: store.slot(environment.config, &settings.credential_set)?,
        })
    }

    fn reads_responses(&self) -> bool {
        false
    }

    fn depends_on(&self, state: &Option<String>, _head: &RequestHead, record: &mut Dependencies) {
        let user = state.as_deref().unwrap_or_default();
        record.identify("api_key", format!("{} {user}", self.settings.credential_set));
        self.settings.user_header.iter().for_each(|name| record.identify(name, user));
    }

    async fn request_head(
        &self,
        user: &mut Option<String>,
        cx: &Context<'_>,
        head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        // Every 401 needs a challenge (RFC 9110 §15.5.2).
        let scheme = if self.is_bearer { "Bearer" } else { "ApiKey" };
        let name = self.authenticate(cx).map_err(|rejection| {
            rejection.with_header("WWW-Authenticate", format!("{scheme} realm=\"API\""))
        })?;
        let name = user.insert(name);
        self.access.check(cx, name.as_bytes())?;
        if !self.settings.forward_credentials {
            self.remove_key(&cx.client.request, head);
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
        selection: &mut Selection,
    ) {
        selection.parameters.extend(
            user.as_deref()
                .filter(|_| cx.route.trusts(self.layer))
                .map(|user| ("REMOTE_USER", user.into())),
        );
        // FastCGI and uwsgi applications also get the client's original target.
        let request = &cx.client.request;
        if !self.settings.forward_credentials
            && pairs(request).any(|it| self.value_of(it).is_some())
        {
            let mut original =
                RequestHead { target: request.target.clone(), ..RequestHead::default() };
            self.remove_key(request, &mut original);
            selection.parameters.push(("REQUEST_URI", original.target));
        }
    }

    fn log(&self, user: &mut Option<String>, fields: &mut LogFields) {
        if let Some(user) = user.take() {
            fields.user = user;
        }
    }
}

fn pairs(head: &RequestHead) -> impl Iterator<Item = &[u8]> {
    head.query().into_iter().flat_map(|query| query.split(|byte| *byte == b'&'))
}

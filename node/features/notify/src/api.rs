//! The API of notifiers: encrypting their secrets, the test route, and the problem of a failing delivery.

use std::collections::BTreeMap;

use axum::http::{Method, StatusCode};
use ballast_api::base::constants::NOTE;
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::schema;
use ballast_api::changes::prepare::{authorities, in_spec, seal_if_changed};
use ballast_api::context::call::Call;
use ballast_api::context::route::{Access, Route};
use ballast_clock::now_ms;
use ballast_model::diagnostic::{NotifierProblem, Severity, short};
use ballast_model::notifier::NotifierTestReport;
use ballast_model::spec::notifier::NotifierSecrets;
use ballast_model::status::NodeReport;
use ballast_model::{Config, Diagnostic, Draft, FieldErrors, Kind, NotifierSpec, Role};
use ballast_raft_store::ClusterKey;

use crate::event::{Event, EventType};
use crate::{Notify, deliver};

/// How many attempts in a row must fail before that is a problem.
const FAILURE_MIN_COUNT: u32 = 3;

/// Scoped accounts cannot call it: the response quotes a server that an administrator chose.
pub(crate) fn test_route() -> Route {
    let (path, editor) = ("/api/v1/notifiers/{name}/test", Access::AtLeast(Role::Editor));
    Route::new(Method::POST, path, editor, async |call| test(&call).await)
        .described(
            "test_notifier",
            "Sends a test notification from this node, even if the notifier is disabled or silenced",
        )
        .unless_limited()
        .with_parameters(NOTE)
        .answers("200", "Whether the receiver accepted it", schema("NotifierTestReport"))
}

/// Encrypts the secrets. Invalid ones stay as they are, so that validation reports them.
pub(crate) fn prepare(
    keys: &ClusterKey,
    config: &Config,
    draft: &mut Draft<NotifierSpec>,
    errors: &mut FieldErrors,
) -> Answer<()> {
    let previous = config.notifiers.get(&draft.name).map(|it| &it.spec);
    in_spec(draft, errors, |spec, errors| {
        let email = spec.email.as_ref().and_then(|it| Some(("email", it.ca_pem.as_deref()?)));
        let webhook = spec.webhook.as_ref().and_then(|it| Some(("webhook", it.ca_pem.as_deref()?)));
        for (part, pem) in email.into_iter().chain(webhook) {
            errors.within(part, |errors| authorities("ca_pem", pem, errors));
        }
        let previous = previous.filter(|it| spec.is_same_destination(it));
        let stored = previous.and_then(|it| deliver::secrets(keys, it)).unwrap_or_default();
        let secrets = spec.take_secrets(stored).filter(|it| *it != NotifierSecrets::default());
        if let Some(secrets) = secrets {
            let bytes = serde_json::to_vec(&secrets).map_err(Failure::internal)?;
            let present = previous.and_then(|it| it.secrets_sealed.clone());
            spec.secrets_sealed = Some(seal_if_changed(keys, &bytes, present));
        }
        Ok(())
    })
}

/// One problem for each notifier whose deliveries keep failing.
pub(crate) fn problems(config: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let statuses = nodes.iter().flat_map(|node| &node.status).flat_map(|it| &it.notifiers);
    let failing: BTreeMap<_, _> = statuses
        .filter(|it| it.failure_count >= FAILURE_MIN_COUNT)
        .filter(|it| config.notifiers.get(&it.name).is_some_and(|it| it.spec.enabled))
        .filter_map(|it| Some((&it.name, it.last_error.as_ref()?)))
        .collect();
    let problems = failing.into_iter().map(|(name, error)| {
        let (notifier, node) = (name.clone(), error.node.clone());
        Diagnostic::from(NotifierProblem::Failing { notifier, node, error: short(&error.message) })
            .with_error_key(error.message_key.as_deref())
    });
    problems.collect()
}

/// `POST /notifiers/{name}/test`.
async fn test(call: &Call) -> Answer {
    let (app, name) = (&call.app, call.name());
    // A notifier that was just changed through another node is tested as changed. Without a quorum, it is not changed.
    let snapshot = app.fresh_snapshot().await.unwrap_or_else(|_| app.snapshot());
    let Some(notifier) = snapshot.state.config.notifiers.get(name) else {
        return Err(Failure::missing(Kind::Notifier, name));
    };
    let at_ms = now_ms();
    let event = Event {
        kind: EventType::Test,
        key: format!("test {name} {at_ms}"),
        code: "test".to_owned(),
        severity: Severity::Info,
        resource: None,
        message: format!("this is a test of notifier {name}; no action is needed"),
        since_ms: at_ms,
    };
    let shared = &app.features.get::<Notify>().shared;
    let error = deliver::deliver(app, shared, notifier, &[event]).await.error;
    let node = app.store.node_name().to_owned();
    failure::json(StatusCode::OK, &NotifierTestReport { ok: error.is_none(), node, error })
}

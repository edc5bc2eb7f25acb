//! Scripts: checks before they are stored, test runs and status problems.

use axum::http::{Method, StatusCode};
use ballast_api::base::blocking::off_runtime;
use ballast_api::base::failure::{self, Answer, Failure};
use ballast_api::base::schema::schema;
use ballast_api::changes::prepare::seal_if_changed;
use ballast_api::context::app::App;
use ballast_api::context::call::Call;
use ballast_api::context::route::{Access, Route};
use ballast_model::diagnostic::ServingProblem;
use ballast_model::script::ScriptTest;
use ballast_model::status::NodeReport;
use ballast_model::{
    Config, Diagnostic, Draft, FieldErrors, Kind, Message, OnScriptError, ResourceRef, Role,
    ScriptSpec, Spec as _, message, validate,
};
use ballast_script::{CompileError, TestError};

mod shared;
pub(crate) mod sync;

/// The largest test, in bytes.
const TEST_MAX_BYTES: usize = 2 << 20;

pub(crate) fn routes() -> Vec<Route> {
    let (path, editor) = ("/api/v1/scripts/{name}/test", Access::AtLeast(Role::Editor));
    let test = Route::new(Method::POST, path, editor, async |call| test(&call).await)
        .described("test_script", "Runs a script against a sample request, without any effect")
        .for_limited()
        .without_effect()
        .reads(TEST_MAX_BYTES)
        .takes(schema("ScriptTest"))
        .answers("200", "What the script did", schema("ScriptTestReport"));
    [test].into_iter().chain(shared::routes()).collect()
}

/// Compiles the source and encrypts the secret. An invalid spec stays as it is, so that validation reports it.
pub(crate) async fn prepare(
    app: &App,
    config: &Config,
    draft: &mut Draft<ScriptSpec>,
    errors: &mut FieldErrors,
) {
    let mut own = FieldErrors::default();
    validate::name(&mut own, "name", &draft.name);
    draft.spec.validate(&mut own);
    if !own.is_empty() {
        return;
    }
    let previous = config.scripts.get(&draft.name).map(|it| &it.spec);
    if let Some(secret) = draft.spec.secret.take() {
        let stored = previous.and_then(|previous| previous.secret_sealed.clone());
        draft.spec.secret_sealed =
            Some(seal_if_changed(app.store.keys(), secret.as_bytes(), stored));
    }
    let (name, spec) = (draft.name.clone(), draft.spec.clone());
    let has_secret = spec.sealed().or_else(|| previous?.sealed()).is_some();
    let checked = off_runtime(move || ballast_script::check(&name, &spec)).await;
    errors.of(
        ResourceRef { kind: Kind::Script, name: draft.name.clone() },
        |errors| match &checked {
            Err(error) => errors.at("/spec/source", "invalid_value", || describe(error)),
            Ok(needs) if needs.secret && !has_secret => {
                errors.at("/spec/secret", "required", || {
                    message!(
                        "script.needs_secret",
                        "is required, because the script calls crypto.sign"
                    )
                });
            }
            Ok(_) => {}
        },
    );
}

fn describe(error: &CompileError) -> Message {
    let why = error.message.as_str();
    match (error.line, error.column) {
        (Some(line), Some(column)) => {
            message!("script.invalid_at", "line {line}, column {column}: {why}", line, column, why)
        }
        (Some(line), None) => message!("script.invalid_line", "line {line}: {why}", line, why),
        (None, _) => message!("script.invalid", "cannot be loaded: {why}", why),
    }
}

async fn test(call: &Call) -> Answer {
    let (snapshot, name) = (call.snapshot(), call.name().to_owned());
    let mut test: ScriptTest = call.json()?;
    let stored = snapshot.state.config.scripts.get(&name).map(|it| it.redacted().spec);
    let spec = test.spec.take().or(stored).ok_or_else(|| Failure::missing(Kind::Script, &name))?;
    let mut errors = FieldErrors::default();
    validate::name(&mut errors, "name", &name);
    errors.within("spec", |errors| spec.validate(errors));
    if !errors.is_empty() {
        return Err(Failure::invalid(errors));
    }
    let run = move || ballast_script::test(&name, &spec, &snapshot.state.config.regions, &test);
    match off_runtime(run).await {
        Ok(report) => return failure::json(StatusCode::OK, &report),
        Err(TestError::Script(error)) => {
            errors.at("/spec/source", "invalid_value", || describe(&error));
        }
        Err(TestError::Request(field)) => {
            errors.at(&format!("/request/{field}"), "invalid_value", || {
                message!("script.invalid_sample", "is not valid in an HTTP message")
            });
        }
    }
    Err(Failure::invalid(errors))
}

/// One problem for each script and node on which it has failed recently.
pub(crate) fn problems(config: &Config, nodes: &[NodeReport]) -> Vec<Diagnostic> {
    let mut problems = Vec::new();
    for status in nodes.iter().flat_map(|node| &node.status) {
        for script in status.scripts.iter().filter(|script| script.is_failing) {
            let known = config.scripts.get(&script.name).zip(script.last_error.as_ref());
            problems.extend(known.map(|(resource, error)| {
                Diagnostic::from(ServingProblem::ScriptFailing {
                    script: script.name.clone(),
                    node: status.name.clone(),
                    fails_open: resource.spec.on_error == OnScriptError::FailOpen,
                    error: error.message.clone(),
                })
            }));
        }
    }
    problems
}

//! What an operation of the API is: who may ask for it, what it takes and answers, and what does it.
//!
//! The router, the check of roles and the OpenAPI document are all made from [`Route`]s; [`routes`](crate::http::routes)
//! lists them.

use std::fmt;

use axum::http::Method;
use ballast_model::{Message, Role};
use futures_util::future::BoxFuture;
use serde_json::{Value, json};

use crate::base::failure::Answer;
use crate::context::app::{App, Bodies};
use crate::context::call::Call;

/// Who may ask.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Whoever is signed in with this role or a greater one.
    AtLeast(Role),
    /// Anybody.
    Public,
}

/// One method of one path.
pub struct Route {
    /// The HTTP method.
    pub method: Method,
    /// With `{name}`, `{pool}` and `{member}` for what varies.
    pub path: String,
    /// Who may call it.
    pub access: Access,
    /// What becomes of those who are limited to labels; none where nobody has decided, which refuses them.
    pub limited: Option<Limited>,
    /// Whether it is about the caller's own account, and open to who still has to add a second factor.
    pub(crate) is_account: bool,
    /// Names it in the OpenAPI document; no other has the same.
    pub id: String,
    /// The group that it belongs to in the OpenAPI document.
    pub(crate) tag: &'static str,
    /// One line for the OpenAPI document.
    pub summary: String,
    /// Query parameters that are understood; others are refused.
    pub parameters: &'static [&'static str],
    /// Describes a query parameter that means something else here than elsewhere.
    pub(crate) own_parameter: fn(&str) -> Option<ParameterText>,
    /// Request headers that it goes by, and what they mean.
    pub headers: Vec<(&'static str, &'static str)>,
    /// Largest body, in bytes; 0 where none is expected (and any is ignored).
    pub body_max_bytes: usize,
    /// What to do where it is larger, or the change that it asks for.
    pub(crate) if_too_large: Option<fn() -> Message>,
    pub(crate) body: Option<BodyText>,
    pub(crate) answers: Vec<AnswerText>,
    /// Whether it changes something, if its method says that it might.
    has_effect: bool,
    /// Where its bodies are counted and take turns, if they take long to work on.
    pub(crate) turns: Option<fn(&App) -> &Bodies>,
    /// Whether other query parameters are ignored instead of refused.
    pub ignores_others: bool,
    run: Box<dyn Fn(Call) -> BoxFuture<'static, Answer> + Send + Sync>,
}

/// The schema of a parameter, and what it means.
pub type ParameterText = (Value, &'static str);

/// A body as the OpenAPI document describes it.
#[derive(Clone, Debug)]
pub(crate) struct BodyText {
    pub(crate) media_type: &'static str,
    pub(crate) schema: Value,
    pub(crate) is_required: bool,
}

/// An answer as the OpenAPI document describes it.
#[derive(Clone, Debug)]
pub(crate) struct AnswerText {
    pub(crate) status: &'static str,
    pub(crate) description: &'static str,
    /// Media type and schema.
    pub(crate) content: Option<(&'static str, Value)>,
}

impl Route {
    /// A route that takes neither parameters nor a body.
    pub fn new<A>(
        method: Method,
        path: &str,
        access: Access,
        run: impl Fn(Call) -> A + Send + Sync + 'static,
    ) -> Self
    where
        A: Future<Output = Answer> + Send + 'static,
    {
        Self {
            method,
            path: path.to_owned(),
            access,
            limited: None,
            is_account: false,
            id: String::new(),
            tag: "",
            summary: String::new(),
            parameters: &[],
            own_parameter: |_| None,
            headers: Vec::new(),
            body_max_bytes: 0,
            if_too_large: None,
            body: None,
            answers: Vec::new(),
            has_effect: true,
            turns: None,
            ignores_others: false,
            run: Box::new(move |call| Box::pin(run(call))),
        }
    }

    /// Its name in the OpenAPI document, and what it does in a sentence.
    pub fn described(self, id: impl Into<String>, summary: impl Into<String>) -> Self {
        Self { id: id.into(), summary: summary.into(), ..self }
    }

    /// Understands these query parameters.
    pub fn with_parameters(self, parameters: &'static [&'static str]) -> Self {
        Self { parameters, ..self }
    }

    /// Goes by a request header.
    pub(crate) fn with_header(mut self, name: &'static str, meaning: &'static str) -> Self {
        self.headers.push((name, meaning));
        self
    }

    /// Reads bodies of up to so many bytes.
    pub fn reads(self, body_max_bytes: usize) -> Self {
        Self { body_max_bytes, ..self }
    }

    /// Says what to do where the body is too large.
    pub(crate) fn if_too_large(self, advice: fn() -> Message) -> Self {
        Self { if_too_large: Some(advice), ..self }
    }

    /// Needs a JSON body.
    pub fn takes(self, schema: Value) -> Self {
        self.with_body("application/json", schema, true)
    }

    /// Leaves out or refuses what is not the caller's, where that one is limited to labels.
    pub fn for_limited(self) -> Self {
        Self { limited: Some(Limited::Decided), ..self }
    }

    /// Refuses scoped accounts, because it is about the whole cluster.
    pub fn unless_limited(self) -> Self {
        Self { limited: Some(Limited::Refused), ..self }
    }

    /// Is about the caller's own account.
    pub(crate) fn of_account(self) -> Self {
        Self { is_account: true, ..self.for_limited() }
    }

    /// Takes a JSON body, and does without.
    pub fn may_take(self, schema: Value) -> Self {
        self.with_body("application/json", schema, false)
    }

    /// Needs a JSON merge patch (RFC 7396).
    pub(crate) fn takes_patch(self) -> Self {
        self.with_body("application/merge-patch+json", json!({ "type": "object" }), true)
    }

    fn with_body(self, media_type: &'static str, schema: Value, is_required: bool) -> Self {
        Self { body: Some(BodyText { media_type, schema, is_required }), ..self }
    }

    /// Answers with JSON.
    pub fn answers(self, status: &'static str, description: &'static str, schema: Value) -> Self {
        self.answers_with(status, description, Some(("application/json", schema)))
    }

    /// Answers with something else than JSON, or nothing.
    pub fn answers_with(
        mut self,
        status: &'static str,
        description: &'static str,
        content: Option<(&'static str, Value)>,
    ) -> Self {
        self.answers.push(AnswerText { status, description, content });
        self
    }

    /// Ignores query parameters that it does not know: others than our clients decide what is sent.
    pub(crate) fn ignoring_others(self) -> Self {
        Self { ignores_others: true, ..self }
    }

    /// Changes nothing, although its method says that it might: it is not audited.
    pub fn without_effect(self) -> Self {
        Self { has_effect: false, ..self }
    }

    /// Belongs to that group of the OpenAPI document.
    pub fn tagged(self, tag: &'static str) -> Self {
        Self { tag, ..self }
    }

    /// Has query parameters that mean something else here than elsewhere.
    pub fn with_own_parameters(self, own: fn(&str) -> Option<ParameterText>) -> Self {
        Self { own_parameter: own, ..self }
    }

    /// Counts its bodies there and works on them in turns, because they take long.
    pub(crate) fn in_turns(self, turns: fn(&App) -> &Bodies) -> Self {
        Self { turns: Some(turns), ..self }
    }

    /// Whether the operation changes something, and so is audited.
    pub fn is_write(&self) -> bool {
        !self.method.is_safe() && self.has_effect
    }

    /// Does what is asked for.
    pub(crate) fn run(&self, call: Call) -> BoxFuture<'static, Answer> {
        (self.run)(call)
    }
}

impl fmt::Debug for Route {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.method, self.path)
    }
}

/// How a route treats requests from scoped accounts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Limited {
    /// The handler runs, and omits or refuses anything outside the caller's scope.
    Decided,
    /// The request is refused, because it concerns the whole cluster.
    Refused,
}

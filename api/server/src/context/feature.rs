//! How a feature plugs into the API and the node.
//!
//! A feature is a crate under `node/features` that implements [`Feature`], and a line in `node/features/registry`.
//! Every method is optional. A witness has all features, but none of their data plane state.

use std::any::Any;
use std::sync::Arc;

use axum::Router;
use ballast_model::explain::ExplainReport;
use ballast_model::plan::Warning;
use ballast_model::status::{NodeReport, NodeStatus};
use ballast_model::{AnyDraft, Config, Diagnostic, Edit, FieldErrors, Kind, State};
use ballast_telemetry::Metrics;
use futures_util::future::BoxFuture;
use serde_json::Value;
use utoipa::openapi::OpenApi;

use super::app::App;
use super::call::Call;
use super::route::Route;
use crate::base::failure::Answer;
use crate::base::tasks::TaskGroup;

/// Selects resources by kind and name.
pub type Selector<'a> = &'a dyn Fn(Kind, &str) -> bool;

/// An optional part of the product, such as the service mesh.
pub trait Feature: Any + Send + Sync {
    /// Its API routes. Their handlers find the feature with [`Features::get`].
    fn routes(&self) -> Vec<Route> {
        Vec::new()
    }

    /// The schemas that its routes refer to.
    fn schemas(&self) -> OpenApi {
        OpenApi::default()
    }

    /// The routes that other nodes call, below `/peer/v1`.
    fn peer_routes(&self) -> Router {
        Router::new()
    }

    /// Starts its background tasks. They stop when the store closes, and are started again when it reopens.
    fn spawn(&self, _app: &Arc<App>, _tasks: &mut TaskGroup) {}

    /// Turns a resource as it was submitted into what is stored, for example by encrypting its secret, and reports the
    /// errors that the model cannot detect.
    fn prepare<'a>(
        &'a self,
        _app: &'a App,
        _config: &'a Config,
        _draft: &'a mut AnyDraft,
        _errors: &'a mut FieldErrors,
    ) -> BoxFuture<'a, Answer<()>> {
        Box::pin(async { Ok(()) })
    }

    /// Completes a submitted resource with data from outside the cluster. It also runs for a viewer's plan, and before
    /// the scope is checked, so it must check what the caller may make the node read.
    fn load<'a>(
        &'a self,
        _call: &'a Call,
        _config: &'a Config,
        _draft: &'a mut AnyDraft,
        _errors: &'a mut FieldErrors,
    ) -> BoxFuture<'a, ()> {
        Box::pin(async {})
    }

    /// Refuses a valid change that would do irreversible harm.
    fn check_change(&self, _before: &State, _after: &Config) -> Answer<()> {
        Ok(())
    }

    /// Refuses the deletion of a single resource that needs a warning, because its response cannot have one.
    fn check_deletion(&self, _config: &Config, _deletion: &Edit) -> Answer<()> {
        Ok(())
    }

    /// Warnings about the resources that a change creates or updates. `config` includes the change.
    fn warnings(&self, _config: &Config, _is_edited: Selector<'_>) -> Vec<Warning> {
        Vec::new()
    }

    /// Adds what happens to a request with this method and target after the data plane has forwarded it.
    fn explain(&self, _config: &Config, _request: (&str, &str), _report: &mut ExplainReport) {}

    /// Fills in its fields of this node's status.
    fn report(&self, _status: &mut NodeStatus) {}

    /// Removes from those fields, on any node's status, what a scoped account may not see.
    fn limit_status(&self, _status: &mut NodeStatus, _sees: Selector<'_>) {}

    /// What `?status=true` shows for its resource kinds.
    fn observed(&self) -> &'static [ObservedField] {
        &[]
    }

    /// Its problems, given the status of every node.
    fn problems<'a>(
        &'a self,
        _app: &'a App,
        _state: &'a State,
        _nodes: &'a [NodeReport],
    ) -> BoxFuture<'a, Problems> {
        Box::pin(async { Problems::default() })
    }

    /// Writes its Prometheus metrics. `status` is this node's.
    fn write_metrics(&self, _metrics: &mut Metrics, _state: &State, _status: &NodeStatus) {}
}

/// The part of a node's status that describes one resource.
pub struct ObservedField {
    /// The resource's kind.
    pub kind: Kind,
    /// The field in the response.
    pub name: &'static str,
    /// The name of the field's schema.
    pub schema: &'static str,
    /// Finds the value for the resource of this name, or returns null.
    pub find: fn(&NodeStatus, &str) -> Value,
}

/// Problems, grouped by where the status lists them.
#[derive(Default)]
pub struct Problems {
    /// These come first, because they can explain why a virtual server has no members.
    pub causes: Vec<Diagnostic>,
    /// Clients are being refused.
    pub outages: Vec<Diagnostic>,
    /// All others.
    pub faults: Vec<Diagnostic>,
}

/// The registered features. Cloning is cheap.
#[derive(Clone)]
pub struct Features(Arc<[Box<dyn Feature>]>);

impl Features {
    /// Their problems and warnings are listed in this order.
    pub fn new(features: Vec<Box<dyn Feature>>) -> Self {
        Self(features.into())
    }

    /// All of them.
    pub fn iter(&self) -> impl Iterator<Item = &dyn Feature> {
        self.0.iter().map(|feature| &**feature)
    }

    /// The feature of type `F`.
    ///
    /// # Panics
    /// If it is not registered. Its own routes and tasks exist only if it is.
    pub fn get<F: Feature>(&self) -> &F {
        let found = self.iter().find_map(|feature| (feature as &dyn Any).downcast_ref());
        found.expect("the feature is registered")
    }

    pub(crate) fn check_change(&self, before: &State, after: &Config) -> Answer<()> {
        self.iter().try_for_each(|feature| feature.check_change(before, after))
    }

    pub(crate) fn observed(&self, kind: Kind) -> Option<&'static ObservedField> {
        self.iter().flat_map(|feature| feature.observed()).find(|field| field.kind == kind)
    }
}

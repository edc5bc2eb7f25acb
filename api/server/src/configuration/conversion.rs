//! Proposes the sites that replace a virtual server's host rules. It changes nothing: the caller applies the result.

use axum::http::{Method, StatusCode};
use ballast_model::plan::convert_to_sites;
use ballast_model::{Kind, Role, message};

use crate::base::blocking::heavy;
use crate::base::failure::{self, Answer, Failure};
use crate::base::schema::schema;
use crate::context::call::Call;
use crate::context::route::{Access, Route};
use crate::scope;

pub(crate) fn route() -> Route {
    let path = "/api/v1/virtual-servers/{name}/conversion";
    Route::new(Method::GET, path, Access::AtLeast(Role::Viewer), async |call| convert(&call).await)
        .described(
            "convert_to_sites",
            "Returns a declaration that replaces a virtual server's host rules with sites, and the requests whose \
             result would change",
        )
        .for_limited()
        .answers("200", "The declaration to apply", schema("SiteConversion"))
}

async fn convert(call: &Call) -> Answer {
    let (snapshot, scope) = (call.app.snapshot(), call.scope().clone());
    let config = &snapshot.state.config;
    let server = config.virtual_servers.get(call.name()).filter(|it| scope.owns(&it.labels));
    let server = server.ok_or_else(|| Failure::missing(Kind::VirtualServer, call.name()))?.clone();
    if !server.spec.all_policies().all(|name| scope::sees(&scope, config, Kind::Policy, name)) {
        return Err(scope::refused(message!(
            "scope.conversion",
            "the virtual server has a policy outside your scope; an administrator can convert it"
        )));
    }
    let conversion = heavy(usize::MAX, move || {
        convert_to_sites(&snapshot.state.config, snapshot.index, &server, &|labels| {
            scope.owns(labels)
        })
    });
    failure::json(StatusCode::OK, &conversion.await?)
}

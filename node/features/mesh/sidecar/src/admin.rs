//! The read-only endpoints of a sidecar: `/ready` for startup probes, `/healthy` for readiness probes, and `/metrics`.

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::future::{pending, ready};
use std::sync::PoisonError;
use std::time::Duration;

use ballast_mesh::metrics::write_sidecars;
use ballast_model::mesh::WorkloadState;
use ballast_net::Listener;
use ballast_telemetry::Metrics;
use ballast_telemetry::process::write_process;
use futures_util::StreamExt;
use futures_util::stream::unfold;
use http_body_util::Full;
use hyper::body::{Bytes, Incoming};
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio::time::timeout;

use super::Sidecar;
use super::proxy::Proxy;

const CONNECTION_MAX_COUNT: usize = 32;
const CONNECTION_LIMIT: Duration = Duration::from_secs(5);

/// A second descriptor of `socket`, for [`serve`].
pub(super) fn listener(socket: &std::net::TcpListener) -> std::io::Result<TcpListener> {
    socket.set_nonblocking(true)?;
    TcpListener::from_std(socket.try_clone()?)
}

/// Does not return.
pub(super) async fn serve(listener: Option<TcpListener>, sidecar: &Sidecar, proxy: &Proxy) {
    let Some(listener) = listener else { return pending().await };
    let listener = Listener::new(listener, drop);
    let connections = unfold(listener, async |mut it| Some((it.accept().await.0, it)));
    let serve = async |stream| {
        let service = service_fn(|request: Request<Incoming>| {
            ready(Ok::<_, Infallible>(respond(request.uri().path(), sidecar, proxy)))
        });
        let connection = http1::Builder::new()
            .keep_alive(false)
            .max_buf_size(16 << 10)
            .serve_connection(TokioIo::new(stream), service);
        let _failed = timeout(CONNECTION_LIMIT, connection).await;
    };
    connections.for_each_concurrent(CONNECTION_MAX_COUNT, serve).await;
}

fn respond(path: &str, sidecar: &Sidecar, proxy: &Proxy) -> Response<Full<Bytes>> {
    let identity = sidecar.credentials.identity();
    let (status, text) = match path {
        "/ready" | "/healthy" if !sidecar.has_valid_certificate() => {
            (StatusCode::SERVICE_UNAVAILABLE, "no valid certificate\n".to_owned())
        }
        "/ready" if !proxy.is_ready() => {
            (StatusCode::SERVICE_UNAVAILABLE, "the configuration is not applied\n".to_owned())
        }
        "/ready" => (StatusCode::OK, "ready\n".to_owned()),
        "/healthy" => health(sidecar),
        "/metrics" => {
            let mut metrics = Metrics::new();
            let connected_count = u64::from(sidecar.registered.borrow().is_some());
            let own = identity
                .as_ref()
                .and_then(|it| Some((it.service()?, (connected_count, it.not_after_s))));
            let traffic = sidecar.traffic.lock().unwrap_or_else(PoisonError::into_inner);
            write_sidecars(&mut metrics, &BTreeMap::from_iter(own), &traffic);
            proxy.write_metrics(&mut metrics);
            write_process(&mut metrics);
            (StatusCode::OK, metrics.finish())
        }
        _ => (StatusCode::NOT_FOUND, "not found; try /ready, /healthy or /metrics\n".to_owned()),
    };
    let mut response = Response::new(Full::new(text.into()));
    *response.status_mut() = status;
    response
        .headers_mut()
        .insert(CONTENT_TYPE, HeaderValue::from_static("text/plain; version=0.0.4; charset=utf-8"));
    response
}

/// Whether the workload is in its pool. Without the cluster, only the application's health counts.
fn health(sidecar: &Sidecar) -> (StatusCode, String) {
    let status = sidecar.status.borrow();
    let own = status.state.unwrap_or(WorkloadState::Unhealthy);
    let state = if own == WorkloadState::Healthy {
        sidecar.registered.borrow().unwrap_or(own)
    } else {
        own
    };
    let code = if state == WorkloadState::Healthy {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (code, format!("{}\n", status.health_reason.as_deref().unwrap_or(state.as_str())))
}

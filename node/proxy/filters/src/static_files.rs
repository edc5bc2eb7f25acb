//! Serves static files.
//!
//! ```text
//! request ─ recent (this worker, 1 s) ─ lookup (another thread) ─┬─ file ───── respond (conditions, ranges)
//!                                                                ├─ directory ─ redirect or listing
//!                                                                └─ script, or nothing ─ pool or 404
//! ```
//!
//! Invariant: a file is looked up under the same normalized path that rules match, so no spelling avoids a rule.

use std::os::unix::ffi::OsStrExt;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use ballast_http::{Method, RequestHead, Response, ResponseHead};
use ballast_model::spec::filters::static_files::{
    HOST, StaticFallback, StaticFiles, base_directory, is_directory_host,
};
use ballast_policy::normalize;
use ballast_telemetry::FailureReason;

use self::lookup::{Found, Lookup, Query};
use self::representation::Codings;
use crate::files::Directories;
use crate::{
    Context, Dependencies, Environment, Filter, Flow, LogFields, Rejection, RunsFor, Selection,
};

mod listing;
mod lookup;
mod names;
mod range;
mod recent;
mod representation;
mod respond;

const ACCEL_REDIRECT: &str = "x-accel-redirect";
/// A member's headers that describe its own body, and not the file that replaces it.
const BODY_HEADERS: [&str; 8] = [
    "accept-ranges",
    "content-digest",
    "content-encoding",
    "content-range",
    "content-type",
    "etag",
    "last-modified",
    "repr-digest",
];

/// Responds with files, and replaces responses that have `X-Accel-Redirect`.
#[derive(Debug)]
pub(crate) struct StaticFilesFilter {
    /// Distinguishes this filter's entries in the workers' caches.
    id: u64,
    settings: Arc<StaticFiles>,
    directories: Arc<Directories>,
    uses_host: bool,
}

impl StaticFilesFilter {
    async fn look_up(
        &self,
        cx: &Context<'_>,
        root: &str,
        head: &RequestHead,
    ) -> Result<Rc<Lookup>, Rejection> {
        let mut host = Vec::new();
        if self.uses_host {
            normalize::host(head.authority(), &mut host);
            if !is_directory_host(&host) {
                host.clear();
            }
        }
        let codings = self.codings(head);
        let key = [&self.id.to_ne_bytes()[..], &[codings.bits()], &host, b"\0", head.path()];
        let now_ms = cx.now_ms();
        if !cx.is_dry_run()
            && let Some(lookup) = recent::get(key, now_ms)
        {
            return Ok(lookup);
        }
        let key = key.concat();
        let host = String::from_utf8(host).unwrap_or_default();
        let query = Query { path: names::decode_request_path(head.path()), host, codings, now_ms };
        let settings = Arc::clone(&self.settings);
        let work = move |directories: &Directories| lookup::public(directories, &settings, &query);
        let root = Path::new(base_directory(root));
        let lookup = Rc::new(Box::pin(self.directories.run(cx, root, work)).await??);
        if !cx.is_dry_run() {
            recent::insert(key, &lookup);
        }
        Ok(lookup)
    }

    fn codings(&self, head: &RequestHead) -> Codings {
        match self.settings.precompressed {
            true => Codings::accepted(&head.headers),
            false => Codings::default(),
        }
    }

    /// Responds with the file that a member named in `target`.
    async fn accelerate(
        &self,
        cx: &Context<'_>,
        target: &[u8],
        member: &ResponseHead,
    ) -> Result<Response, Rejection> {
        let path = names::decode(target.split(|byte| *byte == b'?').next().unwrap_or_default());
        let located = self.settings.internal_locations.iter().find_map(|location| {
            let rest = path.strip_prefix(location.prefix.trim_end_matches('/').as_bytes())?;
            rest.starts_with(b"/").then(|| (location.root.as_str(), rest.to_vec()))
        });
        let Some((root, path)) = located else {
            let detail = "the member's X-Accel-Redirect matches none of internal_locations";
            return Err(Rejection::new(502, FailureReason::FilterFailed).with_detail(detail));
        };
        let request = &cx.client.request;
        let (codings, now_ms) = (self.codings(request), cx.now_ms());
        let query = Query { path: Some(path), host: String::new(), codings, now_ms };
        let (settings, owned_root) = (Arc::clone(&self.settings), root.to_owned());
        let work = move |directories: &Directories| {
            lookup::internal(directories, &settings, &owned_root, &query)
        };
        let mut file = self.directories.run(cx, Path::new(root), work).await??;
        if let Some(content_type) = member.headers.get("content-type").filter(|it| !it.is_empty()) {
            file.headers.set("Content-Type", content_type);
        }
        let mut response = respond::file(request, &file);
        for (name, value) in member.headers.iter() {
            let lowercase = String::from_utf8_lossy(name).to_ascii_lowercase();
            if !BODY_HEADERS.contains(&lowercase.as_str()) && !lowercase.starts_with("x-accel-") {
                response.head.headers.append(name, value);
            }
        }
        Ok(response)
    }
}

impl Filter for StaticFilesFilter {
    type Settings = StaticFiles;
    /// The lookup of a request that is forwarded.
    type State = Option<Rc<Lookup>>;
    const RUNS_FOR: RunsFor = RunsFor::Forwarded;

    /// Never fails: an unusable root affects only the requests that need it.
    fn new(settings: &StaticFiles, environment: &Environment<'_>) -> Result<Self, String> {
        static NEXT_ID: AtomicU64 = AtomicU64::new(0);
        let mut roots = settings.root.iter().chain(&settings.fallback_roots);
        Ok(Self {
            id: NEXT_ID.fetch_add(1, Ordering::Relaxed),
            settings: Arc::new(settings.clone()),
            directories: Arc::clone(&environment.services.directories),
            uses_host: roots.any(|root| root.contains(HOST)),
        })
    }

    /// The script is in the target, and its root is a parameter of the selection.
    fn depends_on(&self, _state: &Self::State, _head: &RequestHead, _record: &mut Dependencies) {}

    async fn request_head(
        &self,
        state: &mut Self::State,
        cx: &Context<'_>,
        head: &mut RequestHead,
    ) -> Result<Flow, Rejection> {
        let Some(root) = &self.settings.root else { return Ok(Flow::Continue) };
        let forwards = self.settings.fallback == StaticFallback::Pool;
        if forwards && (cx.client.is_upgrade || cx.client.is_grpc) {
            return Ok(Flow::Continue);
        }
        let lookup = self.look_up(cx, root, head).await?;
        let is_read = head.method == Method::GET || head.method == Method::HEAD;
        // A rule that strips the prefix /docs turns the request for /docs into one for the root.
        let is_root = head.path() == b"/" && lookup.is_directory;
        if is_read
            && (lookup.needs_slash || is_root)
            && let Some(location) = with_slash(&cx.client.request)
        {
            cx.explain(|| "redirects to the directory's path with a trailing slash".to_owned());
            return Ok(Flow::Respond(Response::new(301).with_header("Location", location)));
        }
        if let Some(link) = &lookup.refused_link {
            cx.explain(|| link.clone());
        }
        let place = || lookup.place.display();
        match &lookup.found {
            Found::File(file) if is_read => {
                cx.explain(|| format!("responds with the file {}", place()));
                return Ok(Flow::Respond(respond::file(head, file)));
            }
            Found::Listing(rows) if is_read => {
                cx.explain(|| format!("lists the directory {}", place()));
                return Ok(Flow::Respond(listing::page(cx.client.request.path(), rows)));
            }
            Found::File(_) | Found::Listing(_) if !forwards => {
                let rejection = Rejection::new(405, FailureReason::MethodNotAllowed);
                return Err(rejection.with_header("Allow", "GET, HEAD"));
            }
            Found::Script(_) if !forwards => {
                cx.explain(|| format!("{} is a script, which is never sent", place()));
                return Err(not_found().with_detail("scripts are never sent as files"));
            }
            Found::Nothing if !forwards => {
                cx.explain(|| "no file matches".to_owned());
                return Err(
                    not_found().with_detail(lookup.refused_link.clone().unwrap_or_default())
                );
            }
            Found::Script(path) => {
                cx.explain(|| format!("forwards the request to the script {}", place()));
                let query = &head.target[head.path().len()..];
                head.target = [names::encode(path).as_bytes(), query].concat();
            }
            Found::Nothing => cx.explain(|| "no file matches; forwards the request".to_owned()),
            Found::File(_) | Found::Listing(_) => {
                cx.explain(|| "forwards the request because of its method".to_owned());
            }
        }
        *state = Some(lookup);
        Ok(Flow::Continue)
    }

    /// A FastCGI pool has one root, so a root that depends on the host or is resolved replaces it.
    fn select_upstream(
        &self,
        state: &mut Self::State,
        _cx: &Context<'_>,
        selection: &mut Selection,
    ) {
        if let Some(root) = state.as_ref().and_then(|lookup| lookup.root.as_ref())
            && (self.uses_host || self.settings.resolve_root)
        {
            selection.parameters.push(("DOCUMENT_ROOT", root.as_os_str().as_bytes().to_vec()));
        }
    }

    async fn response_head(
        &self,
        _state: &mut Self::State,
        cx: &Context<'_>,
        head: &mut ResponseHead,
    ) -> Result<Flow, Rejection> {
        if self.settings.internal_locations.is_empty() {
            return Ok(Flow::Continue);
        }
        match head.headers.get(ACCEL_REDIRECT) {
            Some(target) if (200..300).contains(&head.status) => {
                self.accelerate(cx, target, head).await.map(Flow::Respond)
            }
            _ => {
                head.headers.remove(ACCEL_REDIRECT);
                Ok(Flow::Continue)
            }
        }
    }

    fn log(&self, state: &mut Self::State, fields: &mut LogFields) {
        if let Some(link) = state.as_ref().and_then(|lookup| lookup.refused_link.as_ref())
            && fields.detail.is_empty()
        {
            fields.detail.clone_from(link);
        }
    }
}

fn not_found() -> Rejection {
    Rejection::new(404, FailureReason::FileNotFound)
}

/// The client's target with a slash after the path, unless it has one. Normalizing keeps `//host` from redirecting to
/// another site.
fn with_slash(request: &RequestHead) -> Option<Vec<u8>> {
    let mut buffer = Vec::new();
    let path = normalize::path(request.path(), &mut buffer);
    let query = &request.target[request.path().len()..];
    let is_usable = path.starts_with(b"/") && !normalize::is_ambiguous(path);
    (is_usable && !path.ends_with(b"/")).then(|| [path, b"/", query].concat())
}

#[cfg(test)]
mod tests;

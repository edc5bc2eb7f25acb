//! Runs a scenario's configuration on a real data plane, in this process.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context, Result, ensure};
use ballast_filters::files::Directories;
use ballast_filters::{CacheStore, Services};
use ballast_l7::HttpHandlers;
use ballast_model::explain::{ExplainReport, ExplainRequest};
use ballast_model::tail::TailFilter;
use ballast_model::{Config, Declaration, Edit, Plan, PlanOptions, Snapshot, State, plan};
use ballast_telemetry::{AccessLog, Tail, TailReader};
use ballast_test_support::TestCa;
use ballast_virtual_servers::{Pressure, PressureGauge, RateLimits};
use ballast_workers::listener::trial_address;
use ballast_workers::{DataPlane, DataPlaneConfig, Handlers};
use serde_json::{Value, json};

use crate::client::{Client, Response, Version};
use crate::member::{CASE, Members, Received};
use crate::runner::Invalid;
use crate::scenario::{self, HOSTS, ROOT, Request, Scenario, named};

/// What all scenarios of a test share.
pub(crate) struct Bench {
    members: Members,
    address: SocketAddr,
    ca: TestCa,
    /// The configuration without the scenario's resources.
    base: Config,
    files: tempfile::TempDir,
    request_count: AtomicU64,
    pub(crate) has_disk_cache: bool,
}

/// A data plane that serves one scenario.
pub(crate) struct Site<'a> {
    bench: &'a Bench,
    plane: DataPlane,
    client: Client,
    tail: TailReader,
    index: u64,
    cache: Arc<CacheStore>,
    _cache_directory: Option<tempfile::TempDir>,
}

/// A request, and all that it caused.
pub(crate) struct Exchange {
    pub(crate) response: Response,
    /// What the members got, including the authentication service.
    pub(crate) received: Vec<Received>,
    /// The record of the access log.
    pub(crate) record: Value,
}

impl Bench {
    pub(crate) async fn start() -> Result<Self> {
        let (members, ca, files) = (Members::start().await?, TestCa::new()?, tempfile::tempdir()?);
        for directory in ["", "admin", "beta"] {
            std::fs::create_dir_all(files.path().join(directory))?;
            let text = format!("<p>a file in /{directory}</p>{}", "<p>the old text</p>".repeat(8));
            std::fs::write(files.path().join(directory).join("file.html"), text)?;
        }
        let (mut resources, certificate) = (scenario::resources(&members), ca.issue(&HOSTS)?);
        let spec =
            json!({"chain_pem": certificate.chain_pem, "private_key_pem": certificate.key_pem});
        resources["certificates"] = json!([named("site", &spec)]);
        // The API would encrypt the secret. Here the ciphertext is the secret itself.
        let hmac = &mut resources["jwt_providers"][0]["spec"]["hmac"];
        *hmac = json!({"secret_sealed": {"key_id": 1, "nonce": "", "ciphertext": hmac["secret"]}});
        let base = applied(&Config::default(), &resources)?.0;
        Ok(Self {
            members,
            address: trial_address(),
            ca,
            base,
            files,
            request_count: AtomicU64::new(0),
            has_disk_cache: false,
        })
    }

    /// The configuration of `scenario`, and the codes of the plan's warnings.
    pub(crate) fn configure(&self, scenario: &Scenario) -> Result<(Config, BTreeSet<String>)> {
        let mut declaration = json!({});
        scenario.add_to(&mut declaration, self.address);
        let server = &mut declaration["virtual_servers"][0]["spec"];
        (server["protocol"], server["certificates"]) = ("https".into(), json!(["site"]));
        server["http"]["http3"] = true.into();
        let (config, mut plan) = self.edit(&self.base, &declaration)?;
        plan.warn(plan::unreachable_across_policies(&config, &["site"].into(), &BTreeSet::new()));
        Ok((config, plan.diagnostics.into_iter().map(|it| it.code).collect()))
    }

    /// `config` with `declaration` applied.
    pub(crate) fn edit(&self, config: &Config, declaration: &Value) -> Result<(Config, Plan)> {
        let text = declaration.to_string().replace(ROOT, &self.files.path().to_string_lossy());
        applied(config, &serde_json::from_str(&text)?).context(Invalid)
    }

    /// Starts a new data plane, so that nothing is left of earlier scenarios. Stop it before the next one starts.
    pub(crate) async fn deploy(&self, scenario: &Scenario, version: Version) -> Result<Site<'_>> {
        self.serve(self.configure(scenario)?.0, version).await
    }

    async fn serve(&self, config: Config, version: Version) -> Result<Site<'_>> {
        let directories = Arc::new(Directories::new([self.files.path().to_owned()]));
        let directory = self.has_disk_cache.then(tempfile::tempdir).transpose()?;
        let cache = Arc::new(directory.iter().fold(CacheStore::default(), |cache, it| {
            cache.with_disk(it.path().to_owned(), 64 << 20)
        }));
        let services =
            Arc::new(Services { directories, cache: Arc::clone(&cache), ..Services::default() });
        let (limits, tail) = (Arc::new(RateLimits::new(&[7; 16], 1_024)), Tail::default());
        let shared = Arc::clone(&limits);
        services
            .security
            .join(Arc::new(move |key, rate| shared.check_key(key, rate)), b"challenge");
        let settings = DataPlaneConfig {
            filter_services: services,
            unseal: Arc::new(|sealed| Ok(sealed.ciphertext.clone().into_bytes())),
            pressure: PressureGauge::new(Pressure::default),
            ..DataPlaneConfig::for_trial(1)
        };
        let http =
            HttpHandlers::new(AccessLog::off()).with_rate_limits(limits).with_tail(tail.clone());
        let plane = DataPlane::start(settings, Handlers::default().with_streams(Arc::new(http)))?;
        plane.apply(Arc::new(Snapshot { index: 2, state: State { config, ..State::default() } }));
        let errors = plane.applied().wait_for(|it| it.index == 2).await?.errors.clone();
        let tail = tail.watch(TailFilter { rate_max_per_s: 10_000, ..TailFilter::default() })?;
        let client = Client::new(version, self.address, Some(self.ca.pem()));
        if let Some(disk) = cache.disk() {
            disk.open(Arc::clone(&cache), Box::new(|_| Vec::new()));
            cache.lease().renew(u64::MAX, 0);
        }
        let site =
            Site { bench: self, plane, client, tail, index: 2, cache, _cache_directory: directory };
        if !errors.is_empty() {
            site.stop().await;
            anyhow::bail!("the data plane refuses a valid configuration: {errors:?}");
        }
        Ok(site)
    }

    /// Sends the scenario's requests to a new data plane.
    pub(crate) async fn run(&self, scenario: &Scenario, version: Version) -> Result<Vec<Exchange>> {
        self.run_with(self.configure(scenario)?.0, &scenario.requests, version).await
    }

    /// Sends `requests` to a new data plane with `config`.
    pub(crate) async fn run_with(
        &self,
        config: Config,
        requests: &[Request],
        version: Version,
    ) -> Result<Vec<Exchange>> {
        let mut site = self.serve(config, version).await?;
        let mut exchanges = Vec::new();
        for request in requests {
            exchanges.push(site.send(request).await);
            if let Some(disk) = site.cache.disk() {
                disk.settle().await;
            }
        }
        if let Some(disk) = site.cache.disk() {
            disk.close().await;
        }
        site.stop().await;
        exchanges.into_iter().collect()
    }
}

fn applied(config: &Config, declaration: &Value) -> Result<(Config, Plan)> {
    let drafts = ballast_model::json::from_value::<Declaration>(declaration)?.into_drafts();
    let drafts: Vec<_> = drafts.into_iter().map(|(_, draft)| draft).collect();
    let plan = plan::plan(config, 0, &drafts, &PlanOptions::default());
    let edits = drafts.into_iter().map(|draft| {
        let uid = format!("{}-{}", draft.kind().singular(), draft.name());
        Edit::put(draft, uid)
    });
    // A changed site needs a new revision.
    let index = config
        .sites
        .iter()
        .map(|it| it.revision)
        .chain(config.policies.iter().map(|it| it.revision))
        .max();
    let edited = config.edited(&edits.collect::<Vec<_>>(), index.unwrap_or(0) + 1, 0);
    Ok((edited.map_err(|rejection| anyhow::anyhow!(rejection.in_full()))?, plan))
}

impl Site<'_> {
    pub(crate) async fn send(&mut self, request: &Request) -> Result<Exchange> {
        let case = self.bench.request_count.fetch_add(1, Ordering::Relaxed).to_string();
        let response = self.client.send(&request.with(CASE, &case)).await?;
        let record: Value =
            serde_json::from_str(&self.tail.next().await.context("the tail has ended")?)?;
        ensure!(
            record["status"].as_u64().unwrap_or(0) == u64::from(response.status),
            "the log has {record}"
        );
        let mut received = self.bench.members.take(&case);
        received.iter_mut().for_each(|it| drop(it.headers.remove(CASE)));
        Ok(Exchange { response, received, record })
    }

    /// Replaces the configuration while the client stays connected.
    pub(crate) async fn change(&mut self, config: Config) -> Result<()> {
        self.index += 1;
        self.plane.apply(Arc::new(Snapshot {
            index: self.index,
            state: State { config, ..State::default() },
        }));
        let errors =
            self.plane.applied().wait_for(|it| it.index == self.index).await?.errors.clone();
        ensure!(errors.is_empty(), "the data plane refuses a valid configuration: {errors:?}");
        Ok(())
    }

    pub(crate) async fn explain(&self, request: &Request) -> Result<ExplainReport> {
        let mut asked = ExplainRequest::new("site", &request.host, &request.target);
        (asked.method, asked.headers) = (request.method.clone(), request.headers.clone());
        asked.sni = Some(HOSTS[0].to_owned());
        if !request.body.is_empty() {
            asked.headers.insert("content-length".into(), request.body.len().to_string());
        }
        self.plane.explain(asked).await.context("no explanation")
    }

    pub(crate) async fn stop(self) {
        drop(self.client);
        self.plane.shutdown().await;
    }
}

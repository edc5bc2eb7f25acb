//! The `rolling_deploy` playbook and the `pool_member` module, where a deploy must not go on.

use std::fs;
use std::net::IpAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_model::status::Health;
use ballast_model::{AdminState, MemberSpec, NodeRole, PoolSpec};
use ballast_test_support::{Cluster, Lab, NodeOptions, Origin, process, programs};
use ballast_tests_cluster::outside::Outside;
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(180);
const PLAYBOOK: &str = "ballast.lb.rolling_deploy";

const CHECK_DRAINED: &str = "
- ballast.lb.pool_member: {pool: [shop, api], member: app1, if_state: forced_offline}
  become: false
";
const ENABLE: &str = "
- ballast.lb.pool_member: {pool: shop, member: app1, state: enabled, wait: false}
";
const MODULE: &str = "
- hosts: localhost
  gather_facts: false
  tasks:
    - ballast.lb.pool_member: '{{ item }}'
      loop:
        - {pool: named, member: app.test, state: drained}
        - {pool: named, member: 'app.test@{{ ip }}:{{ port }}', state: absent}
      register: result
      failed_when: result.code | default('') != 'member_from_dns'
    - ballast.lb.pool_member: {pool: named, address: '{{ ip }}', port: '{{ port }}', state: drained}
      register: result
      failed_when: result.member.admin_state != 'forced_offline' or result is not changed
    - name: The second pool needs the member, so the first is not changed
      ballast.lb.pool_member: {pool: [shop, other], member: app1, state: drained, min_healthy: 1}
      register: result
      failed_when: result.code | default('') != 'too_few_healthy_members' or result is changed
    - ballast.lb.pool_member: {pool: shop, member: app2, state: drained, wait: false, deadline: 600}
      register: result
      failed_when: result.member.drain_until_ms is not defined
    - ansible.builtin.uri: {url: 'http://{{ ip }}:{{ port }}/health?set=500', status_code: 500, use_proxy: false}
    - name: The member is enabled and up, but its last check is outdated
      ballast.lb.pool_member: {pool: shop, member: app1, state: enabled, wait_timeout: 2}
      register: result
      failed_when: \"'to be healthy' not in result.msg | default('')\"
";

struct World {
    folder: PathBuf,
    origins: [Origin; 2],
    _names: Outside,
    cluster: Cluster,
}

impl World {
    /// Both servers are in `shop` and `api`; the first is also in `other`, and by DNS in `named`.
    async fn start() -> Result<Self> {
        let lab = Lab::loopback()?;
        let plan = [("lb1", NodeOptions::new(NodeRole::Traffic))];
        let cluster = Cluster::form(&lab, &plan, |_| ()).await?;
        cluster.use_node(0).await?;
        let origins = [
            Origin::start(&lab.host("app1", 21)?).await?,
            Origin::start(&lab.host("app2", 22)?).await?,
        ];
        let members = origins.each_ref().map(
            |it| json!({"name": it.name(), "address": it.http().ip(), "port": it.http().port()}),
        );
        let IpAddr::V4(ip) = origins[0].http().ip() else { anyhow::bail!("the lab uses IPv4") };
        let names = Outside::name_server(ip.octets()).await?;
        let dns = json!({"host": "app.test", "port": origins[0].http().port(), "family": "ipv4", "resolvers": [names.address]});
        let monitor = json!({"type": "http", "interval_ms": 3_600_000, "timeout_ms": 30_000, "http": {"path": "/health"}});
        cluster
            .apply(&json!({
                "monitors": [{"name": "hourly", "spec": monitor}],
                "pools": [
                    {"name": "shop", "spec": {"monitors": ["hourly"], "members": members}},
                    {"name": "api", "spec": {"monitors": ["hourly"], "members": members}},
                    {"name": "other", "spec": {"monitors": ["hourly"], "members": [members[0]]}},
                    {"name": "named", "spec": {"monitors": ["hourly"], "dns_members": [dns]}}],
            }))
            .await?;
        let resolved = format!("app.test@{}", origins[0].http());
        cluster.wait_for_health(&["app1", "app2", &resolved], Health::Up, LIMIT).await?;

        let folder = cluster.operator().dir()?;
        fs::create_dir_all(folder.join("ansible_collections/ballast"))?;
        let collection = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../ansible");
        std::os::unix::fs::symlink(collection, folder.join("ansible_collections/ballast/lb"))?;
        fs::write(folder.join("ca.pem"), cluster.client().cluster().await?.ca_certificate_pem)?;
        let hosts = "[app]\napp1\napp2\n[app:vars]\nansible_connection=local\n\
                     ansible_python_interpreter={{ ansible_playbook_python }}\n";
        fs::write(folder.join("hosts"), hosts)?;
        Ok(Self { folder, origins, _names: names, cluster })
    }

    /// Writes a file, and returns its path.
    fn file(&self, name: &str, text: &str) -> Result<String> {
        fs::write(self.folder.join(name), text)?;
        Ok(self.folder.join(name).display().to_string())
    }

    async fn play(&self, arguments: &[&str], variables: &Value) -> Result<()> {
        let program = programs::find("ansible-playbook").context("Debian package ansible-core")?;
        let mut command = self.cluster.operator().command(program);
        command
            .current_dir(&self.folder)
            .args(["--inventory", "hosts", "--extra-vars", &variables.to_string()])
            .args(arguments)
            // Any task that uses sudo fails.
            .env("ANSIBLE_BECOME_ALLOW_SAME_USER", "true")
            .env("ANSIBLE_BECOME_EXE", "false")
            .env("ANSIBLE_COLLECTIONS_PATH", &self.folder)
            .env("ANSIBLE_CONFIG", ballast_tests_cluster::ANSIBLE_CONFIG)
            .env("ANSIBLE_HOME", self.folder.join("home"))
            .env("ANSIBLE_PIPELINING", "true")
            .env("BALLAST_CA_CERT", self.folder.join("ca.pem"))
            .env("BALLAST_TOKEN", self.cluster.client().bearer().context("it is signed in")?)
            .env("BALLAST_URL", format!("https://{}", self.cluster.nodes[0].api()))
            .env("PYTHONDONTWRITEBYTECODE", "1");
        process::run(command, LIMIT).await.map(drop)
    }

    /// Runs `rolling_deploy`, which must fail, and returns its output.
    async fn failed_deploy(&self, argument: &str, variables: &Value) -> Result<String> {
        let error = self.play(&[PLAYBOOK, argument], variables).await.err();
        Ok(format!("{:#}", error.context("the playbook succeeded")?))
    }

    async fn states(&self, pool: &str) -> Result<Vec<AdminState>> {
        let pool = self.cluster.client().get::<PoolSpec>(pool).await?;
        Ok(pool.spec.members.iter().map(|member| member.admin_state).collect())
    }

    async fn ctl(&self, words: &str) -> Result<String> {
        self.cluster.ctl().run(words.split(' ')).await
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deploy_drains_every_pool_and_leaves_out_a_server_that_was_out() -> Result<()> {
    let world = World::start().await?;
    world.ctl("member force-offline shop app2").await?;
    let update = world.file("update.yml", CHECK_DRAINED)?;
    let variables = json!({"app_pool": ["shop", "api"], "app_update": update});
    let said = world.failed_deploy("--become", &variables).await?;
    ensure!(said.contains("app2 was not updated"), "{said}");
    ensure!(said.contains("as member app1 of pool other"), "{said}");
    ensure!(!said.contains("of pool api"), "{said}");
    ensure!(world.states("shop").await? == [AdminState::Enabled, AdminState::ForcedOffline]);
    ensure!(world.states("api").await? == [AdminState::Enabled; 2]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_deploy_stops_if_the_server_is_enabled_meanwhile_or_fails_its_verification() -> Result<()>
{
    let world = World::start().await?;
    let enable = world.file("enable.yml", ENABLE)?;
    let variables = json!({"app_pool": "shop", "app_update": enable});
    let said = world.failed_deploy("--limit=app", &variables).await?;
    ensure!(said.contains("is enabled, not forced_offline") && !said.contains("[app2"), "{said}");

    let passes = world.file("passes.yml", "- ansible.builtin.assert: {that: true}")?;
    let fails = world.file("fails.yml", "- ansible.builtin.fail: {msg: broken}")?;
    // The second run resumes with the server that the first has left out.
    for (hook, resumes) in [("app_verify_live", false), ("app_verify", true)] {
        let variables = json!({"app_pool": "shop", "app_update": passes, hook: fails, "app_enable_out": resumes});
        let said = world.failed_deploy("--limit=app", &variables).await?;
        ensure!(said.contains("broken") && !said.contains("[app2"), "{said}");
        ensure!(world.states("shop").await? == [AdminState::ForcedOffline, AdminState::Enabled]);
    }
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_are_not_reported_as_drained_or_healthy_unless_they_are() -> Result<()> {
    let world = World::start().await?;
    let address = world.origins[0].http();
    let entry = format!("app.test:{}", address.port());
    let error = world.ctl(&format!("member drain named {entry} -o json")).await.err();
    let said = format!("{:#}", error.context("it was drained")?);
    ensure!(said.contains(r#""code": "member_from_dns""#), "{said}");
    for member in [address.to_string(), format!("app.test@{address}")] {
        let said = world.ctl(&format!("member drain named {member} --wait")).await?;
        ensure!(said.starts_with(&format!("named/app.test@{address}: draining")), "{said}");
        world.ctl(&format!("member enable named {member} --wait")).await?;
    }
    let (client, options) = (world.cluster.client(), ballast_client::WriteOptions::new());
    let twin = MemberSpec { admin_state: AdminState::ForcedOffline, ..MemberSpec::new(address) };
    let put = client.put_member("named", &twin, &options).await;
    let deleted = client.delete_member("named", &address.to_string(), &options).await;
    for result in [put, deleted] {
        ensure!(
            result.as_ref().err().and_then(|it| it.code()) == Some("member_from_dns"),
            "{result:?}"
        );
    }
    let said = world.ctl(&format!("member drain shop {}", world.origins[1].http())).await?;
    ensure!(said.starts_with("shop/app2: draining"), "{said}");
    let variables = json!({"ip": address.ip(), "port": address.port()});
    world.play(&[&world.file("module.yml", MODULE)?], &variables).await?;
    ensure!(world.states("named").await?.is_empty(), "a static member was added");
    Ok(())
}

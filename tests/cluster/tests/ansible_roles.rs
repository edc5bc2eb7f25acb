//! The Ansible collection's roles and playbooks, used as the manual describes. They install a cluster from scratch, run
//! a deployment and an upgrade without a failed request, and set up a machine with mesh sidecars.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_test_support::{
    Ctl, Host, Lab, Load, LoadOptions, Origin, TestCa, process, programs, wait_for,
};
use ballast_tests_cluster::machine::{self, Machine};
use serde_json::json;

const PLAY_LIMIT: Duration = Duration::from_secs(200);
/// Packing the unoptimized programs takes over half a minute of CPU time, which other suites compete for.
const PACK_LIMIT: Duration = Duration::from_secs(180);
const PASSWORD: &str = "a long passphrase";
/// The floating address of the shop.
const SHOP: &str = "10.77.0.80";

/// Replaces an application's update tasks. It asks the test to start the new version, and waits for confirmation.
const UPDATE: &str = "
- name: Have the new version started, and wait for it
  ansible.builtin.shell:
    cmd: touch update-{{ inventory_hostname }}; until [ -e updated-{{ inventory_hostname }} ]; do sleep 0.1; done
    chdir: \"{{ inventory_dir }}\"
  delegate_to: localhost
";

/// A `systemctl` replacement for the machine that runs the sidecars.
const SYSTEMCTL: &str = include_str!("../../../ansible/tests/playbooks/files/systemctl.sh");

/// Three freshly booted machines, and a control host that has the inventory and runs the playbooks.
struct World {
    machines: Vec<Machine>,
    operator: Host,
    folder: PathBuf,
    lab: Lab,
}

impl World {
    /// Starts the machines, and also returns the shop's application servers.
    async fn start() -> Result<(Self, Vec<Origin>)> {
        let lab = Lab::namespaces()?;
        let operator = lab.host("operator", 10)?;
        let folder = operator.dir()?;
        let mut machines = Vec::new();
        for (name, last, has_services) in [("lb1", 11, true), ("lb2", 12, true), ("lb3", 13, false)]
        {
            machines.push(Machine::boot(&lab.host(name, last)?, has_services).await?);
        }
        let mut servers = Vec::new();
        for (name, last) in [("app1", 21), ("app2", 22)] {
            servers.push(Origin::start(&lab.host(name, last)?).await?);
        }
        let world = Self { machines, operator, folder, lab };
        world.write_files().await?;
        Ok((world, servers))
    }

    /// Writes the example inventory, the files that it refers to, and the overrides for the lab.
    async fn write_files(&self) -> Result<()> {
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../ansible");
        // With the default interval, a pause of 0.6 s on a busy test machine causes an unplanned failover.
        let vrid = "virtual_router_id: 51\n";
        let example = fs::read_to_string(source.join("playbooks/inventory/hosts.yml"))?;
        ensure!(example.contains(vrid), "the example's traffic group has changed");
        let slower = format!("{vrid}            advert_interval_ms: 1000\n");
        fs::write(self.folder.join("hosts.yml"), example.replace(vrid, &slower))?;
        let place = self.folder.join("ansible_collections/ballast");
        fs::create_dir_all(&place)?;
        symlink(source.canonicalize()?, place.join("lb"))?;

        let authority = TestCa::new()?;
        authority.write_pem(&self.folder.join("ca.pem"))?;
        let issued = authority.issue(&[SHOP])?;
        fs::write(self.folder.join("shop.pem"), issued.chain_pem)?;
        fs::write(self.folder.join("shop.key"), issued.key_pem)?;
        fs::write(self.folder.join("update.yml"), UPDATE)?;

        let programs = programs::find("ballastd")?;
        let programs = programs.parent().context("a program lies in a folder")?;
        let mut pack = Command::new(programs::find("xtask")?);
        pack.arg("pack").arg(programs).arg(self.folder.join("package"));
        process::run(pack, PACK_LIMIT).await?;
        let archive = self.packed("tar.gz")?;
        symlink(self.packed("deb")?, self.folder.join("ballast.deb"))?;

        let newest = "pgrep --newest --exact ballastd";
        let start = "setsid ballastd run </dev/null >>/var/log/ballastd.log 2>&1 &";
        let host = |last: u8| json!({"ansible_host": self.lab.address(last).to_string()});
        let mut witness = host(13);
        // Other distributions install from the archive, and some do not have systemd.
        witness["ballast_package"] = json!(archive);
        witness["ballast_service_commands"] = json!({
            "pid": newest,
            "start": start,
            "hand_over": format!("kill -USR2 $({newest})"),
            "restart": format!("kill $({newest}); while {newest}; do sleep 0.1; done; {start}"),
        });
        let lab = json!({
            "all": {"vars": {
                "ansible_python_interpreter": "/usr/bin/python3",
                "ansible_ssh_executable": machine::ssh(&self.lab)?,
                "ansible_ssh_transfer_method": "piped",
                "ansible_user": "root",
            }},
            "ballast": {
                "hosts": {"lb1": host(11), "lb2": host(12), "lb3": witness},
                "vars": {"shop_address": SHOP, "ballast_rejoin": "{{ lookup('env', 'REJOIN') == 'yes' }}"},
            },
            "app": {"hosts": {"app1": host(21), "app2": host(22)}},
            "meshed": {
                "hosts": {"orders1": host(31)},
                "vars": {
                    "ballast_package": self.folder.join("ballast.deb"),
                    "mesh_servers": ([11, 12].map(|last| self.lab.address(last).to_string())),
                },
            },
        });
        // JSON is YAML.
        Ok(fs::write(self.folder.join("lab.yml"), lab.to_string())?)
    }

    /// The path of the package whose file name ends with `ending`.
    fn packed(&self, ending: &str) -> Result<PathBuf> {
        let files = fs::read_dir(self.folder.join("package"))?.flatten().map(|entry| entry.path());
        let mut found = files.filter(|path| path.to_string_lossy().ends_with(ending));
        found.next().with_context(|| format!("no package ends with {ending}"))
    }

    /// Runs a playbook of the collection, or a test playbook if given a file name, and returns its output.
    async fn play(&self, playbook: &str, variables: &[(&str, &str)]) -> Result<String> {
        let program = programs::find("ansible-playbook");
        let program = program.context("the Debian package ansible-core has it")?;
        let mut command = self.operator.command(program);
        if playbook.contains('.') {
            let tests = self.folder.join("ansible_collections/ballast/lb/tests/playbooks");
            command.arg(tests.join(playbook));
        } else {
            command.arg(format!("ballast.lb.{playbook}"));
        }
        command
            .arg("--inventory")
            .arg(self.folder.join("hosts.yml"))
            .arg("--inventory")
            .arg(self.folder.join("lab.yml"))
            .env("ANSIBLE_COLLECTIONS_PATH", &self.folder)
            .env("ANSIBLE_CONFIG", ballast_tests_cluster::ANSIBLE_CONFIG)
            .env("ANSIBLE_HOME", self.folder.join("home"))
            .env("ANSIBLE_PIPELINING", "true")
            .env("BALLAST_ADMIN_PASSWORD", PASSWORD)
            .envs(variables.iter().copied());
        let output = process::run(command, PLAY_LIMIT).await?;
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    /// Builds the next version of the package, at the path that the inventory refers to.
    async fn release(&self) -> Result<()> {
        let (package, tree) = (self.folder.join("ballast.deb"), self.folder.join("next"));
        let mut extract = Command::new("dpkg-deb");
        extract.arg("--raw-extract").arg(&package).arg(&tree);
        process::run(extract, PACK_LIMIT).await?;
        let control = tree.join("DEBIAN/control");
        let text = fs::read_to_string(&control)?;
        let version = text.lines().find(|line| line.starts_with("Version: "));
        let version = version.context("a package has a version")?;
        fs::write(&control, text.replace(version, &format!("{version}+next")))?;
        fs::remove_file(&package)?;
        let mut build = Command::new("dpkg-deb");
        build.args(["-Znone", "--build"]).arg(&tree).arg(&package);
        process::run(build, PACK_LIMIT).await?;
        Ok(())
    }

    /// `ballastctl`, signed in at the first node.
    async fn ctl(&self, url: &str, authority: &Path) -> Result<Ctl> {
        let password = self.folder.join("password");
        fs::write(&password, PASSWORD)?;
        let password = password.display().to_string();
        let authority = authority.display().to_string();
        let ctl = Ctl::new(&self.operator)?;
        let login = ["login", url, "--username", "admin", "--password-file", password.as_str()];
        ctl.run(login.into_iter().chain(["--ca-file", authority.as_str()])).await?;
        Ok(ctl)
    }
}

/// Restarts each server, as if with a new version, when Ansible asks for it.
async fn update(servers: &mut [Origin], folder: &Path) -> Result<()> {
    for server in servers {
        let name = server.name().to_owned();
        let asked = folder.join(format!("update-{name}"));
        wait_for("Ansible to update a server", PLAY_LIMIT, async || asked.exists()).await?;
        server.kill()?;
        server.resume().await?;
        fs::write(folder.join(format!("updated-{name}")), "")?;
    }
    Ok(())
}

/// A release that fails its health check stops the playbook at the first server, which gets no requests.
async fn deploy_broken(
    world: &World,
    servers: &[Origin],
    variables: &[(&str, &str)],
) -> Result<()> {
    let folder = &world.folder;
    fs::create_dir_all(folder.join("group_vars"))?;
    fs::write(folder.join("group_vars/app.yml"), "app_health_timeout: 2")?;
    let breaks = "- ansible.builtin.uri: {url: 'http://{{ hostvars[inventory_hostname].ansible_host }}:8080/health?set=500', status_code: 500}\n  delegate_to: localhost\n";
    fs::write(folder.join("update.yml"), breaks)?;
    let error = world.play("rolling_deploy", variables).await.err().context("it succeeded")?;
    let said = format!("{error:#}");
    ensure!(said.contains("to be healthy") && said.contains("returned 500"), "{said}");
    let served = servers[0].request_count().await?;
    servers[1].wait_for_requests(100, PLAY_LIMIT).await?;
    ensure!(servers[0].request_count().await? == served, "the broken server gets requests");
    Ok(())
}

/// The `sidecar` role brings up sidecars that pass traffic, changes nothing the second time, and repairs a revoked one.
async fn mesh(world: &World, ctl: &Ctl, connection: &[(&str, &str)]) -> Result<()> {
    let host = world.lab.host("orders1", 31)?;
    let (machine, application) = (Machine::boot(&host, false).await?, Origin::start(&host).await?);
    let install = "cat >/usr/bin/systemctl <<'END'";
    machine.run(&format!("{install}\n{SYSTEMCTL}END\nchmod +x /usr/bin/systemctl")).await?;
    let secret = ctl.run(["token", "create", "mesh", "--role", "editor"]).await?;
    let variables = [connection, &[("BALLAST_TOKEN", secret.trim())]].concat();
    let played = async {
        world.play("sidecar.yml", &variables).await?;
        let again = world.play("sidecar.yml", &variables).await?;
        ensure!(again.contains("changed=0 "), "{again}");
        let output = world.play("sidecar_changes.yml", &variables).await?;
        ensure!(!output.contains("blsm_"), "a token was printed");
        anyhow::Ok(())
    };
    if let Err(error) = played.await {
        return Err(error.context(machine.run("tail /run/sidecars/*/log || true").await?));
    }
    ensure!(application.request_count().await? >= 3);
    Ok(())
}

/// The first node continues alone, and the playbook brings the others back.
async fn rejoin(world: &World, ctl: &Ctl) -> Result<()> {
    // Each machine has its own PID namespace.
    let stop = "pids=$(pgrep --exact ballastd); kill -KILL $pids";
    for machine in &world.machines[1..] {
        machine.run(stop).await?;
    }
    let info = ctl.json(&["cluster", "status"]).await?;
    let name = info["name"].as_str().with_context(|| format!("{info:#}"))?;
    let continued = async || ctl.run(["cluster", "continue-alone", "--cluster-name", name]).await;
    wait_for("the node to continue alone", PLAY_LIMIT, async || continued().await.is_ok()).await?;
    world.play("site", &[("REJOIN", "yes")]).await?;
    let info = ctl.json(&["cluster", "status"]).await?;
    ensure!(info["nodes"].as_array().map(Vec::len) == Some(3), "{info:#}");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn playbooks_form_a_cluster_then_deploy_and_upgrade_without_downtime() -> Result<()> {
    let (world, mut servers) = World::start().await?;
    world.play("site", &[]).await?;
    let again = world.play("site", &[]).await?;
    ensure!(again.matches("changed=0 ").count() == world.machines.len(), "{again}");

    let authority = world.folder.join("cluster.pem");
    fs::write(&authority, world.machines[0].run("cat /var/lib/ballast/identity/ca.pem").await?)?;
    let url = format!("https://{}:7443", world.lab.address(11));
    let ctl = world.ctl(&url, &authority).await?;
    let info = ctl.json(&["cluster", "status"]).await?;
    let roles: Vec<_> =
        info["nodes"].as_array().into_iter().flatten().map(|it| &it["role"]).collect();
    ensure!(roles == ["traffic", "traffic", "witness"], "{info:#}");

    let ca = Some(world.folder.join("ca.pem"));
    let options =
        LoadOptions { connections: 4, ca, ..LoadOptions::new(format!("https://{SHOP}/")) };
    let load = Load::start(&world.operator, &options).await?;
    let secret = ctl.run(["token", "create", "deploy", "--role", "operator"]).await?;
    let authority = authority.display().to_string();
    let deployer = [
        ("BALLAST_URL", url.as_str()),
        ("BALLAST_TOKEN", secret.trim()),
        ("BALLAST_CA_CERT", authority.as_str()),
    ];
    tokio::try_join!(world.play("rolling_deploy", &deployer), update(&mut servers, &world.folder))?;

    world.release().await?;
    let upgraded = world.play("upgrade", &[]).await?;
    let installed = "dpkg-query --show --showformat='${Version}' ballast";
    for machine in &world.machines[..2] {
        let version = machine.run(installed).await?;
        ensure!(version.ends_with("+next"), "{version}\n{upgraded}");
        let running = machine.run("readlink /proc/$(pgrep --newest --exact ballastd)/exe").await?;
        ensure!(!running.contains("deleted"), "the old program runs on\n{upgraded}");
    }
    deploy_broken(&world, &servers, &deployer).await.context("a broken release")?;
    let report = load.stop().await?;
    ensure!(report.ok > 0 && report.failed_count() == 0, "{report}");
    mesh(&world, &ctl, &deployer).await.context("the sidecar role")?;
    rejoin(&world, &ctl).await.context("rejoining")
}

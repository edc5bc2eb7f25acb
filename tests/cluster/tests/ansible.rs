//! The Ansible collection: runs every module against a real cluster, and runs Ansible's linters and sanity tests.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, bail, ensure};
use ballast_model::NodeRole;
use ballast_test_support::{Cluster, Host, Lab, NodeOptions, Process, TestCa, process, programs};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(480);
const GUIDE: &str = include_str!("../../../docs/ansible.md");
/// The directory layout that Ansible requires to find the collection.
const COLLECTION_PATH: &str = "ansible_collections/ballast/lb";
/// The tests of `ansible-test sanity` that only inspect source files. The others first download a program from an
/// Ansible server; `ansible-lint`, `ruff` and `tests/documentation.py` cover the same checks.
const SANITY_TESTS: &[&str] = &[
    "action-plugin-docs",
    "compile",
    "empty-init",
    "ignores",
    "line-endings",
    "no-assert",
    "no-get-exception",
    "no-illegal-filenames",
    "no-smart-quotes",
    "replace-urlopen",
    "shebang",
    "symlinks",
    "use-argspec-type-path",
    "use-compat-six",
];

/// Copies the collection to where Ansible finds it, and returns that path.
async fn copy_collection(folder: &Path) -> Result<PathBuf> {
    let collection = folder.join(COLLECTION_PATH);
    fs::create_dir_all(collection.parent().context("it lies in a folder")?)?;
    let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../ansible");
    let mut copy = Command::new("cp");
    copy.arg("--recursive").arg(source).arg(&collection);
    process::run(copy, LIMIT).await?;
    Ok(collection)
}

/// A cluster whose hosts have the names and addresses (RFC 5737) used in the examples, and an administrator who runs
/// the playbooks.
struct World {
    collection: PathBuf,
    variables: Vec<(&'static str, String)>,
    _origin: Process,
    cluster: Cluster,
}

impl World {
    async fn start() -> Result<Self> {
        let lab = Lab::namespaces()?;
        let [one, two, witness] =
            [NodeRole::Traffic, NodeRole::Traffic, NodeRole::Witness].map(NodeOptions::new);
        let plan = [("lb1", one), ("lb2", two), ("witness", witness)];
        let cluster = Cluster::form(&lab, &plan, |_| ()).await?;
        for (node, last) in cluster.nodes.iter().zip(11..) {
            add_address(node.host(), last).await?;
        }
        // One host plays both pool members of the examples.
        let host = lab.host("origin", 21)?;
        add_address(&host, 21).await?;
        add_address(&host, 22).await?;
        let mut command = host.command(programs::find("ballast-origin")?);
        command.args(["--name", "origin", "--http", "0.0.0.0:8080"]);
        let origin = Process::start("origin", command, &host.dir()?.join("origin.log"))?;

        let folder = cluster.operator().dir()?;
        let collection = copy_collection(&folder).await?;
        write_files(&collection.join("tests/playbooks"))?;
        let authority = folder.join("ca.pem");
        fs::write(&authority, cluster.client().cluster().await?.ca_certificate_pem)?;
        let urls = cluster.nodes.iter().map(|node| format!("https://{}", node.api()));
        let token = cluster.client().bearer().context("the administrator is signed in")?;
        let variables = vec![
            ("ANSIBLE_COLLECTIONS_PATH", folder.display().to_string()),
            ("ANSIBLE_CONFIG", ballast_tests_cluster::ANSIBLE_CONFIG.to_owned()),
            ("ANSIBLE_HOME", folder.join("home").display().to_string()),
            ("ANSIBLE_LOCALHOST_WARNING", "false".to_owned()),
            ("ANSIBLE_PIPELINING", "true".to_owned()),
            ("BALLAST_CA_CERT", authority.display().to_string()),
            ("BALLAST_TOKEN", token),
            ("BALLAST_URL", urls.collect::<Vec<_>>().join(",")),
        ];
        Ok(Self { collection, variables, _origin: origin, cluster })
    }

    /// Runs playbooks from `ansible/tests` in one invocation, so that Ansible packages each module only once. Returns
    /// the cumulative number of changed tasks after each playbook.
    async fn play(&self, playbooks: &[&str], variables: &Value) -> Result<Vec<u32>> {
        let program = programs::find("ansible-playbook");
        let program = program.context("the Debian package ansible-core has it")?;
        let mut command = self.cluster.operator().command(program);
        command.envs(self.variables.iter().map(|(name, value)| (name, value)));
        command.current_dir(self.collection.join("tests/playbooks"));
        command.args(["--extra-vars", &variables.to_string()]).args(playbooks);
        let output = process::run(command, LIMIT).await?;
        let text = String::from_utf8_lossy(&output.stdout);
        let counts = text.split(" changed=").skip(1).filter_map(|rest| rest.split(' ').next());
        counts.map(|count| Ok(count.parse::<u32>()?)).collect()
    }

    /// Creates two resources and exports them with `ballastctl export --split`.
    async fn export_split(&self) -> Result<()> {
        let monitor =
            json!({ "name": "exported", "labels": { "on": "no" }, "spec": { "type": "tcp" } });
        let pool = json!({ "name": "exported", "spec": { "monitors": ["exported"] } });
        self.cluster.apply(&json!({ "monitors": [monitor], "pools": [pool] })).await?;
        let folder = self.collection.join("tests/playbooks/exported").display().to_string();
        self.cluster.use_node(0).await?;
        self.cluster.ctl().run(["export", "--split", &folder]).await.map(drop)
    }

    /// The exported configuration.
    async fn configuration(&self) -> Result<Value> {
        Ok(serde_json::to_value(self.cluster.client().export().await?)?)
    }
}

async fn add_address(host: &Host, last: u8) -> Result<()> {
    let mut ip = host.command("ip");
    ip.args(["address", "add", &format!("192.0.2.{last}/24"), "dev", "eth0"]);
    process::run(ip, LIMIT).await?;
    Ok(())
}

/// Writes the plays from the manual, and the files that the examples read.
fn write_files(folder: &Path) -> Result<()> {
    let blocks = GUIDE.split("```yaml\n").skip(1).filter_map(|block| block.split("```").next());
    let plays: Vec<_> = blocks.collect();
    // The first play creates what the others use. Then all run in check mode, while there is still something to change.
    let checked = plays.join("\n").replace("\n  tasks:\n", "\n  check_mode: true\n  tasks:\n");
    let (first, others) = plays.split_first().context("the manual has plays")?;
    fs::write(folder.join("manual.yml"), [*first, &checked, &others.join("\n")].join("\n"))?;
    let folder = folder.join("files");
    fs::create_dir_all(&folder)?;
    let issued = TestCa::new()?.issue(&["shop.example.com"])?;
    fs::write(folder.join("shop.pem"), issued.chain_pem)?;
    fs::write(folder.join("shop.key"), issued.key_pem)?;
    // RFC 8037, appendix A.2.
    let x = "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo";
    let keys = json!({ "keys": [{ "kty": "OKP", "crv": "Ed25519", "x": x }] });
    fs::write(folder.join("keys.json"), keys.to_string())?;
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn modules_support_check_mode_are_idempotent_and_delete_cleanly() -> Result<()> {
    let world = World::start().await?;
    world.export_split().await?;
    let before = world.configuration().await?;
    let token = world.cluster.client().bearer().context("the administrator is signed in")?;
    let host = world.cluster.nodes[0].host();
    let variables = json!({
        "vault_ballast_token": token,
        "shop_url": format!("http://{}/", host.socket(8080)),
        "down": format!("https://{}", host.socket(host.free_port()?)),
    });
    let playbooks =
        ["check.yml", "examples.yml", "examples.yml", "manual.yml", "operate.yml", "delete.yml"];
    let changed = world.play(&playbooks, &variables).await?;
    let [foretold, made, again, ..] = changed[..] else {
        bail!("no counts of changes: {changed:?}");
    };
    ensure!(foretold > 0 && made == 2 * foretold, "foretold, then made and told: {changed:?}");
    ensure!(again == made, "the second run has changed something: {changed:?}");
    let now = world.configuration().await?;
    ensure!(now == before, "something is left: {now:#}");
    Ok(())
}

#[tokio::test]
async fn collection_passes_lint_and_sanity_tests() -> Result<()> {
    let lab = Lab::loopback()?;
    let collection = copy_collection(lab.dir()).await?;
    let lint = programs::find("ansible-lint").context("`cargo xtask setup` installs it")?;
    let folder = lint.parent().context("it lies in a folder")?;
    let run = async |program: &str, arguments: &[&str]| {
        let mut command = Command::new(folder.join(program));
        command.args(arguments).current_dir(&collection);
        command.env("ANSIBLE_COLLECTIONS_PATH", lab.dir()).env("PYTHONPATH", lab.dir());
        // ansible-test and ansible-lint write files to `HOME`, and probe every Python in `PATH`.
        command.env("HOME", lab.dir().join("home"));
        command.env("PATH", format!("{}:/usr/bin:/bin", folder.display()));
        process::run(command, LIMIT).await
    };
    run("ruff", &["check", "--no-cache"]).await?;
    run("ruff", &["format", "--no-cache", "--check"]).await?;
    run("python3", &["tests/documentation.py"]).await?;
    run("python3", &["tests/unit/test_values.py"]).await?;
    let tests = SANITY_TESTS.iter().flat_map(|test| ["--test", *test]);
    run("ansible-test", &["sanity"].into_iter().chain(tests).collect::<Vec<_>>()).await?;
    run("ansible-lint", &["--offline"]).await?;
    Ok(())
}

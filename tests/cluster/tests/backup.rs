//! Backups: restoring a lost cluster's configuration to a new cluster, and automatic backups.

use std::ffi::OsStr;
use std::io::Write;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result, ensure};
use ballast_client::observe_fingerprints;
use ballast_model::status::ClusterStatus;
use ballast_test_support::{Cluster, Lab, TestCa, process, wait_for};
use serde_json::{Value, json};

const LIMIT: Duration = Duration::from_secs(30);
/// An age key pair.
const IDENTITY: &str = "AGE-SECRET-KEY-1GQ9778VQXMMJVE8SK7J6VT8UJ4HDQAJUVSFCWCM02D8GEWQ72PVQ2Y5J33";
const RECIPIENT: &str = "age1t7rxyev2z3rw82stdlrrepyc39nvn86l5078zqkf5uasdy86jp6svpy7pa";

/// The fingerprints of the certificates that the first node serves on `port`.
async fn served(cluster: &Cluster, port: u16) -> Result<Vec<String>> {
    let url = format!("https://{}", cluster.nodes[0].host().socket(port));
    Ok(observe_fingerprints(&url).await?)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn another_cluster_serves_the_same_certificate_from_a_backup() -> Result<()> {
    let old_lab = Lab::loopback()?;
    let mut old = Cluster::one_node(&old_lab).await?;
    let port = old.nodes[0].host().free_port()?;
    let certificate = TestCa::new()?.issue(&["site.example"])?;
    old.apply(&json!({
        "certificates": [{ "name": "site", "spec": {
            "chain_pem": certificate.chain_pem, "private_key_pem": certificate.key_pem } }],
        "pools": [{ "name": "web", "spec": { "members": [] } }],
        "virtual_servers": [{ "name": "site", "spec": {
            "addresses": ["0.0.0.0"], "ports": [port], "protocol": "https", "pool": "web",
            "certificates": ["site"] } }],
    }))
    .await?;
    let fingerprints = served(&old, port).await?;

    let directory = old.operator().dir()?;
    let passphrase_file = directory.join("passphrase");
    std::fs::write(&passphrase_file, "correct horse battery\n")?;
    let file = directory.join("lb.age");
    let file = file.to_str().context("a path of the lab is UTF-8")?;
    let passphrase = ["--passphrase-file", passphrase_file.to_str().context("as above")?];
    old.use_node(0).await?;
    old.ctl().run(["backup", "create", file].into_iter().chain(passphrase)).await?;
    old.sigkill_all()?;
    let shown = old.ctl().run(["backup", "show", file].into_iter().chain(passphrase)).await?;
    ensure!(shown.contains("cluster demo") && shown.contains("virtual-server"), "{shown}");

    let new_lab = Lab::loopback()?;
    let new = Cluster::one_node(&new_lab).await?;
    new.use_node(0).await?;
    let restore = ["restore", file, "--wait"].into_iter().chain(passphrase);
    let unasked = new.ctl().run(restore.clone()).await;
    ensure!(unasked.is_err(), "it restores without being told to");
    ensure!(new.client().export().await?.virtual_servers.is_empty(), "something was restored");
    new.ctl().run(restore.chain(["--yes"])).await?;
    ensure!(served(&new, port).await? == fingerprints, "clients get another certificate");
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn scheduled_and_pre_upgrade_backups_can_be_decrypted_with_the_key() -> Result<()> {
    let lab = Lab::loopback()?;
    let mut cluster = Cluster::one_node(&lab).await?;
    let section = format!("\n[backup]\nrecipients = [\"{RECIPIENT}\"]\n");
    let mut file = std::fs::File::options().append(true).open(cluster.nodes[0].config())?;
    file.write_all(section.as_bytes())?;
    cluster.nodes[0].restart(LIMIT).await?;
    let directory = cluster.nodes[0].host().dir()?.join("state/backups");
    let backups = || -> Vec<_> {
        let entries = std::fs::read_dir(&directory).into_iter().flatten().flatten();
        let paths = entries.map(|entry| entry.path());
        paths.filter(|path| path.extension().is_some_and(|it| it == "age")).collect()
    };
    wait_for("the first backup", LIMIT, async || backups().len() == 1).await?;
    cluster.nodes[0].upgrade(LIMIT).await?;
    ensure!(backups().len() == 1, "a reload without a change made a backup");
    cluster.apply(&serde_json::json!({"pools": [{"name": "new", "spec": {}}]})).await?;
    for _ in 0..2 {
        cluster.nodes[0].upgrade(LIMIT).await?;
    }
    let found = backups();
    let around_upgrades = found.iter().filter(|it| it.to_string_lossy().ends_with("+upgrade.age"));
    ensure!(found.len() == 2 && around_upgrades.count() == 1, "{found:?}");

    let identity = cluster.operator().dir()?.join("key.txt");
    std::fs::write(&identity, IDENTITY)?;
    for path in &found {
        let show = [OsStr::new("backup"), OsStr::new("show"), path.as_os_str()];
        let key = [OsStr::new("--identity"), identity.as_os_str()];
        let shown = cluster.ctl().run(show.into_iter().chain(key)).await?;
        ensure!(shown.contains("cluster demo"), "{shown}");
    }

    // The backup can also be decrypted without Ballast.
    let mut age = Command::new("age");
    age.args(["--decrypt", "--identity"]).arg(&identity).arg(&found[0]);
    let opened = process::run(age, LIMIT).await.context("age (Debian package age)")?;
    let document: Value = serde_json::from_slice(&opened.stdout)?;
    ensure!(document["cluster_name"] == "demo", "{}", document["cluster_name"]);
    Ok(())
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_schedule_reports_its_failure_recovers_keeps_its_count_and_is_restored() -> Result<()> {
    const PASSPHRASE: &str = "correct horse battery";
    let lab = Lab::loopback()?;
    let mut cluster = Cluster::one_node(&lab).await?;
    cluster.use_node(0).await?;
    cluster.apply(&json!({ "pools": [{ "name": "web", "spec": { "members": [] } }] })).await?;
    let (ctl, home) = (cluster.ctl(), cluster.operator().dir()?);
    let [mount, spec, key, copy] =
        ["mount", "spec", "key", "copy"].map(|it| home.join(it).display().to_string());
    let save = async |more: &str| {
        std::fs::write(&spec, format!("directory: {mount}\n{more}"))?;
        ctl.run(["backup", "schedule", "daily", "-f", &spec]).await
    };
    for invalid in ["", "passphrase: short", "recipients: [nobody]"] {
        ensure!(save(invalid).await.is_err(), "accepted {invalid:?}");
    }
    save(&format!("passphrase: {PASSPHRASE}")).await?;
    let has_failed =
        |it: &ClusterStatus| it.diagnostics.iter().any(|it| it.code == "backup_failed");
    cluster.wait_for_status("the missing directory", LIMIT, has_failed).await?;
    let failing = r#"ballast_backup_failing{schedule="daily",destination="directory"} 1"#;
    ensure!(cluster.client().metrics().await?.contains(failing), "the alert would not fire");
    let shown = ctl.run(["get", "backup-schedule", "daily"]).await?;
    ensure!(shown.contains("ReadWritePaths") && !shown.contains(PASSPHRASE), "{shown}");

    // An update keeps the passphrase, and makes a backup due.
    std::fs::create_dir(&mount)?;
    std::fs::write(format!("{mount}/mine.age"), "")?;
    save("kept_count: 1").await?;
    let status = cluster.wait_for_status("the first backup", LIMIT, |it| {
        it.nodes
            .iter()
            .flat_map(|it| &it.status)
            .flat_map(|it| &it.backup_schedules)
            .any(|it| it.count == 1)
    });
    ensure!(!has_failed(&status.await?), "the problem remains");
    let first = cluster.client().scheduled_backups("daily").await?.items.remove(0);
    // A file from a node with a wrong clock must not displace the new backup.
    let (series, _) = first.file.rsplit_once('-').context("the name has a time")?;
    std::fs::write(format!("{mount}/{series}-29990101T000000.000Z.age"), "")?;
    let kept = cluster.client().run_backup_schedule("daily").await?.items;
    ensure!(kept.len() == 1 && kept[0] != first, "{kept:?}");
    ensure!(
        std::fs::read_dir(&mount)?.count() == 3,
        "other files were deleted, or the old one kept"
    );
    for other in ["mine.age", "../spec"] {
        ensure!(cluster.client().scheduled_backup("daily", other).await.is_err(), "read {other}");
    }

    ctl.run(["backup", "download", "daily", &copy, "--backup", &kept[0].file]).await?;
    std::fs::write(format!("{mount}/{}", kept[0].file), "")?;
    let emptied = ctl.run(["backup", "download", "daily", &copy, "--backup", &kept[0].file]).await;
    ensure!(emptied.is_err(), "an empty file replaced the good copy");
    // A node reads a file that it has not stored itself, before it counts it as a backup.
    cluster.nodes[0].restart(LIMIT).await?;
    cluster.wait_for_status("the unreadable backup", LIMIT, has_failed).await?;

    let ctl = cluster.ctl();
    ctl.run(["delete", "pool", "web"]).await?;
    ctl.run(["delete", "backup-schedule", "daily"]).await?;
    std::fs::write(&key, PASSPHRASE)?;
    let restore = ["restore", &copy, "--yes", "--passphrase-file", &key];
    ctl.run(restore).await?;
    ctl.run(["get", "pool", "web"]).await?;
    ensure!(ctl.run(["backup", "list", "daily"]).await.is_err(), "restored without the accounts");
    ctl.run(restore.into_iter().chain(["--with-accounts"])).await?;
    ctl.run(["backup", "run", "daily"]).await.map(drop)
}

//! From detection to blocking, with CRS in front of a real forge (Fossil) whose wiki pages contain code.

use std::fs;
use std::process::Command;
use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use ballast_test_support::{Process, crs, process, wait_for};
use ballast_waf::samples::{self, Sample};
use ballast_waf::{RuleSet, Settings, Tuning};
use serde_json::json;

use super::{LIMIT, Site, multipart};

const PAGE_COUNT: usize = 80;

/// The beginnings of the Perl modules that every Debian system has.
fn listings() -> Result<Vec<String>> {
    let output = Command::new("dpkg").args(["--listfiles", "perl-base"]).output()?.stdout;
    let paths = str::from_utf8(&output)?.lines().filter(|path| path.ends_with(".pm"));
    let mut listings = Vec::new();
    for text in paths.flat_map(fs::read_to_string) {
        listings
            .extend(text.lines().collect::<Vec<_>>().chunks(30).take(4).map(|it| it.join("\r\n")));
    }
    ensure!(listings.len() >= 2 * PAGE_COUNT, "only {} listings", listings.len());
    Ok(listings)
}

/// Five users preview, save and read pages. Returns the statuses.
async fn session(site: &Site, cookie: &str, name: &str, listings: &[String]) -> Vec<u16> {
    let mut statuses = Vec::new();
    for (index, code) in listings.iter().take(PAGE_COUNT).enumerate() {
        let (page, content) =
            (format!("{name}{index}"), format!("# Notes\r\n\r\n```\r\n{code}\r\n```"));
        let form = [
            (r#"name="page""#, &page[..]),
            (r#"name="mimetype""#, "text/x-markdown"),
            (r#"name="isnew""#, "1"),
            (r#"name="content""#, &content),
        ];
        for sample in [
            multipart("/wikiajax/preview", &form),
            multipart("/wikiajax/save", &form),
            Sample::get(&format!("/wiki?name={page}")),
        ] {
            let sample = sample
                .with_header("Referer", "http://app.test/wikiedit")
                .with_header("Cookie", cookie);
            let reply = site.send(0, 20 + index as u8 % 5, &sample).await;
            if reply.status != 200 {
                println!("{}: {}", sample.target, reply.text);
            }
            statuses.push(reply.status);
        }
    }
    statuses
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn accepted_proposals_let_a_second_session_pass_and_attacks_stay_blocked() -> Result<()> {
    let (mut site, files, listings) = (Site::start(1).await?, crs::files()?, listings()?);
    let (port, dir) = (site.cluster.nodes[0].host().free_port()?, site.lab.dir().to_owned());
    let fossil = |arguments: &str| {
        let mut command = Command::new("fossil");
        command
            .args(arguments.split(' '))
            .current_dir(&dir)
            .env("FOSSIL_HOME", &dir)
            .env("USER", "admin");
        command
    };
    process::run(fossil("init wiki.fossil"), LIMIT).await.context("install the package fossil")?;
    process::run(fossil("user password admin secret -R wiki.fossil"), LIMIT).await?;
    // Its background job starts with the first request, and competes with the first edit for the database.
    process::run(fossil("settings backoffice-disable 1 -R wiki.fossil"), LIMIT).await?;
    let serve = fossil(&format!("server wiki.fossil --nojail --localhost --port {port}"));
    let _server = Process::start("fossil", serve, &dir.join("fossil.log"))?;
    site.set_member(([127, 0, 0, 1], port).into()).await?;
    site.set_rules(json!(files)).await?;
    site.set_waf("mode", "detect").await?;
    wait_for("Fossil", LIMIT, async || site.status(&Sample::get("/wcontent")).await == 200).await?;

    let form = Sample::post("application/x-www-form-urlencoded", "u=admin&p=secret&in=Login");
    let login = site.send(0, 20, &Sample { target: "/login".into(), ..form }).await;
    let cookie = login.header("set-cookie")?.split(';').next().unwrap_or_default();
    let first = session(&site, cookie, "First", &listings).await;
    ensure!(first.iter().all(|status| *status == 200), "{first:?}");
    let detected: u64 =
        site.cluster.client().security_report(None).await?.layers["waf_detected"].iter().sum();
    ensure!(detected >= 20, "only {detected} false positives");
    // One scanner must not earn an exclusion.
    site.status(&Sample::get("/index?field=%3Cscript%3E")).await;
    site.set_waf("mode", "block").await?;
    site.cluster.ctl().run(["waf", "accept", "site", "--min-clients", "2"]).await?;

    let second = session(&site, cookie, "Second", &listings[PAGE_COUNT..]).await;
    let passed = second.iter().filter(|status| **status == 200).count();
    println!("{detected} of {} detected; then {passed} of {} passed", first.len(), second.len());
    ensure!(
        passed * 1_000 >= second.len() * 995,
        "{}",
        site.cluster.ctl().run(["waf", "proposals"]).await?
    );

    let set = Arc::new(RuleSet::compile(files.iter().map(|(path, text)| (&path[..], &text[..])))?);
    let tuning = Arc::new(Tuning::new(Arc::clone(&set), &Settings::default()));
    let mut attacks = samples::generate(&set, 2, 1);
    // The others have framing or protocol errors, which never reach the WAF.
    attacks.retain(|it| {
        it.target.starts_with("/index?") || (it.target == "/index" && !it.body.is_empty())
    });
    attacks.retain(|it| {
        it.inspect(&tuning)
            .matches()
            .iter()
            .any(|it| it.score == 5 && it.target.starts_with("ARGS:field"))
    });
    ensure!(attacks.len() > 30);
    for attack in attacks {
        let beside = Sample {
            target: attack.target.replacen("/index", "/wikiajax/save", 1),
            ..attack.clone()
        };
        ensure!([site.status(&attack).await, site.status(&beside).await] == [403; 2], "{attack:?}");
    }
    Ok(())
}

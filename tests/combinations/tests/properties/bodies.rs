//! Bodies stay consistent: validators, lengths, ranges and 304s match the body that was sent.

use anyhow::{Context, Result, ensure};

use crate::client::{Response, Version};
use crate::generate::Generator;
use crate::member::MODIFIED;
use crate::runner;
use crate::scenario::{APPENDED, Request, Scenario};
use crate::site::{Bench, Site};

async fn holds(bench: &Bench, scenario: &Scenario) -> Result<usize> {
    let mut site = bench.deploy(scenario, Version::Http1).await?;
    let (mut result, tells_head_apart) =
        (Ok(0), serde_json::to_string(&scenario.rules)?.contains("HEAD"));
    let reads = scenario
        .requests
        .iter()
        .filter(|it| it.method == "GET" && !it.headers.contains_key("range"));
    for request in reads.take(4) {
        let Ok(count) = result else { break };
        result = follow_up(&mut site, request, tells_head_apart)
            .await
            .map(|it| count + it)
            .with_context(|| format!("{request:?}"));
    }
    site.stop().await;
    result
}

/// Sends what a client sends that has the response to `request`, or one from before the filters were configured.
async fn follow_up(
    site: &mut Site<'_>,
    request: &Request,
    tells_head_apart: bool,
) -> Result<usize> {
    let whole = site.send(request).await?.response;
    if whole.status != 200 {
        return Ok(0);
    }
    let (text, tag) = (whole.text()?, whole.header("etag"));
    let (is_scripted, is_substituted) = (text.contains(APPENDED), text.contains("newer"));
    let original = whole.header("x-original-tag");
    if is_scripted || is_substituted {
        ensure!(whole.header("last-modified").is_none(), "a changed body has the original's date");
        ensure!(tag.is_none() || tag != original, "a changed body has the original's tag");
    }

    let head = site.send(&Request { method: "HEAD".into(), ..request.clone() }).await?;
    // A rule can treat `HEAD` differently.
    if head.response.status == 200
        && head.response.header("x-original-tag") == original
        && !tells_head_apart
    {
        describes(&head.response, &whole).context("the response to HEAD")?;
    }

    let own = [("if-none-match", tag), ("if-modified-since", whole.header("last-modified"))];
    for (name, value) in own.into_iter().filter_map(|(name, value)| Some((name, value?))) {
        let response = site.send(&request.with(name, value)).await?.response;
        match response.status {
            304 => describes(&response, &whole).with_context(|| format!("the 304 for {name}"))?,
            200 => ensure!(response.text()? == text, "{name} changes the body"),
            _ => {}
        }
    }

    // `substitution` must be able to tell the type from the request. The manual states that, and the plan warns.
    let is_page = !request.target.split('?').next().unwrap_or_default().contains('.');
    let request = &request.with("accept", if is_scripted { "*/*" } else { "text/html" });
    if is_scripted || (is_substituted && is_page) {
        for (name, value) in
            [("if-modified-since", MODIFIED), ("if-none-match", original.unwrap_or("\"none\""))]
        {
            let status = site.send(&request.with(name, value)).await?.response.status;
            ensure!(status != 304, "{name} of the original body confirms a changed one");
        }
    }
    let range = request.with("range", "bytes=5-40");
    if let Some(tag) = tag {
        let part = site.send(&range.with("if-range", tag)).await?.response;
        ensure!(
            part.status != 206 || part.body == whole.body[5..=40],
            "a resumed download gets other bytes"
        );
    }
    let part = site.send(&range).await?.response;
    if part.status == 206
        && whole.header("content-encoding").is_none()
        && (is_scripted || !is_substituted || is_page)
    {
        let expected = format!("bytes 5-40/{}", whole.body.len());
        ensure!(
            part.header("content-range") == Some(&expected),
            "the range is of another body: {part:?}"
        );
        ensure!(part.body == whole.body[5..=40], "the range has other bytes");
    }
    Ok(usize::from(is_scripted || is_substituted || whole.header("content-encoding").is_some()))
}

/// Checks that a response without a body says nothing about the body of `whole` that is wrong.
fn describes(response: &Response, whole: &Response) -> Result<()> {
    for name in ["etag", "last-modified", "content-encoding"] {
        let (value, expected) = (response.header(name), whole.header(name));
        ensure!(
            value.is_none() || value == expected,
            "{name} is {value:?}, but the 200 has {expected:?}"
        );
    }
    let (length, expected) = (response.header("content-length"), whole.body.len().to_string());
    ensure!(
        length.is_none_or(|it| it == expected),
        "content-length is {length:?}, but the 200 has {expected} bytes"
    );
    Ok(())
}

#[tokio::test]
async fn bodies_stay_consistent() -> Result<()> {
    let bench = Bench::start().await?;
    let generate = |it: &mut Generator| {
        let wanted: Vec<_> = ["compression", "substitution", "lua", "cache"]
            .into_iter()
            .filter(|_| it.chance(50))
            .collect();
        it.scenario(&wanted)
    };
    runner::check("bodies", 0..150, generate, async |it| holds(&bench, it).await).await
}

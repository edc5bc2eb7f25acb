//! Runs wrk and reads what it prints.

use anyhow::{Context, Result};
use ballast_test_support::{Lab, process};

use super::LOAD_CPU;
use crate::driver::Outcome;

/// Connections where requests are counted, and where bytes are.
const CONNECTION_COUNT: usize = 64;
const LARGE_CONNECTION_COUNT: usize = 8;

/// Counts the responses with status 200 for which `CHECK` is false. wrk counts errors itself.
const CHECK_SCRIPT: &str = r#"
local threads = {}
wrong = 0
function setup(thread) table.insert(threads, thread) end
local function field(headers, name) return headers[name] or headers[name:lower()] end
function response(status, headers, body)
  if status < 400 and not (status == 200 and CHECK) then wrong = wrong + 1 end
end
function done()
  for _, thread in ipairs(threads) do print("Wrong responses: " .. thread:get("wrong")) end
end
"#;
const WRONG: &str = "Wrong responses:";

/// Sends for `seconds` over 64 connections from the load's CPU.
pub(super) async fn run(lab: &Lab, url: &str, seconds: u32) -> Result<Outcome> {
    send(lab, url, CONNECTION_COUNT, &[], seconds).await
}

/// The same with an optional header `field`. A response fails unless the Lua expression `check` is true for it.
pub(super) async fn checked(
    lab: &Lab,
    url: &str,
    field: Option<&str>,
    check: &str,
    seconds: u32,
) -> Result<Outcome> {
    let script = lab.dir().join("check.lua");
    std::fs::write(&script, CHECK_SCRIPT.replace("CHECK", check))?;
    let mut arguments = vec![format!("--script={}", script.display())];
    arguments.extend(field.map(|field| format!("--header={field}")));
    let text = output(lab, url, CONNECTION_COUNT, &arguments, seconds).await?;
    // wrk carries on if it cannot load a script.
    parse(&text).filter(|_| text.contains(WRONG)).with_context(|| format!("wrk said:\n{text}"))
}

/// The same with the requests that a Lua `script` makes.
pub(super) async fn with_script(
    lab: &Lab,
    url: &str,
    script: &str,
    seconds: u32,
) -> Result<Outcome> {
    let path = lab.dir().join("script.lua");
    std::fs::write(&path, script)?;
    send(lab, url, CONNECTION_COUNT, &[format!("--script={}", path.display())], seconds).await
}

/// The same over 8 connections: content so large that few answers end in time.
pub(super) async fn large(lab: &Lab, url: &str, seconds: u32) -> Result<Outcome> {
    // By itself it gives an answer up after 2 s.
    let patience = format!("--timeout={}s", seconds + 10);
    send(lab, url, LARGE_CONNECTION_COUNT, &[patience], seconds).await
}

/// Sends the requests of the lab's `requests.lua` for 2 s. With only two connections, few are unfinished at the end.
pub(super) async fn scripted(lab: &Lab, address: std::net::SocketAddr) -> Result<Outcome> {
    let script = format!("--script={}", lab.dir().join("requests.lua").display());
    send(lab, &format!("http://{address}/"), 2, &[script], 2).await
}

async fn send(
    lab: &Lab,
    url: &str,
    connections: usize,
    arguments: &[String],
    seconds: u32,
) -> Result<Outcome> {
    let text = output(lab, url, connections, arguments, seconds).await?;
    parse(&text).with_context(|| format!("wrk said:\n{text}"))
}

async fn output(
    lab: &Lab,
    url: &str,
    connections: usize,
    arguments: &[String],
    seconds: u32,
) -> Result<String> {
    let client = lab.host("client", 31)?;
    let mut command = client.command_with(LOAD_CPU, "wrk");
    command.args(["-t1", &format!("-c{connections}"), "--latency", &format!("-d{seconds}s")]);
    command.args(arguments).arg(url);
    let output = process::run(command, super::limit(seconds)).await?;
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn parse(text: &str) -> Option<Outcome> {
    let mut outcome = Outcome::default();
    for line in text.lines().map(str::trim) {
        let words: Vec<&str> = line.split_whitespace().collect();
        match words.as_slice() {
            [count, "requests", "in", time, read, "read"] => {
                outcome.requests = count.parse().ok()?;
                outcome.duration_s = microseconds(time.trim_end_matches(','))? / 1e6;
                outcome.bytes = bytes(read)?;
            }
            ["50%", time] => outcome.p50_us = microseconds(time)?,
            ["99%", time] => outcome.p99_us = microseconds(time)?,
            ["Non-2xx" | "Wrong", .., count] => outcome.failures += count.parse::<u64>().ok()?,
            ["Socket", "errors:", rest @ ..] => {
                let numbers =
                    rest.iter().filter_map(|word| word.trim_end_matches(',').parse::<u64>().ok());
                outcome.failures += numbers.sum::<u64>();
            }
            _ => {}
        }
    }
    (outcome.duration_s > 0.0).then_some(outcome)
}

/// wrk's `812.00us`, `1.42ms`, `3.00s`, `1.50m`.
fn microseconds(text: &str) -> Option<f64> {
    let units = [("us", 1.0), ("ms", 1e3), ("s", 1e6), ("m", 60e6)];
    let (number, unit) =
        units.iter().find_map(|(name, unit)| Some((text.strip_suffix(name)?, unit)))?;
    Some(number.parse::<f64>().ok()? * unit)
}

/// wrk's `512.00B`, `27.59MB`, `1.20GB`: of 1,024 each.
fn bytes(text: &str) -> Option<u64> {
    let units = [("KB", 1), ("MB", 2), ("GB", 3), ("TB", 4), ("B", 0)];
    let (number, power) =
        units.iter().find_map(|(name, power)| Some((text.strip_suffix(name)?, *power)))?;
    Some((number.parse::<f64>().ok()? * 1_024_f64.powi(power)) as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_what_wrk_prints() {
        let text = "Running 4s test @ http://127.0.0.1:1/\n  1 threads and 64 connections\n  \
            Latency Distribution\n     50%  812.00us\n     75%    1.00ms\n     90%    1.10ms\n     \
            99%    1.42ms\n  157260 requests in 4.00s, 27.59MB read\n  Socket errors: connect 0, \
            read 2, write 0, timeout 1\n  Non-2xx or 3xx responses: 4\nRequests/sec:  39315.00\n";
        let outcome = parse(text).unwrap();
        assert_eq!(outcome.requests, 157_260);
        assert_eq!(outcome.failures, 7);
        assert_eq!(outcome.duration_s, 4.0);
        assert_eq!(outcome.bytes, (27.59 * 1_048_576.0) as u64);
        assert_eq!((outcome.p50_us, outcome.p99_us), (812.0, 1_420.0));
        assert_eq!(parse("unable to connect"), None);
    }
}

//! `script test`: builds a sample request from flags, and prints what the script did.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::net::IpAddr;

use ballast_model::ScriptSpec;
use ballast_model::limits::SCRIPT_SOURCE_MAX_BYTES;
use ballast_model::script::{SampleResponse, ScriptTest, ScriptTestReport};
use clap::Args;
use serde_json::{Map, Value};

use crate::command::Context;
use crate::failure::Failure;
use crate::text::safe;

#[derive(Debug, Args)]
pub(crate) struct Trial {
    /// A .lua or .luau file, or the name of a stored script
    script: String,
    /// Path and query string
    #[arg(default_value = "/")]
    path: String,
    /// Request method
    #[arg(short = 'X', long, default_value = "GET")]
    method: String,
    /// Request host
    #[arg(long, default_value = "example.com")]
    host: String,
    /// Request header, as "Name: value"; can be repeated
    #[arg(short = 'H', long, value_parser = header)]
    header: Vec<(String, String)>,
    /// Request body
    #[arg(long, default_value = "")]
    body: String,
    /// Client IP address
    #[arg(long, default_value = "192.0.2.1")]
    source: IpAddr,
    /// The client uses TLS
    #[arg(long)]
    tls: bool,
    /// Claim of a verified JWT, as NAME=VALUE; can be repeated
    #[arg(long, value_parser = pair)]
    claim: Vec<(String, String)>,
    /// Entry of the shared table, as KEY=VALUE; can be repeated
    #[arg(long, value_parser = pair)]
    shared: Vec<(String, String)>,
    /// Every call to limit() is over the limit
    #[arg(long)]
    over_limit: bool,
    /// Body of the response to subrequests, as POOL=BODY; can be repeated. Subrequests to other pools fail
    #[arg(long, value_parser = pair)]
    subrequest: Vec<(String, String)>,
    /// Status of the responses to subrequests
    #[arg(long, default_value_t = 200)]
    subrequest_status: u16,
    /// Status of the member's response
    #[arg(long, default_value_t = 200)]
    response_status: u16,
    /// Header of the member's response; can be repeated
    #[arg(long, value_parser = header)]
    response_header: Vec<(String, String)>,
    /// Body of the member's response
    #[arg(long, default_value = "")]
    response_body: String,
    /// With a file: an entry of the script's parameters, as NAME=VALUE; can be repeated
    #[arg(long, value_parser = pair)]
    parameter: Vec<(String, String)>,
    /// With a file: one of the script's pools; can be repeated
    #[arg(long)]
    pool: Vec<String>,
    /// With a file: one of the script's regions; can be repeated
    #[arg(long)]
    region: Vec<String>,
}

impl Trial {
    pub(super) async fn run(self, context: &Context) -> Result<(), Failure> {
        let (name, test) = self.into_test()?;
        let report = context.client()?.test_script(&name, &test).await?;
        match context.output.is_json() {
            true => context.output.json(&report)?,
            false => context.output.print(render(&report).trim_end())?,
        }
        report.error.map_or(Ok(()), |error| Err(Failure::Unfinished(error.message)))
    }

    fn into_test(self) -> Result<(String, ScriptTest), Failure> {
        let (mut name, mut test) = (self.script, ScriptTest::default());
        if name.contains('/') || name.ends_with(".lua") || name.ends_with(".luau") {
            let mut spec = ScriptSpec::new(read(&name)?);
            spec.parameters = self.parameter.into_iter().collect();
            (spec.pools, spec.regions) = (self.pool, self.region);
            test.spec = Some(spec);
            name = name_of_file(&name);
        } else if !(self.parameter.is_empty() && self.pool.is_empty() && self.region.is_empty()) {
            return Err(Failure::Usage(
                "--parameter, --pool and --region need a script file".to_owned(),
            ));
        }
        let values = |pairs: Vec<(String, String)>| -> Map<String, Value> {
            pairs.into_iter().map(|(key, value)| (key, super::scalar(&value))).collect()
        };
        let (request, response) = (&mut test.request, &mut test.response);
        (request.method, request.host, request.path) = (self.method, self.host, self.path);
        (request.headers, request.body) = (headers(self.header), self.body);
        (response.status, response.body) = (self.response_status, self.response_body);
        response.headers = headers(self.response_header);
        (test.client.address, test.client.tls) = (self.source, self.tls);
        test.client.claims = Some(values(self.claim)).filter(|claims| !claims.is_empty());
        (test.shared, test.is_over_limit) = (values(self.shared), self.over_limit);
        for (pool, body) in self.subrequest {
            let reply: &mut SampleResponse = test.subrequests.entry(pool).or_default();
            (reply.status, reply.body) = (self.subrequest_status, body);
        }
        Ok((name, test))
    }
}

/// Reads at most one byte more than the server accepts.
fn read(path: &str) -> Result<String, Failure> {
    let mut bytes = Vec::new();
    let file = std::fs::File::open(path);
    file.and_then(|file| file.take(SCRIPT_SOURCE_MAX_BYTES as u64 + 1).read_to_end(&mut bytes))
        .map_err(|error| Failure::Usage(format!("cannot read {}: {error}", safe(path))))?;
    if bytes.len() > SCRIPT_SOURCE_MAX_BYTES {
        return Err(Failure::Usage(format!("{} is larger than 256 KiB", safe(path))));
    }
    String::from_utf8(bytes)
        .map_err(|_| Failure::Usage(format!("{} is not UTF-8; save it as UTF-8", safe(path))))
}

/// A valid resource name that is as close to the file's as possible, because errors start with it.
fn name_of_file(path: &str) -> String {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "._-".contains(c);
    let file = path.rsplit('/').next().unwrap_or_default().replace(|c| !is_allowed(c), "-");
    let name = file.trim_start_matches(|c: char| !c.is_ascii_alphanumeric());
    if name.is_empty() { "script".to_owned() } else { name.chars().take(63).collect() }
}

fn pair(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once('=').ok_or("expected NAME=VALUE")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn header(text: &str) -> Result<(String, String), String> {
    let (name, value) = text.split_once(':').ok_or("expected \"Name: value\"")?;
    Ok((name.trim().to_owned(), value.trim().to_owned()))
}

fn headers(list: Vec<(String, String)>) -> BTreeMap<String, String> {
    let mut all = BTreeMap::<String, String>::new();
    for (name, value) in list {
        all.entry(name).and_modify(|values| *values += &format!("\n{value}")).or_insert(value);
    }
    all
}

fn render(report: &ScriptTestReport) -> String {
    let mut text = String::new();
    for run in &report.handlers {
        text += &format!("{} ({} µs)\n", safe(&run.handler), run.time_us);
        run.actions.iter().for_each(|action| text += &format!("  {}\n", safe(action)));
    }
    if let Some(request) = &report.request {
        let line = format!("{} {}{}", request.method, request.host, request.path);
        text += &message("The member gets", &line, &request.headers, &request.body);
    }
    text + &match &report.response {
        Some(it) => message("The client gets", &it.status.to_string(), &it.headers, &it.body),
        None => "\nThe connection is closed.".to_owned(),
    }
}

fn message(title: &str, line: &str, headers: &BTreeMap<String, String>, body: &str) -> String {
    let mut lines = vec![line.to_owned()];
    for (name, values) in headers {
        lines.extend(values.split('\n').map(|value| format!("{name}: {value}")));
    }
    if !body.is_empty() {
        lines.extend([""].into_iter().chain(body.lines()).map(str::to_owned));
    }
    lines.iter().fold(format!("\n{title}:\n"), |text, line| text + &format!("  {}\n", safe(line)))
}

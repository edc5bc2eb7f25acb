//! The rows of the benchmark: what is asked for, how, and what must hold.

use anyhow::{Context, Result};

use super::content::{LARGE_PAGE, Page, SMALL_PAGE};
use crate::driver::browser::Protocol;

/// What a client speaks and which listener it uses.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Listener {
    /// HTTP/1.1; the load is the member too, as wherever HTTP/1.1 is compared that carries little.
    Direct,
    /// HTTP/1.1; the member is an nginx, as below.
    Plain,
    /// HTTP/1.1 over TLS 1.3.
    Tls,
    /// HTTP/2 over TLS 1.3.
    Http2,
    /// HTTP/3.
    Http3,
    /// HTTP/3, set up for large content.
    Http3Bulk,
    /// HTTP/1.1; the host is looked up among [`HOST_RULE_COUNT`].
    HostRules,
    /// HTTP/1.1; a cookie keeps the client at its member.
    Cookie,
    /// HTTP/1.1; every request is written to a log file.
    Logged,
    /// HTTP/1.1; a client's member is found by a field of its requests.
    ByHeader,
    /// HTTP/1.1; a client's member is found by its address.
    BySource,
    /// HTTP/1.1, set up for large content.
    Bulk,
    /// HTTP/1.1; responses come from the proxy's cache.
    Cache,
    /// HTTP/1.1; the proxy serves files itself.
    Static,
    /// HTTP/1.1; the proxy compresses the member's responses with gzip.
    Gzip,
    /// HTTP/1.1; a Lua script reads three headers and sets one.
    Script,
    /// A [whole site](super::whole_site) over HTTP/1.1 and HTTP/2.
    Site,
    /// The same over HTTP/3.
    SiteHttp3,
    /// A stream of bytes.
    Tcp,
    /// Datagrams.
    Udp,
}

impl Listener {
    pub(super) const ALL: [Self; 20] = [
        Self::Direct,
        Self::Plain,
        Self::Tls,
        Self::Http2,
        Self::Http3,
        Self::Http3Bulk,
        Self::HostRules,
        Self::Cookie,
        Self::Logged,
        Self::ByHeader,
        Self::BySource,
        Self::Bulk,
        Self::Cache,
        Self::Static,
        Self::Gzip,
        Self::Script,
        Self::Site,
        Self::SiteHttp3,
        Self::Tcp,
        Self::Udp,
    ];

    /// Its name in configurations.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Direct => "direct",
            Self::Plain => "plain",
            Self::Tls => "tls",
            Self::Http2 => "http2",
            Self::Http3 => "http3",
            Self::Http3Bulk => "http3-bulk",
            Self::HostRules => "rules",
            Self::Cookie => "cookie",
            Self::Logged => "logged",
            Self::ByHeader => "header",
            Self::BySource => "source",
            Self::Bulk => "bulk",
            Self::Cache => "cache",
            Self::Static => "static",
            Self::Gzip => "gzip",
            Self::Script => "script",
            Self::Site => "site",
            Self::SiteHttp3 => "site-http3",
            Self::Tcp => "tcp",
            Self::Udp => "udp",
        }
    }

    /// Whether it needs what released builds of Ballast lack: HTTP filters, sites or HTTP/3.
    pub(super) fn is_recent(self) -> bool {
        matches!(self, Self::Cache | Self::Static | Self::Gzip | Self::Script | Self::Site)
            || self.is_http3()
    }

    pub(super) fn has_sites(self) -> bool {
        matches!(self, Self::Site | Self::SiteHttp3)
    }

    pub(super) fn is_http3(self) -> bool {
        matches!(self, Self::Http3 | Self::Http3Bulk | Self::SiteHttp3)
    }

    pub(super) fn is_tls(self) -> bool {
        matches!(self, Self::Tls | Self::Http2 | Self::Site) || self.is_http3()
    }
}

/// Rules that choose by host, the one that is asked for the last of them.
pub(super) const HOST_RULE_COUNT: usize = 10_000;

/// The host of that rule.
pub(super) fn rule_host(number: usize) -> String {
    format!("host-{number}.example")
}

/// Clients that the requests to [`Listener::ByHeader`] come from.
pub(super) const USER_COUNT: usize = 10_000;

/// The field that names them.
pub(super) const USER_FIELD: &str = "X-User";

/// Who makes the load.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Generator {
    /// Our own, as fast as answers come, which it gives itself.
    Requests { connections: usize, closes: bool },
    /// Visits of 100 requests, as browsers make them.
    Browser(Protocol),
    /// wrk over 64 connections, as fast as answers come.
    Wrk { path: &'static str },
    /// The same, with a check of every response.
    Checked { page: Page },
    /// h2load over 8 connections of 16 streams.
    H2load,
    /// HTTP/3 over 8 connections of so many streams; 0 for a full handshake per request.
    Http3 { path: &'static str, streams: u32 },
    /// Handshakes, each with one request.
    Handshakes { resumed: bool },
    /// wrk over 8 connections, for content whose end need not be reached.
    Large { path: &'static str },
    /// Datagrams from 8 sockets, 8 under way from each.
    Datagrams,
}

/// What is compared: CPU time per unit of work, and how that is told in figures people know.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cost {
    /// Per request.
    Request,
    /// Per 10⁹ bytes of content.
    Gigabyte,
    /// The same, told as Gbit/s of content for a CPU's whole time.
    Bandwidth,
    /// Per datagram that was passed on, told as datagrams for a second of a CPU's time.
    Datagram,
}

impl Cost {
    /// The metric that is compared; less is better.
    pub(super) fn metric(self) -> &'static str {
        match self {
            Self::Request => "cpu_us_per_request",
            Self::Gigabyte | Self::Bandwidth => "cpu_ms_per_gb",
            Self::Datagram => "cpu_us_per_datagram",
        }
    }

    /// The metric that is shown, and its unit.
    pub(super) fn shown(self) -> (&'static str, &'static str) {
        match self {
            Self::Request => ("cpu_us_per_request", "µs CPU per request"),
            Self::Gigabyte => ("cpu_ms_per_gb", "ms CPU per GB"),
            Self::Bandwidth => ("gbit_per_cpu_s", "Gbit/s per core"),
            Self::Datagram => ("datagrams_per_cpu_s", "datagrams per CPU second"),
        }
    }
}

/// A row.
#[derive(Clone, Copy, Debug)]
pub(super) struct Scenario {
    pub(super) name: &'static str,
    pub(super) listener: Listener,
    pub(super) generator: Generator,
    pub(super) cost: Cost,
    /// The cost relative to the better peer, at most; none for rows that are measured and no more.
    pub(super) ratio_limit: Option<f64>,
    /// Whether it is also held to [`FLOOR_LIMIT`].
    pub(super) has_floor: bool,
    /// Whether system calls and context switches are looked at too.
    pub(super) is_close_up: bool,
}

const fn requests(connections: usize) -> Generator {
    Generator::Requests { connections, closes: false }
}

const KEEP_ALIVE: Generator = requests(64);

const fn row(name: &'static str, listener: Listener, generator: Generator) -> Scenario {
    let (cost, ratio_limit) = (Cost::Request, Some(1.0));
    Scenario { name, listener, generator, cost, ratio_limit, has_floor: false, is_close_up: false }
}

/// The most CPU time relative to a proxy that only copies bytes.
pub(super) const FLOOR_LIMIT: f64 = 1.1;

const fn plaintext(name: &'static str, listener: Listener, generator: Generator) -> Scenario {
    Scenario { has_floor: true, ..row(name, listener, generator) }
}

const fn encrypted(name: &'static str, listener: Listener, generator: Generator) -> Scenario {
    Scenario { ratio_limit: Some(0.65), ..row(name, listener, generator) }
}

const fn filtered(name: &'static str, listener: Listener, page: Page) -> Scenario {
    Scenario { ratio_limit: Some(0.9), ..row(name, listener, Generator::Checked { page }) }
}

const fn http3(
    name: &'static str,
    listener: Listener,
    path: &'static str,
    streams: u32,
) -> Scenario {
    Scenario { ratio_limit: Some(0.9), ..row(name, listener, Generator::Http3 { path, streams }) }
}

const fn measured(
    name: &'static str,
    listener: Listener,
    generator: Generator,
    cost: Cost,
) -> Scenario {
    Scenario { cost, ratio_limit: None, ..row(name, listener, generator) }
}

/// The smallest request on a kept connection.
pub(super) const BARE: Scenario = Scenario {
    ratio_limit: Some(0.9),
    is_close_up: true,
    ..plaintext("keep-alive", Listener::Direct, KEEP_ALIVE)
};

/// The row with this name.
pub(super) fn named(name: &str) -> Result<&'static Scenario> {
    SCENARIOS.iter().find(|it| it.name == name).with_context(|| format!("no row is called {name}"))
}

/// All rows.
pub(super) const SCENARIOS: [Scenario; 27] = [
    encrypted("site-http1", Listener::Site, Generator::Browser(Protocol::Http1)),
    encrypted("site-http2", Listener::Site, Generator::Browser(Protocol::Http2)),
    encrypted("site-http3", Listener::SiteHttp3, Generator::Browser(Protocol::Http3)),
    BARE,
    encrypted("tls-keep-alive", Listener::Tls, Generator::Wrk { path: "/" }),
    Scenario {
        ratio_limit: Some(0.9),
        ..plaintext(
            "close",
            Listener::Direct,
            Generator::Requests { connections: 64, closes: true },
        )
    },
    plaintext("body-16k", Listener::Plain, Generator::Wrk { path: "/16k" }),
    row("body-1m", Listener::Bulk, Generator::Wrk { path: "/1m" }),
    encrypted("http2", Listener::Http2, Generator::H2load),
    encrypted("tls-full", Listener::Tls, Generator::Handshakes { resumed: false }),
    encrypted("tls-resumed", Listener::Tls, Generator::Handshakes { resumed: true }),
    http3("http3", Listener::Http3, "/", 16),
    http3("http3-1m", Listener::Http3Bulk, "/1m", 1),
    http3("http3-handshake", Listener::Http3, "/", 0),
    row("host-rules", Listener::HostRules, KEEP_ALIVE),
    row("cookie", Listener::Cookie, KEEP_ALIVE),
    plaintext("access-log", Listener::Logged, KEEP_ALIVE),
    filtered("cache-hit", Listener::Cache, SMALL_PAGE),
    filtered("static-file", Listener::Static, SMALL_PAGE),
    filtered("gzip", Listener::Gzip, LARGE_PAGE),
    Scenario { ratio_limit: Some(0.85), ..row("script", Listener::Script, KEEP_ALIVE) },
    plaintext("many", Listener::Direct, requests(1_000)),
    measured("learned", Listener::ByHeader, KEEP_ALIVE, Cost::Request),
    measured("learned-source", Listener::BySource, KEEP_ALIVE, Cost::Request),
    measured("bandwidth", Listener::Bulk, Generator::Large { path: "/64m" }, Cost::Bandwidth),
    measured("tcp", Listener::Tcp, Generator::Large { path: "/64m" }, Cost::Gigabyte),
    measured("udp", Listener::Udp, Generator::Datagrams, Cost::Datagram),
];

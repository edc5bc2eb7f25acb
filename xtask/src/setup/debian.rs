//! Packages of the distribution: found by the program they bring, installed with apt-get where that is possible.

use std::process::Command;

use anyhow::{Result, bail};

use super::Purpose;
use crate::process::{self, Step};
use crate::workspace;

/// How the presence of a package is noticed.
enum Probe {
    /// This program is on `PATH`, wherever it came from.
    Program(&'static str),
    /// This file exists.
    File(&'static str),
}

/// A package, what needs it, and how to tell that it is there.
struct Package {
    name: &'static str,
    purpose: Purpose,
    probe: Probe,
}

const fn program(name: &'static str, purpose: Purpose, program: &'static str) -> Package {
    Package { name, purpose, probe: Probe::Program(program) }
}

const PACKAGES: &[Package] = &[
    // Links, and compiles the cryptography; rustup brings no C compiler.
    program("gcc", Purpose::Build, "cc"),
    // Compiles Luau.
    program("g++", Purpose::Build, "c++"),
    Package {
        name: "libc6-dev",
        purpose: Purpose::Build,
        probe: Probe::File("/usr/include/stdio.h"),
    },
    program("iproute2", Purpose::Lab, "ip"),
    program("util-linux", Purpose::Lab, "setpriv"),
    program("procps", Purpose::Lab, "ps"),
    program("iputils-ping", Purpose::Lab, "ping"),
    program("nftables", Purpose::Lab, "nft"),
    program("ethtool", Purpose::Lab, "ethtool"),
    program("curl", Purpose::Lab, "curl"),
    program("haproxy", Purpose::Bench, "haproxy"),
    program("nginx-light", Purpose::Bench, "nginx"),
    Package {
        name: "libnginx-mod-stream",
        purpose: Purpose::Bench,
        probe: Probe::File("/usr/lib/nginx/modules/ngx_stream_module.so"),
    },
    Package {
        name: "libnginx-mod-http-lua",
        purpose: Purpose::Bench,
        probe: Probe::File("/usr/lib/nginx/modules/ngx_http_lua_module.so"),
    },
    Package {
        name: "modsecurity-crs",
        purpose: Purpose::Bench,
        probe: Probe::File("/etc/modsecurity/crs/crs-setup.conf"),
    },
    program("fossil", Purpose::Test, "fossil"),
    program("wrk", Purpose::Bench, "wrk"),
    program("strace", Purpose::Bench, "strace"),
    program("valgrind", Purpose::Bench, "valgrind"),
    program("keepalived", Purpose::Bench, "keepalived"),
    program("iputils-arping", Purpose::Bench, "arping"),
    program("tcpdump", Purpose::Bench, "tcpdump"),
    Package { name: "frr", purpose: Purpose::Test, probe: Probe::File("/usr/lib/frr/vrrpd") },
    program("e2fsprogs", Purpose::Test, "mkfs.ext4"),
    Package {
        name: "libfaketime",
        purpose: Purpose::Test,
        probe: Probe::File("/usr/share/doc/libfaketime"),
    },
    program("etcd-server", Purpose::Bench, "etcd"),
    program("nghttp2-client", Purpose::Bench, "h2load"),
    // The server without its service.
    program("apache2-bin", Purpose::Test, "apache2"),
    program("slowhttptest", Purpose::Test, "slowhttptest"),
    program("ngtcp2-client", Purpose::Test, "gtlsclient"),
    // Makes environments for programs from PyPI.
    Package {
        name: "python3-venv",
        purpose: Purpose::Test,
        probe: Probe::File("/var/lib/dpkg/info/python3-venv.list"),
    },
    Package {
        name: "python3-pip",
        purpose: Purpose::Test,
        probe: Probe::File("/var/lib/dpkg/info/python3-pip.list"),
    },
    Package { name: "slapd", purpose: Purpose::Test, probe: Probe::File("/usr/sbin/slapd") },
    // The server and the client without the service.
    program("mariadb-server-core", Purpose::Test, "mariadb-install-db"),
    program("mariadb-client-core", Purpose::Test, "my_print_defaults"),
    Package {
        name: "postgresql",
        purpose: Purpose::Test,
        probe: Probe::File("/var/lib/dpkg/info/postgresql.list"),
    },
    program("redis-server", Purpose::Test, "redis-server"),
    Package {
        name: "python3-aiosmtpd",
        purpose: Purpose::Test,
        probe: Probe::File("/usr/lib/python3/dist-packages/aiosmtpd"),
    },
    Package {
        name: "php-fpm",
        purpose: Purpose::Test,
        probe: Probe::File("/var/lib/dpkg/info/php-fpm.list"),
    },
    program("uwsgi-plugin-python3", Purpose::Test, "uwsgi_python3"),
    program("gunicorn", Purpose::Test, "gunicorn"),
    Package {
        name: "python3-flask",
        purpose: Purpose::Test,
        probe: Probe::File("/usr/lib/python3/dist-packages/flask"),
    },
    program("pebble", Purpose::Test, "pebble"),
    program("knot", Purpose::Test, "knotd"),
    program("bird2", Purpose::Test, "bird"),
    program("unbound", Purpose::Test, "unbound"),
    program("bind9-dnsutils", Purpose::Test, "dig"),
    Package {
        name: "libmaxmind-db-writer-perl",
        purpose: Purpose::Test,
        probe: Probe::File("/var/lib/dpkg/info/libmaxmind-db-writer-perl.list"),
    },
    program("dnsperf", Purpose::Bench, "dnsperf"),
    Package {
        name: "knot-module-geoip",
        purpose: Purpose::Bench,
        probe: Probe::File("/var/lib/dpkg/info/knot-module-geoip.list"),
    },
    // The proxy without its service.
    program("tinyproxy-bin", Purpose::Test, "tinyproxy"),
    program("dpkg-dev", Purpose::Test, "dpkg-shlibdeps"),
    program("mmdebstrap", Purpose::Test, "mmdebstrap"),
    program("openssl", Purpose::Test, "openssl"),
    program("age", Purpose::Test, "age"),
    program("ansible-core", Purpose::Test, "ansible-playbook"),
    program("jq", Purpose::Test, "jq"),
    program("prometheus", Purpose::Test, "promtool"),
    program("python3", Purpose::Test, "python3"),
    Package {
        name: "python3-yaml",
        purpose: Purpose::Test,
        probe: Probe::File("/usr/lib/python3/dist-packages/yaml"),
    },
    program("chromium-headless-shell", Purpose::Test, "chromium-headless-shell"),
    program("firefox-esr", Purpose::Test, "firefox-esr"),
    Package {
        name: "fonts-noto-cjk",
        purpose: Purpose::Test,
        probe: Probe::File("/usr/share/fonts/opentype/noto/NotoSansCJK-Regular.ttc"),
    },
    program("qemu-system-x86", Purpose::All, "qemu-system-x86_64"),
    program("kmod", Purpose::All, "modprobe"),
    // The package `busybox` has the same program, which needs libraries.
    Package {
        name: "busybox-static",
        purpose: Purpose::All,
        probe: Probe::File("/var/lib/dpkg/info/busybox-static.list"),
    },
];

/// A daemon that its package starts at once and at every boot; the suites start their own.
struct Service {
    package: &'static str,
    /// What init calls it.
    name: &'static str,
    /// A process that shows that it runs.
    process: &'static str,
}

const SERVICES: &[Service] = &[
    Service { package: "containerd", name: "containerd", process: "containerd" },
    Service { package: "haproxy", name: "haproxy", process: "haproxy" },
    Service { package: "nginx-light", name: "nginx", process: "nginx" },
    Service { package: "etcd-server", name: "etcd", process: "etcd" },
    Service { package: "keepalived", name: "keepalived", process: "keepalived" },
    Service { package: "slapd", name: "slapd", process: "slapd" },
    Service { package: "postgresql", name: "postgresql", process: "postgres" },
    Service { package: "redis-server", name: "redis-server", process: "redis-server" },
    Service { package: "knot", name: "knot", process: "knotd" },
    Service { package: "bird2", name: "bird", process: "bird" },
    Service { package: "unbound", name: "unbound", process: "unbound" },
    Service { package: "prometheus", name: "prometheus", process: "prometheus" },
    // zebra and the others are started by it, and again when they end.
    Service { package: "frr", name: "frr", process: "watchfrr" },
];

/// Installs the packages that `purpose` needs and that are missing.
pub(super) fn install(purpose: Purpose) -> Result<()> {
    install_missing(|package| package.purpose <= purpose)
}

/// Installs those of these packages that are missing.
pub(crate) fn install_programs(names: &[&str]) -> Result<()> {
    install_missing(|package| names.contains(&package.name))
}

fn install_missing(is_wanted: impl Fn(&Package) -> bool) -> Result<()> {
    let missing = PACKAGES.iter().filter(|package| is_wanted(package) && !package.is_there());
    install_packages(&missing.map(|package| package.name).collect::<Vec<_>>())
}

/// Fetches the lists of packages, where that is possible.
pub(crate) fn update_lists() -> Option<()> {
    let log = workspace::root().join("target/xtask/apt-update.log");
    process::run_logged(apt(privilege()?).args(["-q", "update"]), &log).ok()
}

/// The first of these packages that the distribution offers.
pub(crate) fn first_known(packages: &[String]) -> Option<&str> {
    // Machines without a list of packages know none.
    update_lists()?;
    let is_known = |package: &&String| {
        process::succeeds(Command::new("apt-cache").args(["show", "--quiet", package]))
    };
    packages.iter().find(is_known).map(String::as_str)
}

/// Installs those of the packages that are not installed yet.
pub(crate) fn require(names: &[&str]) -> Result<()> {
    let is_missing = |name: &&str| {
        let status =
            process::output(Command::new("dpkg-query").args(["-Wf${db:Status-Status}", name]));
        !status.is_ok_and(|it| it == "installed")
    };
    install_packages(&names.iter().copied().filter(is_missing).collect::<Vec<_>>())
}

/// Installs packages by name, or says how to do it by hand.
pub(crate) fn install_packages(names: &[&str]) -> Result<()> {
    if names.is_empty() {
        return Ok(());
    }
    let list = names.join(" ");
    if process::find("apt-get").is_none() {
        bail!("missing: {list} (names of Debian packages). Install them by hand, then try again.");
    }
    let Some(prefix) = privilege() else {
        bail!(
            "missing: {list}. Neither root nor passwordless sudo here; install them by hand:\n    \
             sudo apt-get update && sudo apt-get install --no-install-recommends {list}"
        );
    };
    let running_before: Vec<bool> = SERVICES.iter().map(|s| is_running(s.process)).collect();
    let step = Step::start(format!("Debian packages: {list}"));
    let logs = workspace::root().join("target/xtask");
    process::run_logged(apt(prefix).args(["-q", "update"]), &logs.join("apt-update.log"))?;
    let result = process::run_logged(
        apt(prefix)
            .args(["-q", "install", "--yes", "--no-install-recommends"])
            .args(["-o", "Dpkg::Options::=--force-confold", "-o", "Dpkg::Use-Pty=0"])
            .args(names),
        &logs.join("apt-install.log"),
    );
    for (service, was_running) in SERVICES.iter().zip(running_before) {
        if names.contains(&service.package) && !was_running {
            retire(prefix, service);
        }
    }
    result?;
    step.done();
    Ok(())
}

/// Stops a daemon that only its installation started, and keeps the next boot from starting it.
fn retire(prefix: &[&str], service: &Service) {
    if is_running(service.process) {
        eprintln!("  stopping the {} that its package started", service.name);
        process::succeeds(privileged(prefix, "service").args([service.name, "stop"]));
    }
    process::succeeds(privileged(prefix, "update-rc.d").args([service.name, "disable"]));
}

impl Package {
    fn is_there(&self) -> bool {
        match self.probe {
            Probe::Program(program) => process::find(program).is_some(),
            Probe::File(file) => std::path::Path::new(file).exists(),
        }
    }
}

/// Whether this user may do everything.
pub(crate) fn is_root() -> bool {
    process::output(Command::new("id").arg("-u")).is_ok_and(|uid| uid.trim() == "0")
}

/// What to put before a command that needs root: nothing, `sudo -n`, or `None` if neither works.
fn privilege() -> Option<&'static [&'static str]> {
    if is_root() {
        return Some(&[]);
    }
    process::find("sudo")?;
    if process::succeeds(Command::new("sudo").args(["-n", "true"])) {
        return Some(&["sudo", "-n"]);
    }
    // A person at the terminal can be asked for the password; a script cannot.
    if std::io::IsTerminal::is_terminal(&std::io::stdin()) {
        eprintln!("  sudo asks for your password to install packages");
        if Command::new("sudo").arg("-v").status().is_ok_and(|status| status.success()) {
            return Some(&["sudo", "-n"]);
        }
    }
    None
}

fn privileged(prefix: &[&str], program: &str) -> Command {
    match prefix.split_first() {
        None => Command::new(program),
        Some((first, rest)) => {
            let mut command = Command::new(first);
            command.args(rest).arg(program);
            command
        }
    }
}

fn apt(prefix: &[&str]) -> Command {
    let mut command = privileged(prefix, "env");
    command.args(["DEBIAN_FRONTEND=noninteractive", "apt-get"]);
    command
}

fn is_running(daemon: &str) -> bool {
    // /proc rather than pgrep: procps may be among what is missing.
    std::fs::read_dir("/proc").into_iter().flatten().flatten().any(|entry| {
        std::fs::read_to_string(entry.path().join("comm")).is_ok_and(|comm| comm.trim() == daemon)
    })
}

//! `cargo xtask`: sets up, builds, shows, tests, checks and measures Ballast.
//!
//! It stays light so that it compiles in seconds: what needs Ballast's own crates (lab, demo,
//! benchmarks) is a binary under `tests/` that is built first and then run.

use std::path::PathBuf;
use std::process::ExitCode;

use anyhow::Result;
use clap::{Parser, Subcommand};
use unicode_ident as _;

mod bench;
mod build;
mod chaos;
mod check;
mod compare;
mod console;
mod demo;
mod discovery;
mod fnv;
mod fuzz;
mod kubernetes;
mod layout;
mod manual_site;
mod package;
mod portable;
mod process;
mod reproduce;
mod setup;
mod stamp;
mod sweep;
mod test;
mod vm;
mod workspace;
mod xdp;

use crate::build::Profile;
use crate::setup::Purpose;

#[derive(Parser)]
#[command(
    name = "cargo xtask",
    about = "Sets up, builds, shows, tests, checks and measures Ballast"
)]
struct Arguments {
    #[command(subcommand)]
    command: Task,
}

#[derive(Subcommand)]
enum Task {
    /// Install what is missing for everything below; fast when nothing is.
    Setup {
        /// Also the tools that only maintainers need (cargo-deny).
        #[arg(long)]
        all: bool,
    },
    /// Build the console, then ballastd, ballastctl and ballast-sidecar; `--profile dist` is what is shipped.
    Build {
        /// Cargo profile: dev, release or dist.
        #[arg(long, default_value = "release")]
        profile: Profile,
    },
    /// Update the committed console if its sources have changed; do this once, before you submit your commits.
    Console,
    /// Update the committed site of the manual if `docs` has changed; do this once, before you submit your commits.
    Manual,
    /// Build the committed program for the kernel anew, where its sources have changed; `fix` does so too.
    Xdp,
    /// Rebuild the committed console and XDP object from source, and compare them byte for byte.
    Reproduce {
        /// Skip what this machine has reproduced before from the same inputs.
        #[arg(long)]
        changed: bool,
    },
    /// Pack what users install: a Debian package, an RPM, and an archive for other distributions.
    Dist {
        /// Cargo profile: what is shipped is dist.
        #[arg(long, default_value = "dist")]
        profile: Profile,
        /// Install the package in a bare Debian and the RPM with glibc 2.28, and serve with them; as root.
        #[arg(long = "try")]
        try_out: bool,
        /// Also build an OCI image with ballastd, ballastctl and the Kubernetes controller.
        #[arg(long)]
        image: bool,
        /// Also build the VM image, as qcow2 and OVA; as root.
        #[arg(long)]
        appliance: bool,
    },
    /// Build everything that users download, with checksums, an SBOM and third-party licenses; as root.
    Release(package::release::Options),
    /// Restore a scheduled backup from a real S3-compatible server; as root.
    S3,
    /// Test service discovery against a real Consul, Docker and Podman; as root.
    Discovery,
    /// Pack programs that are built already, for suites that install them.
    #[command(hide = true)]
    Pack {
        /// Where ballastd and ballastctl lie.
        programs: PathBuf,
        /// Where the package and the archive go; what lies there is removed.
        folder: PathBuf,
    },
    /// Start a cluster in a lab and send traffic through it.
    Demo {
        /// Run the script, report, and exit 0 only if nothing was lost that should not be.
        #[arg(long)]
        check: bool,
        /// Use loopback addresses instead of network namespaces, even as root.
        #[arg(long)]
        loopback: bool,
    },
    /// Install the package of the development build in a bare Debian, for the test of the package.
    #[command(hide = true)]
    TryPackage,
    /// Build the clients of released versions, for the test that runs them.
    #[command(hide = true)]
    ReleasedClients,
    /// Run the unit, simulation and in-process tests, and an end-to-end test of each capability.
    Test(test::Options),
    /// Compare the traffic of HAProxy or nginx with that of the imported configuration; as root.
    Compare {
        /// The product that the files are for.
        #[arg(value_parser = ["haproxy", "nginx"])]
        product: String,
        /// The configurations. Separate the files of one configuration with commas.
        #[arg(required = true)]
        configurations: Vec<String>,
    },
    /// Test the Kubernetes controller against a real API server.
    Conformance {
        /// A checkout of kubernetes-sigs/gateway-api v1.6.1, for its CRDs and manifests.
        gateway_api: PathBuf,
        /// Only the cases whose names contain one of these.
        cases: Vec<String>,
    },
    /// Test the image with Compose, and the Helm chart on real kubelets; as root.
    Containers(kubernetes::containers::Options),
    /// Tests in QEMU: layer 4 on real drivers, VLANs, bonds and tunnels, and the appliance; as root.
    Vm {
        /// Run only these tests.
        #[arg(long, value_parser = ["devices", "appliance"])]
        only: Option<String>,
        /// Test the appliance of this Debian package, instead of making a release build.
        #[arg(long)]
        package: Option<PathBuf>,
        /// Another kernel's package, such as linux-image-6.12.122+deb12-amd64; implies `--only devices`.
        #[arg(long)]
        kernel: Option<String>,
    },
    /// Read-only checks: format, lints, tidiness, licences, OpenAPI drift, dead links.
    Check,
    /// The writing twin of `check`.
    Fix {
        /// Only rewrite the OpenAPI document, the Ansible collection and the manual.
        #[arg(long)]
        generated: bool,
    },
    /// Measure: l4, l7, cache, waf, autopilot, mesh, dns, routing, kubernetes, propagation, idle, failover, saturation, scale, sites, write, console or profile.
    Bench {
        /// Which benchmark.
        #[arg(value_parser = ["l4", "l7", "cache", "waf", "autopilot", "mesh", "dns", "routing", "kubernetes", "propagation", "idle", "failover", "saturation", "scale", "sites", "write", "console", "profile"])]
        name: String,
        /// How many alternated rounds (or measurements, where there is no peer).
        #[arg(long)]
        rounds: Option<u32>,
        /// Where to write the result as JSON.
        #[arg(long)]
        json: Option<PathBuf>,
        /// Exit 1 when a bar does not hold.
        #[arg(long)]
        check: bool,
        /// Passed on to the benchmark, e.g. `-- --only sigkill --interval 100`.
        #[arg(last = true)]
        more: Vec<String>,
    },
    /// Look for inputs that break what strangers feed: see `fuzz/`.
    Fuzz {
        /// One of `fuzz/fuzz_targets`; all without it.
        target: Option<String>,
        /// For how long each, in seconds.
        #[arg(long, default_value_t = 60)]
        seconds: u32,
        /// Add to the corpus, which the tests replay, what leads somewhere new.
        #[arg(long)]
        keep: bool,
    },
    /// What `test` does for minutes, for hours: soak, leaders that fail, SIGKILL, properties, fuzzing.
    Sweep {
        /// How long the soak takes, then leaders that fail, then the fuzzing, in minutes each.
        #[arg(long, default_value_t = 120, value_parser = clap::value_parser!(u32).range(1..=10_080))]
        minutes: u32,
        /// How often nodes are killed; a round takes some seconds.
        #[arg(long, default_value_t = 1_000)]
        kill_rounds: u32,
    },
    /// Inject random faults into real clusters, and check what clients and the status show; as root.
    #[command(disable_help_flag = true)]
    Chaos {
        /// `--seed N`, `--layout L`, `--mode M`, `--faults N`, `--jobs N`; `--help` lists all options.
        #[arg(allow_hyphen_values = true)]
        options: Vec<String>,
    },
    /// Namespaces to try things in by hand.
    Lab {
        #[command(subcommand)]
        action: LabAction,
    },
}

#[derive(Subcommand)]
enum LabAction {
    /// Start a lab with two traffic nodes, a witness, three origins and a client.
    Up,
    /// Remove it.
    Down,
    /// Say what is up.
    Status,
}

fn main() -> ExitCode {
    match perform(Arguments::parse().command) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            eprintln!("✗ {error:#}");
            ExitCode::FAILURE
        }
    }
}

fn perform(task: Task) -> Result<()> {
    match task {
        Task::Setup { all } => setup::run(if all { Purpose::All } else { Purpose::Test }),
        Task::Build { profile } => {
            // What is shipped is laid out by what it does under load, which takes the loads.
            let shipped = profile == Profile::Dist;
            setup::run(if shipped { Purpose::Bench } else { Purpose::Build })?;
            build::run(profile)
        }
        Task::Console => console::commit(),
        Task::Manual => manual_site::commit(),
        Task::Xdp => xdp::build(),
        Task::Reproduce { changed } => reproduce::run(changed),
        Task::Dist { profile, try_out, image, appliance } => {
            dist(profile, [try_out, image, appliance])
        }
        Task::Release(options) => package::release::run(&options),
        Task::Discovery => discovery::run(),
        Task::S3 => package::appliance::test_bucket(),
        Task::Pack { programs, folder } => {
            package::pack(&package::programs_in(&programs), &folder, package::Packing::Quick)
                .map(drop)
        }
        Task::Demo { check, loopback } => demo::run(check, loopback),
        Task::TryPackage => package::try_development_build(),
        Task::ReleasedClients => test::released::build(),
        Task::Test(options) => test::run(&options),
        Task::Compare { product, configurations } => compare::run(&product, &configurations),
        Task::Conformance { gateway_api, cases } => kubernetes::conformance(&gateway_api, &cases),
        Task::Containers(options) => kubernetes::containers::run(options),
        Task::Vm { only, package, kernel } => match only.as_deref() {
            Some("appliance") => package::appliance::test(package),
            None if kernel.is_none() => {
                vm::run(None).and_then(|()| package::appliance::test(package))
            }
            _ => vm::run(kernel.as_deref()),
        },
        Task::Check => check::run(),
        Task::Fix { generated: true } => check::generate(),
        Task::Fix { generated: false } => check::fix(),
        Task::Bench { name, rounds, json, more, .. } if name == "kubernetes" => {
            anyhow::ensure!(json.is_none(), "this benchmark has no JSON output");
            kubernetes::bench(rounds, &more)
        }
        Task::Bench { name, rounds, json, check, more } => {
            bench::run(&name, rounds, json.as_deref(), check, &more)
        }
        Task::Fuzz { target, seconds, keep } => fuzz::run(target.as_deref(), seconds, keep),
        Task::Sweep { minutes, kill_rounds } => sweep::run(minutes, kill_rounds),
        Task::Chaos { options } => chaos::run(&options),
        Task::Lab { action } => demo::lab(match action {
            LabAction::Up => "up",
            LabAction::Down => "down",
            LabAction::Status => "status",
        }),
    }
}

fn dist(profile: Profile, [try_out, image, appliance]: [bool; 3]) -> Result<()> {
    anyhow::ensure!(!appliance || setup::debian::is_root(), "building the appliance needs root");
    setup::run(if profile == Profile::Dist { Purpose::Bench } else { Purpose::Build })?;
    let package = package::run(profile)?;
    if image {
        package::image(profile, &package)?;
    }
    if appliance {
        package::appliance::build(&package)?;
    }
    if try_out && profile == Profile::Dist && build::is_portable() {
        package::rpm::try_out(&package)?;
    }
    if try_out { package::try_out(&package) } else { Ok(()) }
}

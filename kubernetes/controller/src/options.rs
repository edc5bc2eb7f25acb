//! The command line.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;

use anyhow::{Context, Result, anyhow, bail, ensure};
use ballast_client::Trust;
use ballast_kubernetes::{CONTROLLER, Settings, parse_range};
use clap::Parser;

/// Serves the Gateways, Ingresses and LoadBalancer Services of a Kubernetes cluster with Ballast
#[derive(Debug, Parser)]
#[command(version, args_conflicts_with_subcommands = true, subcommand_negates_reqs = true)]
pub(crate) struct CommandLine {
    #[command(subcommand)]
    pub(crate) command: Option<Command>,
    #[command(flatten)]
    pub(crate) options: Option<Options>,
}

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    Check(crate::check::Options),
}

#[derive(Debug, clap::Args)]
pub(crate) struct Options {
    /// API URLs of the Ballast nodes, separated by commas
    #[arg(long, required = true, value_delimiter = ',')]
    pub(crate) url: Vec<String>,
    /// File with an editor token whose scope is ballast.lb/controller=NAME
    #[arg(long)]
    pub(crate) token_file: PathBuf,
    /// SHA-256 fingerprint of the API's CA [default: the system's CAs]
    #[arg(long, conflicts_with = "ca_file")]
    ca_fingerprint: Option<String>,
    /// PEM file with the API's CA
    #[arg(long)]
    ca_file: Option<PathBuf>,
    /// Floating addresses to assign, such as 192.0.2.10-192.0.2.19,2001:db8::10/124
    #[arg(long, required = true, value_delimiter = ',')]
    addresses: Vec<String>,
    /// Addresses for the objects that ask for this pool, such as internal=10.0.0.10-10.0.0.19. Can be repeated
    #[arg(long, value_name = "NAME=ADDRESSES")]
    address_pool: Vec<String>,
    /// Refuse ExternalName Services as the backends of Ingresses
    #[arg(long)]
    no_external_names: bool,
    /// Give new addresses to objects whose addresses are no longer in --addresses
    #[arg(long)]
    pub(crate) reassign_addresses: bool,
    /// TCP ports to refuse, because daemons on the Ballast nodes listen on them on all addresses
    #[arg(long, value_name = "PORT", value_delimiter = ',')]
    reserved_ports: Vec<u16>,
    /// Prefix and label of the resources. Controllers that share a Ballast cluster need different names
    #[arg(long, default_value = "kubernetes")]
    name: String,
    /// The controller name in GatewayClasses and IngressClasses, and the loadBalancerClass
    #[arg(long, default_value = CONTROLLER)]
    controller_name: String,
    /// Send traffic to node ports, if the Ballast nodes have no route to pods
    #[arg(long)]
    pub(crate) node_ports: bool,
    /// Also serve LoadBalancer Services without a loadBalancerClass
    #[arg(long)]
    default_load_balancer: bool,
    /// Link from the console to a dashboard, with {plural}, {namespace} and {name}
    #[arg(long)]
    source_url: Option<String>,
    /// Elect a leader with this Lease, so that several replicas can run
    #[arg(long)]
    pub(crate) lease: Option<String>,
    /// Serve /healthz, /readyz and /metrics on this address, such as [::]:8080
    #[arg(long)]
    pub(crate) listen: Option<SocketAddr>,
}

impl Options {
    pub(crate) fn settings(&self) -> Result<Settings> {
        let is_plain = self.name.chars().all(|it| it.is_ascii_alphanumeric() || it == '-')
            && !self.name.starts_with('-');
        ensure!(
            is_plain && (1..=32).contains(&self.name.len()),
            "--name must be 1 to 32 letters, digits or hyphens"
        );
        let mut addresses = ranges("--addresses", self.addresses.iter().map(String::as_str))?;
        let mut address_pools = BTreeMap::<_, BTreeSet<_>>::new();
        for text in &self.address_pool {
            let (name, list) = text
                .split_once('=')
                .with_context(|| format!("--address-pool {text}: expected NAME=ADDRESSES"))?;
            let own = ranges("--address-pool", list.split(','))?;
            if let Some(shared) = own.intersection(&addresses).next() {
                bail!("--address-pool {name}: {shared} is also in --addresses or in another pool");
            }
            addresses.extend(&own);
            address_pools.entry(name.to_owned()).or_default().extend(own);
        }
        Ok(Settings {
            name: self.name.clone(),
            class: self.controller_name.clone(),
            addresses: addresses.into_iter().collect(),
            address_pools,
            refuses_external_names: self.no_external_names,
            fallback_certificate: Some(self_signed()?),
            uses_node_ports: self.node_ports,
            reserved_ports: self.reserved_ports.clone(),
            is_default_load_balancer: self.default_load_balancer,
            source_url: self.source_url.clone(),
        })
    }

    pub(crate) fn trust(&self) -> Result<Trust> {
        Ok(match &self.ca_file {
            Some(path) => Trust::CaPem(read(path)?),
            None => self.ca_fingerprint.clone().map_or(Trust::System, Trust::CaFingerprint),
        })
    }
}

fn ranges<'a>(option: &str, list: impl Iterator<Item = &'a str>) -> Result<BTreeSet<IpAddr>> {
    let ranges =
        list.map(|text| parse_range(text).map_err(|why| anyhow!("{option} {text}: {why}")));
    Ok(ranges.collect::<Result<Vec<_>>>()?.into_iter().flatten().collect())
}

/// A new certificate that no client trusts, and its key.
pub(crate) fn self_signed() -> Result<[String; 2]> {
    let mut parameters = rcgen::CertificateParams::new(["ingress.invalid".to_owned()])?;
    parameters.distinguished_name.push(rcgen::DnType::CommonName, "No certificate for this host");
    let key = rcgen::KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?;
    Ok([parameters.self_signed(&key)?.pem(), key.serialize_pem()])
}

pub(crate) fn read(path: &std::path::Path) -> Result<String> {
    let text =
        std::fs::read_to_string(path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(text.trim_start_matches('\u{feff}').trim().to_owned())
}

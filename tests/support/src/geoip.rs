//! Writes GeoIP databases with MaxMind's own writer.

use std::fs::OpenOptions;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use anyhow::{Context, Result};
use serde_json::Value;

use crate::node::Node;
use crate::process;

const WRITER: &str = r#"
use JSON::PP; use MaxMind::DB::Writer::Tree;
my %types = (latitude => 'double', longitude => 'double', autonomous_system_number => 'uint32');
my $tree = MaxMind::DB::Writer::Tree->new(
    ip_version => 6, record_size => 28, database_type => 'Lab', languages => ['en'], description => {en => 'Lab'},
    remove_reserved_networks => 0, alias_ipv6_to_ipv4 => 1,
    map_key_type_callback => sub { $types{$_[0]} // (ref $_[1] ? 'map' : 'utf8_string') });
open my $input, '<', $ARGV[0] or die $!;
my $records = decode_json(do { local $/; <$input> });
$tree->insert_network($_, $records->{$_}) for sort keys %$records;
open my $output, '>:raw', $ARGV[1] or die $!;
$tree->write_tree($output);
"#;

/// Writes a database with `records`, an object whose keys are networks.
///
/// # Errors
/// When the writer is not installed.
pub async fn write(path: &Path, records: &Value) -> Result<()> {
    let input = path.with_extension("json");
    std::fs::write(&input, records.to_string())?;
    let mut perl = Command::new("perl");
    perl.args(["-e", WRITER]).args([&input, path]);
    let written = process::run(perl, Duration::from_secs(120)).await;
    written.map(drop).context("MaxMind::DB::Writer (Debian package libmaxmind-db-writer-perl)")
}

/// Adds `databases` to a node's configuration file, and reloads the node. Returns the new process ID.
///
/// # Errors
/// When the reload fails.
pub async fn load(node: &mut Node, databases: &[PathBuf]) -> Result<u32> {
    let mut file = OpenOptions::new().append(true).open(node.config())?;
    writeln!(file, "\n[geoip]\ndatabases = {}", serde_json::to_string(databases)?)?;
    node.upgrade(Duration::from_secs(60)).await
}

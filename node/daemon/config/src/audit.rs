//! The `[audit]` section of `node.toml`: where the audit trail is exported to.

use std::path::PathBuf;

use serde::Deserialize;

/// The section as written in the file.
#[derive(Clone, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct AuditSection {
    syslog: String,
    syslog_ca_file: Option<PathBuf>,
    syslog_certificate_file: Option<PathBuf>,
    syslog_private_key_file: Option<PathBuf>,
}

/// A syslog receiver.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SyslogReceiver {
    /// The transport protocol.
    pub transport: SyslogTransport,
    /// Its name or address.
    pub host: String,
    /// Its port.
    pub port: u16,
    /// The CA certificates that verify its certificate. `None` uses the system's trust store.
    pub ca_file: Option<PathBuf>,
    /// The files of the client certificate and its key, for mutual TLS.
    pub client_certificate: Option<(PathBuf, PathBuf)>,
}

/// The transport protocol for syslog.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SyslogTransport {
    /// RFC 6587, with octet-counting framing.
    Tcp,
    /// RFC 5425.
    Tls,
    /// RFC 5426.
    Udp,
}

impl AuditSection {
    pub(super) fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        let receiver = self.receiver();
        if !self.syslog.is_empty() && receiver.is_none() {
            let why = "must be udp:HOST:PORT, tcp:HOST:PORT or tls:HOST:PORT";
            faults.push(format!("audit.syslog: {why}"));
        }
        let is_tls = receiver.is_some_and(|it| it.transport == SyslogTransport::Tls);
        if self.syslog_ca_file.is_some() && !is_tls {
            faults.push("audit.syslog_ca_file: requires tls: in audit.syslog".into());
        }
        if self.syslog_certificate_file.is_some() != self.syslog_private_key_file.is_some() {
            let keys = "audit.syslog_certificate_file and audit.syslog_private_key_file";
            faults.push(format!("{keys}: must be set together"));
        } else if self.syslog_certificate_file.is_some() && !is_tls {
            faults.push("audit.syslog_certificate_file: requires tls: in audit.syslog".into());
        }
        faults
    }

    /// Returns `None` if the export is disabled or the setting is invalid.
    pub(super) fn receiver(&self) -> Option<SyslogReceiver> {
        let (transport, address) = self.syslog.split_once(':')?;
        let transport = match transport {
            "tcp" => SyslogTransport::Tcp,
            "tls" => SyslogTransport::Tls,
            "udp" => SyslogTransport::Udp,
            _ => return None,
        };
        let (host, port) = address.rsplit_once(':')?;
        let port = port.parse::<u16>().ok().filter(|port| *port != 0)?;
        let host = host.trim_start_matches('[').trim_end_matches(']').to_owned();
        let ca_file = self.syslog_ca_file.clone();
        let client_certificate =
            self.syslog_certificate_file.clone().zip(self.syslog_private_key_file.clone());
        (!host.is_empty()).then_some(SyslogReceiver {
            transport,
            host,
            port,
            ca_file,
            client_certificate,
        })
    }
}

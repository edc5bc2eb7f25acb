//! Where the access log is written.

use ballast_telemetry::access_log::{LogFormat, SyslogAddress, SyslogTarget};
use ballast_telemetry::{AccessLogOptions, AccessLogSink};

/// The socket of the machine's own syslog daemon.
pub(crate) const LOCAL_SYSLOG: &str = "/dev/log";

/// No log.
pub fn off() -> AccessLogOptions {
    AccessLogOptions { sink: AccessLogSink::Off, format: LogFormat::Json, rotation: None }
}

/// A log of JSON that goes to `setting`.
pub fn access_log_to(setting: &str) -> AccessLogOptions {
    let sink = sink(setting, 0, "").unwrap_or(AccessLogSink::Off);
    AccessLogOptions { sink, ..off() }
}

/// Parses a destination. `facility` and the host name `name` apply only to syslog.
pub fn sink(setting: &str, facility: u8, name: &str) -> Result<AccessLogSink, String> {
    let target = |address| {
        AccessLogSink::Syslog(SyslogTarget { address, facility, hostname: name.to_owned() })
    };
    Ok(match setting {
        "" => AccessLogSink::Off,
        "-" | "stderr" => AccessLogSink::Stderr,
        "stdout" => AccessLogSink::Stdout,
        "syslog" => target(SyslogAddress::Local(LOCAL_SYSLOG.into())),
        _ => match setting.strip_prefix("syslog:") {
            Some(path) if path.starts_with('/') => target(SyslogAddress::Local(path.into())),
            Some(address) => match address.parse() {
                Ok(address) => target(SyslogAddress::Udp(address)),
                Err(_) => {
                    return Err(format!(
                        "{address:?} must be an absolute path or an IP address with a port"
                    ));
                }
            },
            None => AccessLogSink::File(setting.into()),
        },
    })
}

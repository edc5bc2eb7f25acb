//! The access log's keys of a node's file.

use ballast_telemetry::access_log::syslog::facility;
use ballast_telemetry::access_log::{LogFormat, Rotation};
use ballast_telemetry::{AccessLogOptions, AccessLogSink};
use ballastd_process::access_log::sink;

use super::LogSection;

/// The most recent requests that a node can keep.
const RECENT_MAX_COUNT: usize = 65_536;
/// Largest size at which a file is put aside, in MiB (1 TiB).
const MAX_MIB_MAX: u64 = 1_048_576;
/// Most files that are kept.
const KEPT_MAX_COUNT: u32 = 1_000;

impl LogSection {
    /// How requests are logged on the node of that name.
    ///
    /// # Errors
    /// Each fault, with its key.
    pub(super) fn access_log(&self, name: &str) -> Result<AccessLogOptions, Vec<String>> {
        let mut faults = Vec::new();
        let number = facility(&self.access_log_facility).unwrap_or_else(|| {
            faults.push(format!(
                "log.access_log_facility: {:?} is not a syslog facility; use one from kern to \
                 local7 (RFC 5424)",
                self.access_log_facility
            ));
            0
        });
        let sink = sink(&self.access_log, number, name).unwrap_or_else(|fault| {
            faults.push(format!("log.access_log: {fault}"));
            AccessLogSink::Off
        });
        let format = LogFormat::parse(&self.access_log_format).unwrap_or_else(|error| {
            faults.push(format!("log.access_log_format: {error}"));
            LogFormat::Json
        });
        if self.access_log_max_mib > MAX_MIB_MAX {
            faults.push(format!("log.access_log_max_mib: must be at most {MAX_MIB_MAX}"));
        }
        if self.access_log_kept_count > KEPT_MAX_COUNT {
            faults.push(format!("log.access_log_kept_count: must be at most {KEPT_MAX_COUNT}"));
        }
        if self.recent_request_count > RECENT_MAX_COUNT {
            faults.push(format!("log.recent_request_count: must be at most {RECENT_MAX_COUNT}"));
        }
        if !faults.is_empty() {
            return Err(faults);
        }
        let rotation = (self.access_log_max_mib > 0).then_some(Rotation {
            max_bytes: self.access_log_max_mib * 1024 * 1024,
            kept_count: self.access_log_kept_count,
        });
        Ok(AccessLogOptions { sink, format, rotation })
    }
}

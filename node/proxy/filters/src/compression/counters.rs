//! The compression metrics of a node.

use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use ballast_model::spec::filters::compression::ContentCoding;
use ballast_telemetry::prometheus::{Metrics, families};

type ByCoding = [AtomicU64; ContentCoding::ALL.len()];

/// What all workers have compressed. A response is counted once, when its body ends.
#[derive(Debug, Default)]
pub struct CompressionCounters {
    responses: ByCoding,
    input_bytes: ByCoding,
    output_bytes: ByCoding,
    skipped: AtomicU64,
}

impl CompressionCounters {
    /// Writes the `ballast_compression_*` metrics.
    pub fn write_metrics(&self, metrics: &mut Metrics) {
        for (description, counters) in [
            (families::COMPRESSION_RESPONSES_TOTAL, &self.responses),
            (families::COMPRESSION_INPUT_BYTES_TOTAL, &self.input_bytes),
            (families::COMPRESSION_OUTPUT_BYTES_TOTAL, &self.output_bytes),
        ] {
            let mut family = metrics.family(description);
            for coding in ContentCoding::ALL {
                family
                    .sample(&[("coding", coding.token())], counters[coding as usize].load(Relaxed));
            }
        }
        metrics.single(families::COMPRESSION_SKIPPED_TOTAL, self.skipped.load(Relaxed));
    }

    pub(super) fn add(&self, coding: ContentCoding, input_bytes: u64, output_bytes: u64) {
        self.responses[coding as usize].fetch_add(1, Relaxed);
        self.input_bytes[coding as usize].fetch_add(input_bytes, Relaxed);
        self.output_bytes[coding as usize].fetch_add(output_bytes, Relaxed);
    }

    pub(super) fn add_skipped(&self) {
        self.skipped.fetch_add(1, Relaxed);
    }
}

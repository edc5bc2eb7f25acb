//! Writes YAML. The round-trip tests are in this crate because it contains the YAML reader.

pub(crate) use ballast_model::yaml::write;

#[cfg(test)]
mod tests;

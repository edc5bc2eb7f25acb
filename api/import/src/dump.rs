//! The output of `nginx -T`, which has all files of a configuration.

use ballast_model::pem::text_of;

use crate::files::{INPUT_MAX_BYTES, MemorySource, Source};

const HEADING: &str = "# configuration file ";

/// The files of a dump. What it does not contain, such as certificates, comes from the source of the dump.
pub(crate) struct Dump<'a> {
    pub(crate) main: String,
    files: MemorySource,
    rest: &'a dyn Source,
}

impl<'a> Dump<'a> {
    /// `None` if the file is not a dump.
    pub(crate) fn read(path: &str, source: &'a dyn Source) -> Option<Self> {
        let bytes = source.read(path).filter(|it| it.len() <= INPUT_MAX_BYTES)?;
        let text = text_of(&bytes);
        let lines = text.split_inclusive('\n');
        let mut lines = lines.skip_while(|it| it.starts_with("nginx: ") || it.trim().is_empty());
        let heading = |line: &str| {
            line.trim_end().strip_prefix(HEADING)?.strip_suffix(':').map(str::to_owned)
        };
        let main = heading(lines.next()?)?;
        let (mut files, mut name) = (MemorySource::default(), main.clone());
        for line in lines {
            match heading(line) {
                Some(next) => name = next,
                None => files.files.entry(name.clone()).or_default().extend(line.bytes()),
            }
        }
        Some(Self { main, files, rest: source })
    }
}

impl Source for Dump<'_> {
    fn read(&self, path: &str) -> Option<Vec<u8>> {
        self.files.read(path).or_else(|| self.rest.read(path))
    }

    fn list(&self, directory: &str) -> Option<Vec<String>> {
        Some(self.files.list(directory).unwrap_or_default())
    }

    fn variable(&self, name: &str) -> Option<String> {
        self.rest.variable(name)
    }

    fn reference(&self, path: &str) -> String {
        self.rest.reference(path)
    }
}

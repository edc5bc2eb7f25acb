//! Programs from PyPI that the test suites need, each in its own virtual environment.

use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context, Result};

use crate::process::{self, Step};
use crate::workspace;

/// A mock OpenID Connect provider for sign-in tests. It reads a field that authlib 1.10 does not have.
pub(crate) const OIDC_PROVIDER: Program =
    Program { name: "oidc-provider-mock", version: "0.3.4", companions: &["authlib==1.6.12"] };

/// Fuzzes every operation in the API's OpenAPI document.
pub(crate) const SCHEMATHESIS: Program =
    Program { name: "schemathesis", version: "4.32.5", companions: &[] };

/// Generates a Python client from the OpenAPI document.
pub(crate) const OPENAPI_PYTHON_CLIENT: Program =
    Program { name: "openapi-python-client", version: "0.29.1", companions: &[] };

/// Checks the Ansible collection. It pulls in the newest Ansible for this Python version, including `ansible-test`.
pub(crate) const ANSIBLE_LINT: Program =
    Program { name: "ansible-lint", version: "26.10.1", companions: &["ruff==0.17.8"] };

/// An HTTP/3 client. It is a library, so tests run the Python of its environment.
pub(crate) const AIOQUIC: Program = Program { name: "aioquic", version: "1.10.0", companions: &[] };

/// Checks the Kubernetes lab, with the types of the libraries that it uses.
pub(crate) const MYPY: Program = Program {
    name: "mypy",
    version: "2.5.0",
    companions: &["ruff==0.17.8", "cryptography==38.0.4", "h2==4.3.0", "types-PyYAML"],
};

/// A program that has the same name as its package.
pub(crate) struct Program {
    name: &'static str,
    version: &'static str,
    /// Additional packages for its environment.
    companions: &'static [&'static str],
}

impl Program {
    /// The program's path, whether or not it is installed yet.
    pub(crate) fn path(&self) -> Result<PathBuf> {
        let Self { name, version, .. } = self;
        let program = if *name == AIOQUIC.name { "python3" } else { name };
        Ok(workspace::tools_dir()?.join(format!("{name}-{version}/bin/{program}")))
    }

    /// Installs the program if it is missing.
    pub(crate) fn install(&self) -> Result<()> {
        let Self { name, version, companions } = self;
        let program = self.path()?;
        let folder = program.ancestors().nth(2).context("the tool lies two folders deep")?;
        // An interrupted installation leaves a Python without the package.
        let marker = folder.join("installed");
        if marker.is_file() {
            return Ok(());
        }
        let step = Step::start(format!("{name} {version}"));
        let log = workspace::root().join(format!("target/xtask/{name}.log"));
        let mut environment = Command::new("python3");
        environment.args(["-m", "venv", "--clear", "--without-pip"]).arg(folder);
        process::run_logged(&mut environment, &log)?;
        // One pip serves all environments, and Python compiles only the modules that are used.
        let mut install = Command::new("python3");
        install.args(["-m", "pip", "--python"]).arg(folder.join("bin/python3"));
        install.args(["install", "--disable-pip-version-check", "--quiet", "--no-compile"]);
        install.arg(format!("{name}=={version}")).args(*companions);
        process::run_logged(&mut install, &log)?;
        std::fs::write(marker, "")?;
        step.done();
        Ok(())
    }
}

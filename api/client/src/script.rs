//! Test runs and shared tables of scripts.

use ballast_model::Kind;
use ballast_model::script::{
    ScriptTest, ScriptTestReport, SharedEntries, SharedWrite, SharedWriteReport,
};
use http::Method;

use crate::error::ClientError;
use crate::transport::{Client, Request};

impl Client {
    /// Runs a script against a sample request. The script need not be stored if `test` contains it.
    ///
    /// # Errors
    /// The script is invalid or missing, or the call fails. A script that fails at run time is a normal report.
    pub async fn test_script(
        &self,
        name: &str,
        test: &ScriptTest,
    ) -> Result<ScriptTestReport, ClientError> {
        let path = [Kind::Script.plural(), name, "test"];
        self.send(&Request::api(Method::POST, path).json(test)?).await?.json()
    }

    /// The entries of a script's shared table whose keys start with `prefix`.
    ///
    /// # Errors
    /// There is no such script (`not_found`), or the call fails.
    pub async fn shared_entries(
        &self,
        script: &str,
        prefix: &str,
    ) -> Result<SharedEntries, ClientError> {
        let path = [Kind::Script.plural(), script, "shared"];
        self.send(&Request::api(Method::GET, path).query("prefix", prefix)).await?.json()
    }

    /// Sets or deletes an entry of a script's shared table on all nodes.
    ///
    /// # Errors
    /// There is no such script (`not_found`), the table is full (`table_full`), or the call fails.
    pub async fn write_shared(
        &self,
        script: &str,
        write: &SharedWrite,
    ) -> Result<SharedWriteReport, ClientError> {
        let path = [Kind::Script.plural(), script, "shared"];
        self.send(&Request::api(Method::POST, path).json(write)?).await?.json()
    }
}

//! A Secret in the pod's namespace. The chart creates it without data, so rendering the chart again changes nothing.

use anyhow::{Context, Result};
use k8s_openapi::api::core::v1;
use kube::api::{Api, Patch, PatchParams};
use serde_json::json;

/// The initial password of the user `admin`.
pub(crate) const PASSWORD: &str = "password";
pub(crate) const CA_FINGERPRINT: &str = "caFingerprint";
pub(crate) const TOKEN: &str = "token";

pub(crate) struct Secret {
    api: Api<v1::Secret>,
    name: String,
    object: v1::Secret,
}

impl Secret {
    pub(crate) async fn read(name: &str) -> Result<Self> {
        let api = Api::default_namespaced(kube::Client::try_default().await?);
        let object = api.get(name).await.with_context(|| format!("cannot read Secret {name}"))?;
        Ok(Self { api, name: name.to_owned(), object })
    }

    pub(crate) fn find(&self, key: &str) -> Option<&str> {
        str::from_utf8(&self.object.data.as_ref()?.get(key)?.0).ok().map(str::trim)
    }

    pub(crate) fn require(&self, key: &str) -> Result<&str> {
        self.find(key).with_context(|| format!("Secret {} has no key {key}", self.name))
    }

    /// Fails if the Secret has changed since it was read.
    pub(crate) async fn set(&mut self, key: &str, value: &str) -> Result<()> {
        let patch = Patch::Merge(json!({
            "metadata": {"resourceVersion": self.object.metadata.resource_version},
            "stringData": {key: value},
        }));
        let patched = self.api.patch(&self.name, &PatchParams::default(), &patch).await;
        self.object = patched.with_context(|| format!("cannot update Secret {}", self.name))?;
        Ok(())
    }
}

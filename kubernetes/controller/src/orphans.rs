//! Deletes obsolete resources one by one. An administrator's resource can refer to one of them, which makes Ballast refuse
//! the atomic change, and that must not stop all other updates.

use anyhow::Result;
use ballast_client::{ClientError, WriteOptions};
use ballast_kubernetes::{CONTROLLER, List, Output};
use ballast_model::Kind;

use crate::nodes::Nodes;

/// Each comes before those that it can refer to.
pub(crate) const KINDS: [(Kind, List); 7] = [
    (Kind::Site, List::Sites),
    (Kind::VirtualServer, List::VirtualServers),
    (Kind::Policy, List::Policies),
    (Kind::Pool, List::Pools),
    (Kind::Certificate, List::Certificates),
    (Kind::CredentialSet, List::CredentialSets),
    (Kind::Region, List::Regions),
];

pub(crate) fn is_referenced(error: &anyhow::Error) -> bool {
    error.downcast_ref().and_then(ClientError::code) == Some("referenced")
}

/// Deletes the resources of `owner` that are not in `output`, and returns those that are still in use.
pub(crate) async fn delete(
    nodes: &mut Nodes,
    owner: &String,
    output: &Output,
    kinds: &[(Kind, List)],
) -> Result<Vec<String>> {
    let (index, mut kept) = (nodes.call(async |it| it.resource_index().await).await?, Vec::new());
    for &(kind, list) in kinds {
        let own = index
            .items
            .iter()
            .filter(|it| it.kind == kind && it.labels.get(CONTROLLER) == Some(owner));
        for name in own
            .map(|it| &it.name)
            .filter(|it| !output.resources.contains_key(&(list, (*it).clone())))
        {
            match nodes.call(async |it| it.delete(kind, name, &WriteOptions::default()).await).await
            {
                Err(error) if is_referenced(&error) => {
                    kept.push(format!("{}/{name}", kind.plural()));
                }
                result => _ = result?,
            }
        }
    }
    Ok(kept)
}

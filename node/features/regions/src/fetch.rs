//! Reads the sources of a region. Time and size are limited, and one failed source fails them all.

use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use axum::body::Bytes;
use axum::http::header::LOCATION;
use axum::http::{Method, StatusCode, Uri};
use ballast_api::base::crypto::sha256_hex;
use ballast_filters::files::Directories;
use ballast_model::limits::REGION_CIDR_MAX_COUNT;
use ballast_model::spec::policy::RegionSource;
use ballast_model::{Cidr, Message, message};
use ballastd_outbound::{HttpClient, HttpError};
use futures_util::future::try_join_all;
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::parse;

const SOURCE_MAX_BYTES: usize = 8 << 20;
const REDIRECT_MAX_COUNT: usize = 3;
const TIMEOUT: Duration = Duration::from_secs(15);

pub(crate) fn digest(sources: &[RegionSource]) -> String {
    sha256_hex(&serde_json::to_vec(sources).unwrap_or_default())
}

/// The networks are sorted, so that a list in another order is no change.
pub(crate) async fn load(
    sources: &[RegionSource],
    directories: &Arc<Directories>,
) -> Result<Vec<Cidr>, Message> {
    let mut lists = Vec::new();
    for source in sources {
        lists.push(async move {
            let list = timeout(TIMEOUT, load_one(source, directories)).await;
            let list = list.unwrap_or_else(|_| Err(HttpError::Late(TIMEOUT).to_message()));
            list.map_err(|cause| {
                message!(
                    "region.source_failed",
                    "{source}: {cause}",
                    source = source.location(),
                    cause
                )
            })
        });
    }
    let mut cidrs = try_join_all(lists).await?.concat();
    cidrs.sort_unstable();
    cidrs.dedup();
    if cidrs.len() > REGION_CIDR_MAX_COUNT {
        return Err(message!(
            "region.list_too_long",
            "the sources have more than {max} networks",
            max = REGION_CIDR_MAX_COUNT
        ));
    }
    if covers_most_clients(&cidrs) {
        return Err(message!(
            "region.list_has_everything",
            "the networks cover at least half of all IPv4 addresses, or all public IPv6 addresses; if that is intended, list them in cidrs"
        ));
    }
    Ok(cidrs)
}

/// The limit is higher for IPv6, because a list of unallocated networks covers nearly all of 2000::/3.
fn covers_most_clients(sorted: &[Cidr]) -> bool {
    let public_v6 = Cidr::around([0x2000_u16, 0, 0, 0, 0, 0, 0, 0].into(), 3);
    let mut disjoint = sorted.to_vec();
    disjoint.dedup_by(|next, kept| kept.covers(*next));
    let (mut v4_count, mut v6_count) = (0_u64, 0_u128);
    for network in disjoint {
        if network.address().is_ipv4() {
            v4_count += 1 << (32 - network.prefix_length());
        } else if public_v6.covers(network) || network.covers(public_v6) {
            v6_count += 1 << (128 - network.prefix_length().max(3));
        }
    }
    v4_count >= 1 << 31 || v6_count >= 1 << 125
}

async fn load_one(
    source: &RegionSource,
    directories: &Arc<Directories>,
) -> Result<Vec<Cidr>, Message> {
    let content = match &source.url {
        Some(url) => {
            download(url.clone(), source.ca_pem.as_deref()).await.map_err(|it| it.to_message())?
        }
        None => read(Path::new(source.location()), directories).await?,
    };
    let source = source.clone();
    spawn_blocking(move || parse::networks(&content, &source)).await.map_err(|_| interrupted())?
}

async fn read(path: &Path, directories: &Arc<Directories>) -> Result<Bytes, Message> {
    let file = PathBuf::from(path);
    let read = move |allowed: &Directories| {
        let name = file.file_name().unwrap_or_default().as_bytes();
        allowed.read(file.parent().unwrap_or(&file), name, SOURCE_MAX_BYTES as u64)
    };
    let content = directories.run_blocking(path, read).await.map_err(|_| interrupted())?;
    content.map_err(|error| message!("region.file_unreadable", "the file {error}", error))
}

async fn download(mut url: String, ca_pem: Option<&str>) -> Result<Bytes, HttpError> {
    let mut redirects = 0..REDIRECT_MAX_COUNT;
    loop {
        let (target, ca_pem) = (url.clone(), ca_pem.map(str::to_owned));
        let client = spawn_blocking(move || HttpClient::new(&target, ca_pem.as_deref()));
        let client = client.await.map_err(|_| HttpError::Broken)??;
        let response =
            client.ask(client.request(Method::GET, Bytes::new()), SOURCE_MAX_BYTES).await?;
        let status = response.status();
        if status == StatusCode::OK {
            return Ok(response.into_body());
        }
        let location = response
            .headers()
            .get(LOCATION)
            .filter(|_| status.is_redirection() && redirects.next().is_some());
        url = location
            .and_then(|it| redirect_target(&url, it.to_str().ok()?))
            .ok_or(HttpError::Status(status))?;
    }
}

/// A redirect may lead to the same origin, or to a server that proves its name with TLS.
fn redirect_target(url: &str, location: &str) -> Option<String> {
    let url: Uri = url.parse().ok()?;
    let origin = format!("{}://{}/", url.scheme_str()?, url.authority()?);
    match location.strip_prefix('/') {
        Some(path) => (!path.starts_with('/')).then(|| origin + path),
        None => (location.starts_with("https://") || location.starts_with(&origin))
            .then(|| location.to_owned()),
    }
}

fn interrupted() -> Message {
    message!("region.load_interrupted", "loading was interrupted; try again")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_cannot_cover_everyone_in_pieces() {
        for (list, expected) in [
            ("0.0.0.0/0", true),
            ("0.0.0.0/1 128.0.0.0/1", true),
            ("0.0.0.0/2 128.0.0.0/2", true),
            ("::/0", true),
            ("::/1", true),
            ("2000::/4 3000::/4", true),
            ("0.0.0.0/2 0.0.0.0/3 32.0.0.0/3", false),
            ("224.0.0.0/3 ::/3 3000::/4 8000::/1", false),
        ] {
            let cidrs: Vec<Cidr> = list.split(' ').map(|it| it.parse().unwrap()).collect();
            assert_eq!(covers_most_clients(&cidrs), expected, "{list}");
        }
    }

    #[test]
    fn a_redirect_never_leads_to_plain_http_on_another_origin() {
        let target = |location| redirect_target("https://a.test/ips", location);
        assert_eq!(target("/ips/").as_deref(), Some("https://a.test/ips/"));
        assert_eq!(target("https://b.test/").as_deref(), Some("https://b.test/"));
        assert_eq!(target("http://a.test/ips"), None);
        assert_eq!(redirect_target("http://a.test/", "http://a.test.example/"), None);
    }
}

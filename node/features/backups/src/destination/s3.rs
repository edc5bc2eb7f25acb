//! Objects in an S3-compatible bucket. Requests use presigned URLs, so the secret key is never sent.

use std::time::Duration;

use axum::http::{HeaderValue, Method};
use ballast_api::base::blocking::off_runtime;
use ballast_model::diagnostic::short;
use ballast_model::spec::backup_schedule::BackupBucket;
use ballast_model::{Message, message};
use ballastd_outbound::{HttpClient, HttpError};
use base64::prelude::{BASE64_STANDARD, Engine};
use md5::{Digest, Md5};
use quick_xml::Reader;
use quick_xml::events::Event;
use rusty_s3::{Credentials, S3Action, UrlStyle};

use super::DOWNLOAD_MAX_BYTES;

/// S3 allows clocks to differ by this much.
const URL_LIFETIME: Duration = Duration::from_secs(900);
const RESPONSE_MAX_BYTES: usize = 4 << 20;
/// A page has up to 1,000 keys, which is also the most that a schedule keeps.
const PAGE_MAX_COUNT: usize = 16;
/// The server verifies the upload with it, and buckets with Object Lock require it.
const CHECKSUM: &str = "content-md5";

pub(super) struct Bucket {
    address: rusty_s3::Bucket,
    credentials: Credentials,
    folder: String,
    ca_pem: Option<String>,
}

impl Bucket {
    pub(super) fn new(spec: &BackupBucket, secret: String) -> Result<Self, Message> {
        let style = if spec.virtual_hosted { UrlStyle::VirtualHost } else { UrlStyle::Path };
        let region = spec.region.clone().unwrap_or_else(|| "us-east-1".to_owned());
        let endpoint = spec.endpoint.trim_end_matches('/').parse().ok();
        let address = endpoint
            .and_then(|it| rusty_s3::Bucket::new(it, style, spec.bucket.clone(), region).ok());
        Ok(Self {
            address: address.ok_or_else(|| HttpError::Url.to_message())?,
            credentials: Credentials::new(spec.access_key_id.clone(), secret),
            folder: spec.folder(),
            ca_pem: spec.ca_pem.clone(),
        })
    }

    /// `ListObjectsV2`. The library's own parser requires Amazon's XML namespace, which not all services use.
    pub(super) async fn list(&self, prefix: &str) -> Result<Vec<String>, Message> {
        let (mut names, mut last_key) = (Vec::new(), None::<String>);
        for _ in 0..PAGE_MAX_COUNT {
            let mut action = self.address.get_object(Some(&self.credentials), "");
            action.query_mut().insert("list-type", "2");
            action.query_mut().insert("prefix", self.key(prefix));
            if let Some(key) = last_key {
                action.query_mut().insert("start-after", key);
            }
            let page = self.send(Method::GET, signed(&action), None, RESPONSE_MAX_BYTES).await?;
            let mut keys = texts(&page, "Key");
            names.extend(
                keys.iter().filter_map(|it| it.strip_prefix(&self.folder)).map(str::to_owned),
            );
            match texts(&page, "IsTruncated").concat().as_str() {
                "false" => return Ok(names),
                "true" => last_key = keys.pop(),
                _ => break,
            }
        }
        Err(message!(
            "backup_schedule.not_s3",
            "the response is not a complete S3 listing; check the endpoint and its port"
        ))
    }

    pub(super) async fn write(&self, name: &str, bytes: Vec<u8>) -> Result<(), Message> {
        let (checksum, bytes) =
            off_runtime(move || (BASE64_STANDARD.encode(Md5::digest(&bytes)), bytes)).await;
        let key = self.key(name);
        let mut action = self.address.put_object(Some(&self.credentials), &key);
        action.headers_mut().insert(CHECKSUM, checksum.clone());
        self.send(Method::PUT, signed(&action), Some((checksum, bytes)), RESPONSE_MAX_BYTES)
            .await
            .map(drop)
    }

    pub(super) async fn read(&self, name: &str) -> Result<Vec<u8>, Message> {
        let url = signed(&self.address.get_object(Some(&self.credentials), &self.key(name)));
        self.send(Method::GET, url, None, DOWNLOAD_MAX_BYTES).await
    }

    pub(super) async fn delete(&self, name: &str) -> Result<(), Message> {
        let url = signed(&self.address.delete_object(Some(&self.credentials), &self.key(name)));
        self.send(Method::DELETE, url, None, RESPONSE_MAX_BYTES).await.map(drop)
    }

    fn key(&self, name: &str) -> String {
        format!("{}{name}", self.folder)
    }

    async fn send(
        &self,
        method: Method,
        url: String,
        upload: Option<(String, Vec<u8>)>,
        max_bytes: usize,
    ) -> Result<Vec<u8>, Message> {
        let (ca_pem, (checksum, body)) = (self.ca_pem.clone(), upload.unzip());
        let client = off_runtime(move || HttpClient::new(&url, ca_pem.as_deref())).await;
        let client = client.map_err(|it| it.to_message())?;
        let mut request = client.request(method, body.unwrap_or_default());
        if let Some(checksum) = checksum.and_then(|it| HeaderValue::try_from(it).ok()) {
            request.headers_mut().insert(CHECKSUM, checksum);
        }
        let response = client.ask(request, max_bytes).await.map_err(|it| it.to_message())?;
        if response.status().is_success() {
            return Ok(response.into_body().into());
        }
        // The other elements of an error can repeat the signature.
        let mut parts = vec![response.status().to_string()];
        parts.extend(
            ["Code", "Message"].into_iter().filter_map(|it| texts(response.body(), it).pop()),
        );
        Err(message!(
            "backup_schedule.rejected",
            "the server responded with {response}",
            response = short(&parts.join(": "))
        ))
    }
}

fn signed<'a>(action: &impl S3Action<'a>) -> String {
    action.sign(URL_LIFETIME).into()
}

/// The text of each element with this name, up to the first syntax error.
fn texts(xml: &[u8], name: &str) -> Vec<String> {
    let xml = str::from_utf8(xml).unwrap_or_default().trim_start_matches('\u{feff}');
    let (mut reader, mut found) = (Reader::from_str(xml), Vec::new());
    loop {
        match reader.read_event() {
            Ok(Event::Start(it)) if it.local_name().as_ref() == name => {
                let Ok(span) = reader.read_to_end(it.name()) else { return found };
                let text = xml.get(span.start as usize..span.end as usize).unwrap_or_default();
                found.push(quick_xml::escape::unescape(text).unwrap_or_default().into_owned());
            }
            Ok(Event::Eof) | Err(_) => return found,
            Ok(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn elements_are_found_in_any_namespace_and_cut_documents_yield_only_whole_ones() {
        let xml = br#"<?xml version="1.0"?><R xmlns="x"><KeyCount>2</KeyCount><C><Key>a/b</Key></C><Key>c&amp;d</Key></R>"#;
        let keys = texts(xml, "Key");
        assert_eq!(keys, ["a/b", "c&d"]);
        for length in 0..xml.len() {
            assert!(keys.starts_with(&texts(&xml[..length], "Key")), "{length}");
        }
    }
}

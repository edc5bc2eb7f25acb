//! A client that compares each response with what it asked for.

use std::net::SocketAddr;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use anyhow::{Context, Result};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::pem::PemObject;
use rustls::{ClientConfig, RootCertStore};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt, BufReader};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::objects::{Object, field, read_head};
use crate::l7::certificate::Certificate;

const RESPONSE_LIMIT: Duration = Duration::from_secs(60);

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<T: AsyncRead + AsyncWrite + Send + Unpin> Stream for T {}

pub(super) struct Client(BufReader<Box<dyn Stream>>);

impl Client {
    /// Uses TLS if the server has a certificate.
    pub(super) async fn connect(
        address: SocketAddr,
        certificate: Option<&Certificate>,
    ) -> Result<Self> {
        let mut stream: Box<dyn Stream> = Box::new(TcpStream::connect(address).await?);
        if let Some(certificate) = certificate {
            let mut roots = RootCertStore::empty();
            roots.add(CertificateDer::from_pem_file(&certificate.ca)?)?;
            let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
                .with_safe_default_protocol_versions()?
                .with_root_certificates(roots)
                .with_no_client_auth();
            stream = Box::new(
                TlsConnector::from(Arc::new(config)).connect(address.ip().into(), stream).await?,
            );
        }
        Ok(Self(BufReader::new(stream)))
    }

    /// Whether the status, the validator and every byte are right. An incomplete response is an error.
    pub(super) async fn verify(&mut self, object: Object, range: Range<usize>) -> Result<bool> {
        let (status, header) = match range.len() == object.bytes {
            true => (200, String::new()),
            false => (206, format!("Range: bytes={}-{}\r\n", range.start, range.end - 1)),
        };
        let request = format!(
            "GET /{}/{} HTTP/1.1\r\nHost: cache.test\r\n{header}\r\n",
            object.id, object.bytes
        );
        let response = tokio::time::timeout(RESPONSE_LIMIT, self.exchange(&request)).await;
        let (head, body) =
            response.unwrap_or_else(|elapsed| Err(elapsed.into())).context(request)?;
        Ok(head.starts_with(&format!("http/1.1 {status}"))
            && field(&head, "etag") == Some(&format!("\"{}\"", object.id))
            && (status == 200
                || field(&head, "content-range") == Some(&object.content_range(&range)))
            && object
                .content(range)
                .try_fold(&body[..], <[u8]>::strip_prefix)
                .is_some_and(<[u8]>::is_empty))
    }

    async fn exchange(&mut self, request: &str) -> Result<(String, Vec<u8>)> {
        self.0.write_all(request.as_bytes()).await?;
        self.0.flush().await?;
        let head = read_head(&mut self.0).await?;
        let length =
            field(&head, "content-length").with_context(|| format!("no length in:\n{head}"))?;
        let mut body = vec![0; length.parse()?];
        self.0.read_exact(&mut body).await?;
        Ok((head, body))
    }
}

//! The connection to a syslog receiver: UDP (RFC 5426), TCP (RFC 6587) or TLS (RFC 5425).

use std::io;
use std::path::Path;
use std::time::Duration;

use anyhow::{Context, Result};
use ballast_model::pem::text_of;
use ballast_raft_store::connect;
use ballast_tls::pem;
use ballastd_config::{SyslogReceiver, SyslogTransport};
use ballastd_outbound::{Stream, tls_builder};
use rustls_pki_types::ServerName;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpStream, UdpSocket};
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsConnector;

/// How long data may stay unacknowledged before the kernel fails the connection, in ms. Without it, writes to a host that
/// has vanished succeed for a quarter of an hour.
pub(super) const ACK_TIMEOUT_MS: u32 = 8_000;
/// The pause after each datagram, so that a backlog does not overflow the receiver's socket buffer.
const DATAGRAM_PAUSE: Duration = Duration::from_millis(1);

/// An open connection.
pub(super) enum Connection {
    Datagrams(UdpSocket),
    Stream(Box<dyn Stream>),
}

impl Connection {
    /// Connects. Certificate files are read each time, so replaced files need no reload.
    pub(super) async fn open(receiver: &SyslogReceiver) -> io::Result<Self> {
        let address = (receiver.host.as_str(), receiver.port);
        Ok(match receiver.transport {
            SyslogTransport::Udp => {
                let mut addresses = tokio::net::lookup_host(address).await?;
                let first = addresses.next().ok_or(io::ErrorKind::NotFound)?;
                let any = if first.is_ipv4() { "0.0.0.0:0" } else { "[::]:0" };
                let socket = UdpSocket::bind(any).await?;
                socket.connect(first).await?;
                Self::Datagrams(socket)
            }
            SyslogTransport::Tcp => Self::Stream(Box::new(tcp(address).await?)),
            SyslogTransport::Tls => {
                let settings = receiver.clone();
                let connector = tokio::task::spawn_blocking(move || connector(&settings)).await?;
                let connector =
                    connector.map_err(|error| io::Error::other(format!("{error:#}")))?;
                let name = ServerName::try_from(receiver.host.clone()).map_err(io::Error::other)?;
                Self::Stream(Box::new(connector.connect(name, tcp(address).await?).await?))
            }
        })
    }

    pub(super) async fn send(&mut self, message: &str) -> io::Result<()> {
        match self {
            Self::Datagrams(socket) => {
                socket.send(message.as_bytes()).await?;
                sleep(DATAGRAM_PAUSE).await;
                Ok(())
            }
            Self::Stream(stream) => {
                // RFC 6587 §3.4.1, RFC 5425 §4.3: the length, a space, the message.
                let framed = format!("{} {message}", message.len());
                stream.write_all(framed.as_bytes()).await?;
                stream.flush().await
            }
        }
    }

    /// Watches the connection for `time`. A receiver sends no data, so only a close, a TLS alert or an ICMP error
    /// can arrive.
    pub(super) async fn watch(&mut self, time: Duration) -> io::Result<()> {
        let stream = match self {
            Self::Stream(stream) => stream,
            Self::Datagrams(socket) => {
                sleep(time).await;
                return socket.take_error()?.map_or(Ok(()), Err);
            }
        };
        let mut ignored = [0; 64];
        let closed = async {
            while stream.read(&mut ignored).await? > 0 {}
            Err(io::Error::new(io::ErrorKind::UnexpectedEof, "the receiver closed the connection"))
        };
        timeout(time, closed).await.unwrap_or(Ok(()))
    }
}

async fn tcp(address: (&str, u16)) -> io::Result<TcpStream> {
    let stream = connect(address).await?;
    rustix::net::sockopt::set_tcp_user_timeout(&stream, ACK_TIMEOUT_MS)?;
    Ok(stream)
}

fn connector(receiver: &SyslogReceiver) -> Result<TlsConnector> {
    let ca_pem = receiver.ca_file.as_deref().map(read).transpose()?;
    let builder = tls_builder(ca_pem.as_deref()).map_err(|error| anyhow::anyhow!("{error}"))?;
    let config = match &receiver.client_certificate {
        None => builder.with_no_client_auth(),
        Some((chain, key)) => {
            let chain =
                pem::certificates(&read(chain)?).context("audit.syslog_certificate_file")?;
            let key = pem::private_key(&read(key)?).context("audit.syslog_private_key_file")?;
            let config = builder.with_client_auth_cert(chain, key);
            config.context("audit.syslog_private_key_file does not match the certificate")?
        }
    };
    Ok(TlsConnector::from(std::sync::Arc::new(config)))
}

fn read(path: &Path) -> Result<String> {
    let bytes = std::fs::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    Ok(text_of(&bytes).into_owned())
}

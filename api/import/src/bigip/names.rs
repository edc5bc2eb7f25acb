//! BIG-IP's spellings of addresses and ports.

use crate::note::{Converted, bad_value};

/// The service names that tmsh shows in place of port numbers.
const SERVICES: &str = "any:0 ftp-data:20 ftp:21 ssh:22 telnet:23 smtp:25 domain:53 bootps:67 tftp:69 http:80 kerberos:88 \
    pop3:110 sunrpc:111 ntp:123 epmap:135 netbios-ssn:139 imap:143 snmp:161 snmptrap:162 ldap:389 https:443 microsoft-ds:445 \
    urd:465 smtps:465 isakmp:500 shell:514 syslog:514 rtsp:554 submission:587 ldaps:636 ftps:990 imaps:993 pop3s:995 socks:1080 \
    ms-sql-s:1433 ncube-lm:1521 radius:1812 radius-acct:1813 nfs:2049 hbci:3000 squid:3128 msft-gc:3268 msft-gc-ssl:3269 \
    mysql:3306 ms-wbt-server:3389 diameter:3868 ipsec-nat-t:4500 commplex-main:5000 sip:5060 sip-tls:5061 postgres:5432 \
    postgresql:5432 amqp:5672 afs3-callback:7001 irdmi:8000 http-alt:8008 webcache:8080 tproxy:8081 us-cli:8082 us-srv:8083 \
    radan-http:8088 pcsync-https:8443 ddi-tcp-1:8888 cslistener:9000 websm:9090 wap-wsp:9200 tungsten-https:9443 memcache:11211";

pub(super) fn port(text: &str) -> Converted<u16> {
    let named =
        SERVICES.split_ascii_whitespace().find_map(|it| it.strip_prefix(text)?.strip_prefix(':'));
    named.unwrap_or(text).parse().map_err(|_| {
        note!("`{}` is not a known port. Run `tmsh modify cli global-settings service number`, and export again.", text)
    })
}

/// Splits `/Common/name:80` or `2001:db8::1.80` into the name and the port.
pub(super) fn split_destination(text: &str) -> Converted<(&str, u16)> {
    let name = crate::files::file_name(text);
    let separator = if name.matches(':').count() > 1 { '.' } else { ':' };
    let (_, number) = name.rsplit_once(separator).ok_or_else(|| bad_value(text))?;
    Ok((&text[..text.len() - number.len() - 1], port(number)?))
}

/// An address or network without its route domain, and whether it had one other than 0.
pub(super) fn without_route_domain(text: &str) -> (String, bool) {
    let Some((address, rest)) = text.split_once('%') else { return (text.to_owned(), false) };
    let length = rest.find('/').map_or("", |at| &rest[at..]);
    (format!("{address}{length}"), rest != format!("0{length}"))
}

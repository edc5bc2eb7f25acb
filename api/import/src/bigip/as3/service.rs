//! The `Service_*` classes.

use serde_json::Value;

use super::{Fields, Reader, block, destination, items, line, text};
use crate::context::Id;
use crate::directive::{Directive, is_in};

impl Reader<'_, '_> {
    fn profiles(&mut self, id: Id, class: &str, fields: &Fields) -> Vec<Directive> {
        let mut profiles: Vec<_> =
            [(class.starts_with("Service_HTTP"), "http"), (class == "Service_L4", "fastL4")]
                .into_iter()
                .filter(|it| it.0)
                .map(|it| line(id, &[it.1]))
                .collect();
        for (key, value) in fields.iter().filter(|it| {
            is_in("serverTLS clientTLS profile*", it.0)
                && !is_in("profileAccess profileBotDefense profileApiProtection", it.0)
        }) {
            let id = self.record(Some(key));
            self.cx.converted(id);
            let named = items(value).iter().map(text).map(|it| {
                if key == "profileHTTPCompression" && is_in("basic wan", &it) {
                    "httpcompression".to_owned()
                } else {
                    it
                }
            });
            profiles.extend(named.filter(|it| !is_in("basic normal lan wan mobile", it)).map(
                |it| {
                    block(
                        id,
                        &it,
                        (key == "serverTLS")
                            .then(|| line(id, &["context", "clientside"]))
                            .into_iter()
                            .collect(),
                    )
                },
            ));
        }
        profiles
    }

    /// Adds a virtual server for each address and port of a service, with the defaults of its class.
    pub(super) fn service(
        &mut self,
        class: &str,
        fields: &Fields,
        object: &Directive,
        objects: &mut Vec<Directive>,
    ) {
        let mut children = object.children().to_vec();
        let is_http = class.starts_with("Service_HTTP");
        let profiles = self.profiles(object.id, class, fields);
        children.push(block(object.id, "profiles", profiles));
        let mut take = |key: &str| {
            fields
                .get(key)
                .map(|value| (self.record(Some(key)), value))
                .inspect(|it| self.cx.converted(it.0))
        };
        let (snat, redirect, addresses, ports) =
            (take("snat"), take("redirect80"), take("virtualAddresses"), take("virtualPort"));
        let (id, kind) = snat.map_or((object.id, "auto".to_owned()), |it| (it.0, text(it.1)));
        let translation = if is_in("auto self none", &kind) {
            line(id, &["type", if kind == "none" { "none" } else { "automap" }])
        } else {
            line(id, &["pool", &kind])
        };
        children.push(block(id, "source-address-translation", vec![translation]));
        let protocol = if class == "Service_UDP" { "udp" } else { "tcp" };
        children.insert(0, line(object.id, &["ip-protocol", protocol]));
        children.extend((class == "Service_Forwarding").then(|| line(object.id, &["ip-forward"])));
        if object.child("persist").is_none() {
            children.push(block(
                object.id,
                "persist",
                vec![line(object.id, &[if is_http { "cookie" } else { "source_addr" }])],
            ));
        }
        let default_port = Value::from(if class == "Service_HTTPS" { 443 } else { 80 });
        for address in items(addresses.map_or(&Value::Null, |it| it.1)).iter().take(256) {
            let (address, source) =
                (text(items(address).first().unwrap_or(address)), items(address).get(1).map(text));
            let address = address.strip_suffix("/32").unwrap_or(&address);
            let mut add = |name: String, port: &str, mut children: Vec<Directive>| {
                children.push(line(object.id, &["destination", &destination(address, port)]));
                children.extend(source.as_ref().map(|it| line(object.id, &["source", it])));
                objects.push(Directive {
                    block: Some(children),
                    ..line(object.id, &["virtual", "", &name])
                });
            };
            for port in items(ports.map_or(&default_port, |it| it.1))
                .iter()
                .take(64)
                .filter(|_| self.cx.spend(100 * object.descendants().len()))
            {
                add(object.arg(1).to_owned(), &text(port), children.clone());
            }
            if class == "Service_HTTPS" && redirect.is_none_or(|it| *it.1 != false) {
                let parts = [("profiles", "http"), ("rules", "_sys_https_redirect")]
                    .map(|it| block(object.id, it.0, vec![line(object.id, &[it.1])]));
                add(format!("{}-redirect", object.arg(1)), "80", parts.to_vec());
            }
        }
    }
}

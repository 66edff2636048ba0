//! A rehearsal is a release restored from another namespace's backup. It uses the production
//! profile, so mqctl ignores every setting that reaches outside the namespace.

use serde_json::{Map, Value};

use super::Release;
use crate::chart::ChartRef;
use crate::rabbitmq::plugins::{self, LinkKind};
use crate::text::Text;

// Charts name their values after Kubernetes fields, so these lowercase key suffixes work for any
// chart. A restore checks the rendered objects for anything they miss.
const ADDRESS_KEYS: [&str; 10] = [
    "externalips",
    "externaltrafficpolicy",
    "hostport",
    "hostports",
    "loadbalancerclass",
    "loadbalancerip",
    "loadbalancernodeports",
    "loadbalancersourceranges",
    "nodeport",
    "nodeports",
];
const ROUTE_KEYS: [&str; 3] = ["gateway", "ingress", "route"];

impl Release {
    /// Returns the release without its bindings, external addresses, backup schedule and links.
    /// `origin` is the production namespace.
    pub(crate) fn as_rehearsal_of(&self, origin: &str) -> Self {
        let mut profile = self.profile.clone();
        profile.rehearsal_of = Some(origin.to_owned());

        // A generated certificate must not be valid for the production Service.
        if let Ok(namespace) = self.target.namespace.parse() {
            profile.namespace = namespace;
        }

        for user in &mut profile.users {
            user.binding = None;
        }
        profile.backup.schedule = None;
        profile.expose = None;

        // The brokers would redirect stream clients to the advertised hosts, which point to
        // production.
        if profile.chart == ChartRef::Builtin {
            profile.values.remove("stream");
        }
        remove_addresses(&mut profile.values);

        // RabbitMQ won't import a link without its plugin. The volumes already hold the
        // definitions.
        if !remove_link_plugins(&mut profile.values).is_empty() {
            profile.definitions = None;
        }
        Self::new(profile, self.target.clone())
    }

    /// Whether the values list a plugin for these links, in a place where a rehearsal removes it.
    pub(crate) fn lists_plugin_for(&self, kind: LinkKind) -> bool {
        let removed = remove_link_plugins(&mut self.profile.values.clone());
        removed.iter().any(|name| plugins::starts(name, kind.plugin()))
    }

    pub(crate) fn rehearsal_warning(&self) -> Option<Text> {
        let origin = self.profile.rehearsal_of.as_ref()?;
        let warning = format!(
            "this is a rehearsal of the release in `{origin}`, so the copy gets no binding \
             Secrets, external addresses or backup schedule, and won't start shovels or \
             federation links"
        );
        Some(warning.into())
    }
}

fn remove_addresses(values: &mut Map<String, Value>) {
    let ends_with = |key: &str, suffixes: &[&str]| {
        suffixes.iter().any(|suffix| key.to_lowercase().ends_with(suffix))
    };

    values.retain(|key, value| {
        let is_fixed_ip = key == "clusterIP" && *value != "None";
        !(is_fixed_ip || ends_with(key, &ADDRESS_KEYS) || key.starts_with("external-dns."))
    });

    for (key, value) in values {
        match value {
            Value::String(text) if text == "LoadBalancer" || text == "NodePort" => {
                "ClusterIP".clone_into(text);
            }
            Value::Object(section) => {
                if ends_with(key, &ROUTE_KEYS) && section.contains_key("enabled") {
                    section.insert("enabled".to_owned(), false.into());
                }
                remove_addresses(section);
            }
            Value::Array(items) => {
                items.iter_mut().filter_map(Value::as_object_mut).for_each(remove_addresses);
            }
            _ => {}
        }
    }
}

/// Returns the removed names. Charts take their plugins as a list, or as words in a string.
fn remove_link_plugins(values: &mut Map<String, Value>) -> Vec<String> {
    let is_separator = |c: char| c == ',' || c.is_whitespace();

    let mut removed = Vec::new();
    for (key, value) in values {
        let mut stays = |word: &str| {
            let name = word.trim_matches(is_separator);
            let starts_links = plugins::starts_links(name);
            if starts_links {
                removed.push(name.to_owned());
            }
            !starts_links
        };

        let lists_plugins = key.to_lowercase().ends_with("plugins");
        match value {
            Value::Object(section) => removed.extend(remove_link_plugins(section)),
            Value::Array(names) if lists_plugins => {
                names.retain(|name| name.as_str().is_none_or(&mut stays));
            }
            Value::String(text) if lists_plugins => {
                // Each word keeps the separator after it. Some charts need commas, others spaces.
                let kept: String =
                    text.split_inclusive(is_separator).filter(|word| stays(word)).collect();
                kept.trim_matches(is_separator).clone_into(text);
            }
            _ => {}
        }
    }
    removed
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn isolates_the_values_of_other_charts() {
        let Value::Object(mut values) = json!({
            "extraPlugins": "rabbitmq_shovel rabbitmq_mqtt rabbitmq_federation_management",
            "ingress": {"enabled": true, "hostname": "mq.example.com"},
            "service": {
                "type": "LoadBalancer",
                "loadBalancerIP": "192.0.2.1",
                "nodePorts": {"amqp": 30672},
                "extraPorts": [{"port": 1883, "nodePort": 31883}],
                "annotations": {"external-dns.alpha.kubernetes.io/hostname": "mq.example.com"},
            },
        }) else {
            unreachable!()
        };
        remove_addresses(&mut values);
        remove_link_plugins(&mut values);

        let expected = json!({
            "extraPlugins": "rabbitmq_mqtt",
            "ingress": {"enabled": false, "hostname": "mq.example.com"},
            "service": {"type": "ClusterIP", "extraPorts": [{"port": 1883}], "annotations": {}},
        });
        assert_eq!(Value::Object(values), expected);
    }
}

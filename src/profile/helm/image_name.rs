//! Splits an image name into registry and repository, because some charts take them separately.

use serde_json::{Map, Value};

use crate::chart::default_values::Path;
use crate::chart::find_in;

/// The value that takes precedence over the registry of every image in a chart.
pub(crate) const GLOBAL_REGISTRY: Path = &["global", "imageRegistry"];

const DOCKER_HUB: &str = "docker.io";

pub(crate) struct ImageName<'a> {
    pub(crate) registry: &'a str,
    pub(crate) repository: String,
    /// Whether the name specifies a registry, but the values specify a different one.
    pub(crate) is_redirected: bool,
}

impl<'a> ImageName<'a> {
    pub(crate) fn new(name: &'a str, values: &'a Map<String, Value>) -> Self {
        let global = find_in(values, GLOBAL_REGISTRY).and_then(Value::as_str);
        let global = global.filter(|registry| !registry.is_empty());

        // A mirror such as `hub.example/cache` includes a path, which must not appear twice.
        if let Some(registry) = global
            && let Some(rest) = name.strip_prefix(&format!("{registry}/"))
        {
            return Self { registry, repository: rest.to_owned(), is_redirected: false };
        }

        // Docker Hub images may omit the registry.
        let (host, repository) = match name.split_once('/') {
            Some((host, rest)) if host.contains(['.', ':']) || host == "localhost" => {
                (Some(host), rest.to_owned())
            }
            Some(_) => (None, name.to_owned()),
            None => (None, format!("library/{name}")),
        };
        Self {
            registry: host.or(global).unwrap_or(DOCKER_HUB),
            repository,
            is_redirected: host.is_some() && global.is_some(),
        }
    }

    /// Whether Bitnami's charts accept the image without `allowInsecureImages`.
    pub(crate) fn is_from_bitnami(&self) -> bool {
        self.registry == DOCKER_HUB && self.repository == "bitnami/rabbitmq"
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn separates_the_registry_of_an_image() {
        for (name, global, expected) in [
            ("rabbitmq", "", ("docker.io", "library/rabbitmq")),
            ("bitnamilegacy/rabbitmq", "", ("docker.io", "bitnamilegacy/rabbitmq")),
            ("registry.example:5000/mq/rabbitmq", "", ("registry.example:5000", "mq/rabbitmq")),
            ("localhost/mq", "", ("localhost", "mq")),
            ("bitnami/rabbitmq", "hub.example", ("hub.example", "bitnami/rabbitmq")),
            ("hub.example/cache/mq", "hub.example/cache", ("hub.example/cache", "mq")),
        ] {
            let values = json!({"global": {"imageRegistry": global}});
            let image = ImageName::new(name, values.as_object().unwrap());
            assert_eq!((image.registry, image.repository.as_str()), expected);
        }
    }
}

//! Definitions that mqctl imports: virtual hosts, users, queues and policies, in RabbitMQ's JSON
//! format. They contain password hashes, so mqctl never prints them.

use content::{KINDS, Kind};

pub use check::CheckedDefinitions;
pub use content::{Definitions, DefinitionsFile, Import, OtherPasswords};
pub use diff::DefinitionsDiff;
pub use document::DefinitionsDocument;
pub(crate) use known::exchange_plugin;
pub use left_out::{ImportPurpose, LeftOut};

mod access;
pub(crate) mod changes;
mod check;
pub(crate) mod conflict;
pub mod content;
pub(crate) mod delivery_limit;
mod diff;
pub(crate) mod document;
mod entry;
mod exported;
mod fault;
mod faults;
pub(crate) mod harm;
mod keys;
mod known;
mod left_out;
mod limits;
mod pairs;
mod position;
pub mod queue_types;
mod refusal;
mod surplus;
mod users;

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::content::parse;
    use super::*;

    #[test]
    fn rejects_files_that_are_not_exports() {
        let why = |value: Value| parse(value.to_string().into()).err().unwrap();
        assert_eq!(
            parse("{\n  nonsense".to_owned().into()).err().unwrap(),
            "invalid JSON at line 2, column 3"
        );
        assert_eq!(why(json!([])), "expected a JSON object");
        assert!(
            why(json!({"rabbit_version": "4.0.5"}))
                .starts_with("no definitions found; expected at least one of vhosts, users")
        );
    }

    #[test]
    fn lists_missing_definitions() {
        let desired = json!({
            "users": [{"name": "shop"}, {"name": "user"}, {"name": "mqctl-migrate"}],
            "permissions": [{"user": "mqctl-migrate", "vhost": "/"}],
            "exchanges": [{"name": "amq.topic", "vhost": "/"}],
            "policies": [{"name": "all", "vhost": "/"}, {"name": "some", "vhost": "/"}],
            "queues": [{"name": "orders", "vhost": "/", "type": "quorum"}],
        });
        let desired = Definitions::select(&desired, "user", ImportPurpose::File);
        assert_eq!(desired.summary(), "1 user, 2 policies, 1 exchange, 1 queue");

        let existing = json!({
            "users": [{"name": "shop"}],
            "policies": [{"name": "all", "vhost": "/"}],
            "queues": [],
        });
        assert_eq!(
            desired.missing(&DefinitionsDocument::from(&existing)),
            ["policy `/ some`", "queue `/ orders`"]
        );
    }
}

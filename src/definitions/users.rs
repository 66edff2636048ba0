//! Checks the users in a definitions file for well-known passwords, placeholders and unusable
//! password hashes.

use serde_json::Value;

use super::document::text_field;
use super::fault::{Fault, Weight};
use crate::rabbitmq::well_known_passwords::{self, HashFault};
use crate::system::secret::placeholder;
use crate::text::Command;

/// Returns the problems with one user. The messages never include a password or hash.
pub(super) fn faults(user: &Value, version: Option<&str>) -> Vec<Fault> {
    let name = text_field(user, "name");
    let (tags, administrator) = (&user["tags"], &user["administrator"]);
    let is_administrator = tags.to_string().contains("administrator") || *administrator == true;
    let who =
        if is_administrator { format!("administrator `{name}`") } else { format!("user `{name}`") };

    let mut faults = Vec::new();
    if !user["password"].is_null() && !user["password_hash"].is_null() {
        let text = format!("{who} has both `password` and `password_hash`; remove one of them");
        faults.push(Fault::error("password", text));
    } else if tags.is_null() && administrator.is_null() {
        let text =
            format!("{who} has no `tags` field, which RabbitMQ requires; add `\"tags\": []`");
        faults.push(Fault::error("tags", text));
    } else if !tags.is_null() && !are_tags(tags) {
        let text =
            format!("the tags for {who} must be a list of strings, such as `[\"monitoring\"]`");
        faults.push(Fault::error("tags", text));
    }

    if placeholder::is_unexpanded_name(name) {
        let text =
            format!("`{name}` is a placeholder, which mqctl doesn't expand; use the real name");
        faults.push(Fault::warning("name", text));
    }
    faults.extend(password_fault(user, version, &who, name));
    faults
}

/// Old exports use a comma-separated string instead of a list.
fn are_tags(value: &Value) -> bool {
    value.is_string() || value.as_array().is_some_and(|tags| tags.iter().all(Value::is_string))
}

/// `who` is how messages refer to the user.
fn password_fault(user: &Value, version: Option<&str>, who: &str, name: &str) -> Option<Fault> {
    const FIX: &str = "set `password_hash` to the output of `rabbitmqctl hash_password`";

    if let Some(known) = well_known_passwords::known(user, version) {
        let text = format!("anyone can log in as {who}: {known}; {FIX} instead");
        return Some(Fault::new(Weight::Weak, "name", text));
    }
    if user["password"].as_str().is_some_and(placeholder::is_unexpanded_committed_password) {
        let text = format!(
            "the password for {who} looks like a placeholder, which mqctl doesn't expand; {FIX}"
        );
        return Some(Fault::new(Weight::Weak, "password", text));
    }

    let change_password = Command::new(["rabbitmqctl", "change_password", name]);
    let later = format!("after the import, run: {change_password}");
    let fault = match well_known_passwords::fault(user, version)? {
        HashFault::Missing => {
            let text = format!("{who} cannot log in without a password hash; {later}");
            Fault::warning("password_hash", text)
        }
        HashFault::Length { expected, found } => {
            let text = format!(
                "{who} cannot log in: the password hash is {found} bytes instead of \
                 {expected}; {later}"
            );
            Fault::warning("password_hash", text)
        }
        HashFault::NotBase64 => {
            let text =
                format!("RabbitMQ will reject {who}: the password hash is not valid base64; {FIX}");
            Fault::error("password_hash", text)
        }
        HashFault::Algorithm => {
            let text =
                format!("{who} cannot log in: RabbitMQ does not support this algorithm; {FIX}");
            Fault::error("hashing_algorithm", text)
        }
        HashFault::Md5 => {
            let text = format!(
                "{who} has an MD5 hash, which mqctl can't check against well-known \
                 passwords; {later}"
            );
            Fault::warning("password_hash", text)
        }
    };
    Some(fault)
}

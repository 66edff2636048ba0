//! Refuses text that another program was meant to replace. mqctl and Helm read the file as it is.

use super::credentials::is_variable;
use crate::profile::errors::Diagnostics;
use crate::system::secret::placeholder::source_instead;
use crate::system::yaml::{Document, walk};

/// Reports each such text, and removes all other mistakes at the same field. The arguments of a
/// source's command may contain references, because that command replaces them. `values` and
/// `configuration` have their own check.
pub(crate) fn refuse(document: &Document, errors: &mut Diagnostics) {
    let Some(fields) = document.value.as_object() else { return };

    for (path, value) in walk(fields) {
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        if matches!(path[0], "values" | "configuration") || path.contains(&"command") {
            continue;
        }

        if let Some(text) = value.as_str()
            && let Some(source) = source_instead(text)
            && !is_allowed(&path, text)
        {
            let fix = fix(&path, source);
            let message = format!("mqctl does not replace references or variables here; {fix}");
            errors.replace(&path, message);
        }
    }
}

/// A chart may have any address, and the source `env` contains the name of a variable. In a
/// permission, `((a|b))` is a regular expression.
fn is_allowed(path: &[&str], text: &str) -> bool {
    if matches!(path, ["users", _, "permissions", _, "configure" | "write" | "read"]) {
        return !text.contains("${") && !text.contains("{{");
    }
    path == ["chart", "ref"] || (path.last() == Some(&"env") && is_variable(text))
}

fn fix(path: &[&str], source: &str) -> String {
    match path {
        ["credentials", key @ ("password" | "erlangCookie"), ..] => {
            format!("write `{key}: {source}`")
        }
        ["credentials", "username"] => {
            format!("write the name itself. Only a secret can have a source: `password: {source}`")
        }
        ["users", _, "password"] => "write `password: {secret: {name: NAME, key: KEY}}`".to_owned(),
        _ => "write the value itself".to_owned(),
    }
}

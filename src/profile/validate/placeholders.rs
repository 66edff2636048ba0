//! Refuses text that another program was meant to replace. mqctl and Helm read the file as it is.

use super::credentials::is_variable;
use crate::profile::errors::Diagnostics;
use crate::tools::secret::placeholder::source_instead;
use crate::tools::yaml::{Document, walk};

/// Reports each such text, and removes all other mistakes at the same field. The arguments of a source's command may
/// contain references, because that command replaces them. `values` and `configuration` have their own check.
pub(crate) fn refuse(document: &Document, errors: &mut Diagnostics) {
    for (path, value) in document.value.as_object().map(walk).unwrap_or_default() {
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        let Some(text) =
            value.as_str().filter(|_| !matches!(path[0], "values" | "configuration") && !path.contains(&"command"))
        else {
            continue;
        };
        if let Some(source) = source_instead(text).filter(|_| !is_allowed(&path, text)) {
            errors
                .replace(&path, format!("mqctl does not replace references or variables here; {}", fix(&path, source)));
        }
    }
}

/// Returns whether such a text is allowed here. A chart may have any address, and the source `env` contains the name of
/// a variable. In a permission, `((a|b))` is a regular expression.
fn is_allowed(path: &[&str], text: &str) -> bool {
    if matches!(path, ["users", _, "permissions", _, "configure" | "write" | "read"]) {
        return !text.contains("${") && !text.contains("{{");
    }
    path == ["chart", "ref"] || (path.last() == Some(&"env") && is_variable(text))
}

fn fix(path: &[&str], source: &str) -> String {
    match path {
        ["credentials", key @ ("password" | "erlangCookie"), ..] => format!("write `{key}: {source}`"),
        ["credentials", "username"] => {
            format!("write the name itself. Only a secret can have a source: `password: {source}`")
        }
        ["users", _, "password"] => "write `password: {secret: {name: NAME, key: KEY}}`".to_owned(),
        _ => "write the value itself".to_owned(),
    }
}

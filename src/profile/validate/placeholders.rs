//! Rejects placeholders that another tool was supposed to expand. mqctl and Helm read the file as
//! is.

use super::credentials::is_variable;
use crate::profile::errors::Diagnostics;
use crate::system::secret::detector::is_secret_name;
use crate::system::secret::placeholder::{Syntax, source_instead_of_setting, variables_in};
use crate::system::yaml::{Document, literal_mark, walk};

/// Reports each placeholder, replacing any other errors on the same field. Arguments to a source's
/// command may contain references, because that command resolves them. `values` and `configuration`
/// only get [warnings](crate::profile::unexpanded).
pub(crate) fn refuse(document: &Document, errors: &mut Diagnostics) {
    let Some(fields) = document.value.as_object() else { return };

    for (path, value) in walk(fields) {
        let path: Vec<&str> = path.iter().map(String::as_str).collect();
        if matches!(path[0], "values" | "configuration") || path.contains(&"command") {
            continue;
        }

        if let Some(text) = value.as_str()
            && let Some(source) = source_instead_of_setting(text)
            && !is_allowed(&path, text)
            && let Some(key) = path.iter().rfind(|step| step.parse::<usize>().is_err())
            && !document.is_literal(key)
        {
            let mut message = format!(
                "mqctl doesn't expand references or variables here; {}",
                fix(&path, source)
            );
            // A secret never belongs here, and a real name has no brackets or scheme.
            if !is_secret_name(key)
                && !text.contains(':')
                && variables_in(text).iter().all(|it| it.syntax == Syntax::Dollar)
            {
                let mark = literal_mark(key);
                message += &format!(", or end the line with `{mark}` to use it as it is");
            }
            errors.replace(&path, message);
        }
    }
}

/// A chart can have any URL, and the `env` source holds a variable name. In a permission, `((a|b))`
/// is a regular expression.
fn is_allowed(path: &[&str], text: &str) -> bool {
    if matches!(path, ["users", _, "permissions", _, "configure" | "write" | "read"]) {
        return variables_in(text).iter().all(|variable| variable.syntax == Syntax::Parentheses);
    }
    path == ["chart", "ref"] || (path.last() == Some(&"env") && is_variable(text))
}

fn fix(path: &[&str], source: &str) -> String {
    match path {
        ["credentials", key @ ("password" | "erlangCookie"), ..] => {
            format!("use `{key}: {source}`")
        }
        ["credentials", "username"] => {
            format!(
                "use a literal name (only secrets can have a source, as in `password: {source}`)"
            )
        }
        ["users", _, "password"] => "use `password: {secret: {name: NAME, key: KEY}}`".to_owned(),
        _ => "use a literal value".to_owned(),
    }
}

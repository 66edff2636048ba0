//! Picks the Erlang source that a call needs. The broker has to parse all that it's sent, which is
//! most of a small call's time and memory.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use include_dir::{Dir, File, include_dir};
use regex::Regex;

use crate::system::pattern::pattern;

static MODULES: Dir<'_> = include_dir!("$CARGO_MANIFEST_DIR/src/rabbitmq/erlang");

/// The lines of each function of a module, by name. All arities of a name go together.
type Functions = BTreeMap<&'static str, Vec<&'static str>>;

/// These functions, given as `MODULE:FUNCTION`, and all that they call.
pub(super) fn with_dependencies(functions: &[&'static str]) -> String {
    static CALL: LazyLock<Regex> = LazyLock::new(|| pattern("[a-z][a-z0-9_:]*[(]"));

    let mut pending: Vec<_> = functions.iter().filter_map(|name| name.split_once(':')).collect();
    let mut unsent: BTreeMap<&str, Functions> = BTreeMap::new();
    let mut sent: BTreeMap<&str, Vec<&str>> = BTreeMap::new();

    while let Some((module, function)) = pending.pop() {
        let functions = unsent.entry(module).or_insert_with(|| functions_of(module));
        let Some(lines) = functions.remove(function) else { continue };

        for call in lines.iter().flat_map(|line| CALL.find_iter(line)) {
            let name = call.as_str().trim_end_matches('(');
            pending.push(name.split_once(':').unwrap_or((module, name)));
        }
        sent.entry(module).or_default().extend(lines);
    }

    let modules =
        sent.iter().map(|(name, lines)| format!("-module({name}).\n{}\n", lines.join("\n")));
    modules.collect()
}

/// Empty for a module that isn't ours.
pub(super) fn text_of(module: &str) -> &'static str {
    let file =
        ["", "private/"].iter().find_map(|dir| MODULES.get_file(format!("{dir}{module}.erl")));
    file.and_then(File::contents_utf8).unwrap_or_default()
}

pub(super) fn code_lines(erlang: &str) -> impl Iterator<Item = &str> {
    erlang.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('%'))
}

fn functions_of(module: &str) -> Functions {
    let lines: Vec<&str> = code_lines(text_of(module)).collect();

    // Only a whole function or attribute ends with a period.
    let mut functions = Functions::new();
    for form in lines.split_inclusive(|line| line.ends_with('.')) {
        if let Some((name, _)) = form[0].split_once('(')
            && !name.starts_with('-')
        {
            functions.entry(name).or_default().extend(form);
        }
    }
    functions
}

#[cfg(test)]
mod tests {
    use strum::IntoEnumIterator as _;

    use super::*;
    use crate::rabbitmq::broker::Function;

    #[test]
    fn sends_the_functions_that_a_call_needs_and_no_others() {
        let source = with_dependencies(&[Function::LogInOverTls.name()]);
        assert!(source.contains("\nreceive_method(Socket) ->"), "{source}");
        assert!(source.contains("-module(mqctl_credentials).\nfingerprint(Data) ->"), "{source}");
        assert!(!source.contains("change_password") && !source.contains("-spec"), "{source}");
    }

    #[test]
    fn each_function_and_all_that_it_calls_is_sent() {
        let remote_call = pattern("mqctl_[a-z0-9_]+:[a-z0-9_]+");

        for function in Function::iter() {
            let source = with_dependencies(&[function.name()]);
            let calls = remote_call.find_iter(&source).map(|call| call.as_str());
            for call in calls.chain([function.name()]) {
                let (module, name) = call.split_once(':').unwrap();
                let header = format!("{module}).\n");
                let code = source.split("-module(").find(|code| code.starts_with(&header));
                assert!(code.is_some_and(|it| it.contains(&format!("\n{name}("))), "{call}");
            }
        }
    }
}

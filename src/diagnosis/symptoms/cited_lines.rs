//! Finds the configuration lines that an error refers to. A crashing container can't be asked for
//! its files, so they come from the ConfigMaps and Secrets that the pod mounts.

use std::collections::BTreeSet;
use std::sync::LazyLock;

use regex::Regex;

use crate::kube::objects::pod::{PodSpec, Volume};
use crate::kube::target::Target;
use crate::kube::tools::Tools;
use crate::live::failed_read::FailedRead;
use crate::live::mounted_files::{self, MountedFile};
use crate::live::redactor::is_public_setting;
use crate::rabbitmq::log::digest::Quote;
use crate::rabbitmq::log::mask::{MASK, mask_configuration};
use crate::system::conf;
use crate::system::pattern::pattern;

const MAX_LINES: usize = 3;

/// A file and a line number, as in `/etc/a.conf after line 3` or `"/etc/advanced.config": 3: …`.
static POSITION: LazyLock<Regex> = LazyLock::new(|| {
    pattern(r#"/(?<file>[^/\s]+\.conf(ig)?)[\\"':,\s]+((after|on|at) line |[({])?(?<line>[0-9]+)"#)
});
/// The start of a setting or an Erlang term, as opposed to a stray piece of a password.
static RECOGNIZABLE: LazyLock<Regex> =
    LazyLock::new(|| pattern(r"^([a-z][a-z0-9_.]*[\s:=]|[\[\]{}])"));

/// Returns each line with its location.
pub(super) fn fetch(
    tools: &Tools,
    target: &Target,
    pod: &PodSpec,
    errors: &[Quote],
) -> (Vec<String>, Vec<FailedRead>) {
    if errors.is_empty() {
        return (Vec::new(), Vec::new());
    }

    let (files, failed) = mounted_files::fetch(tools, target, pod);
    let mut cited = Vec::new();
    for file in files {
        let names = file.names_in(pod);
        if !names.iter().any(|name| matches!(name.rsplit('.').next(), Some("conf" | "config"))) {
            continue;
        }

        let indexes: BTreeSet<usize> =
            errors.iter().flat_map(|error| file.cited_by(&error.text, &names)).collect();
        let masked = mask_configuration(&file.text);
        for (index, line) in masked.lines().enumerate().filter(|(it, _)| indexes.contains(it)) {
            let line = file.quote(line.trim());
            cited.push(format!("{}, {} line {}: {line}", file.object, file.key, index + 1));
        }
    }
    cited.truncate(MAX_LINES);
    (cited, failed)
}

impl MountedFile {
    /// The redactor can't mask a short value, but here its origin is certain.
    fn quote(&self, line: &str) -> String {
        let first_word = line.split([' ', '\t', ':']).next().unwrap_or_default();
        let is_erlang = line.starts_with(['[', ']', '{', '}']);

        match conf::setting(line) {
            _ if !RECOGNIZABLE.is_match(line) => MASK.to_owned(),
            Some(setting) if self.is_secret && !is_public_setting(setting.key) => {
                format!("{} = {MASK}", setting.key)
            }
            None if self.is_secret && !is_erlang && !is_public_setting(first_word) => {
                format!("{first_word} {MASK}")
            }
            _ => line.to_owned(),
        }
    }

    /// The names that the file may have in the pod. Directories don't count, because many charts
    /// copy their configuration before the broker starts.
    fn names_in<'a>(&'a self, pod: &'a PodSpec) -> Vec<&'a str> {
        let sources = pod.volumes.iter().flat_map(Volume::sources);
        let items =
            sources.flat_map(|it| it.config_map.iter().chain(&it.secret)).flat_map(|it| &it.items);

        let mut paths = vec![self.key.as_str()];
        paths.extend(items.filter(|item| item.key == self.key).map(|item| item.path.as_str()));
        for mount in pod.all_containers().flat_map(|container| &container.volume_mounts) {
            if mount.sub_path.as_deref().is_some_and(|path| paths.contains(&path)) {
                paths.push(mount.path());
            }
        }
        paths.into_iter().filter_map(|path| path.rsplit('/').next()).collect()
    }

    /// The zero-based lines that the error cites by number, by key or by a path in their value.
    fn cited_by(&self, error: &str, names: &[&str]) -> Vec<usize> {
        if let Some(position) = POSITION.captures(error)
            && names.contains(&&position["file"])
        {
            // A start script may have shifted the lines, so a plainly broken one takes precedence.
            let is_erlang = position["file"].ends_with("config");
            let broken = if is_erlang { None } else { self.text.lines().position(is_malformed) };
            let numbered = position["line"].parse::<usize>().ok().and_then(|it| it.checked_sub(1));
            return Vec::from_iter(broken.or(numbered));
        }

        // The keys that RabbitMQ suggests instead of a misspelled one aren't at fault.
        let error = error.split("Did you mean").next().unwrap_or(error);
        let words = error.split(|c: char| !c.is_alphanumeric() && !"._-/".contains(c));
        let words: Vec<&str> = words.map(|word| word.trim_end_matches('.')).collect();

        let cited = conf::settings(&self.text).filter(|setting| {
            let is_path = setting.value.len() > 1 && setting.value.starts_with('/');
            (!setting.key.is_empty() && words.contains(&setting.key))
                || (is_path && words.contains(&setting.value))
        });
        cited.map(|setting| setting.line).collect()
    }
}

fn is_malformed(line: &str) -> bool {
    let line = line.trim();
    let is_setting = conf::setting(line).is_some_and(|setting| !setting.value.is_empty());
    !(is_setting || line.is_empty() || line.starts_with('#') || line.starts_with("include "))
}

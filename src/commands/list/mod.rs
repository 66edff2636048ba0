//! `mqctl list`: all RabbitMQ releases from three parallel reads

mod entry;
mod listed;

use std::path::Path;

use anyhow::Result;
use serde_json::{Value, json};

use super::watch::watch;
use crate::cli::ListArgs;
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::profile::{self, draft};
use crate::terminal::shell;
use crate::terminal::{command_name, output};
use crate::tools::process::{CommandOutput, CommandSpec, Program};
use crate::tools::secret::SecretStore;
use crate::tools::target::Target;
use crate::tools::verdict::{self, FailedRead};
use entry::{Entry, LocalProfile, State};
use listed::{KINDS, Listed};

pub(crate) fn run(args: &ListArgs, context: &Context) -> Result<ExitCode> {
    context.tools.require_installed(&Program::Kubectl)?;
    // Each suggested command has the namespace of its own release.
    context.set_target_flags(None);
    let target = context.target(&draft::default_profile()?)?;
    let profiles = local_profiles(context, &target);
    let render = |page: &Page<'_>| if context.json() { output::to_json_text(&page.to_json()) } else { page.to_text() };
    if args.watch {
        return watch(context, &|| Ok(render(&fetch(context, &target, &profiles)?)));
    }
    let page = fetch(context, &target, &profiles)?;
    context.stop_if_interrupted()?;
    output::print_result(&render(&page));
    Ok(page.exit_code())
}

fn local_profiles(context: &Context, target: &Target) -> Vec<LocalProfile> {
    let mut profiles = Vec::new();
    if let Some(path) = &context.globals.profile {
        profiles.extend(read_profile(path, &["--profile", &path.to_string_lossy()], target));
    }
    for entry in profile::list(&context.search_path()).iter().filter(|entry| entry.hidden_by.is_none()) {
        profiles.extend(read_profile(&entry.path, &[&entry.name], target));
    }
    profiles
}

/// Reads only three fields: to validate the profile, Helm might have to download its chart.
fn read_profile(path: &Path, arguments: &[&str], target: &Target) -> Option<LocalProfile> {
    let fields = profile::read_document(path).ok()?.value;
    let name = profile::name_of(path);
    Some(LocalProfile {
        namespace: fields["namespace"].as_str()?.to_owned(),
        release: fields["release"].as_str().unwrap_or(&name).to_owned(),
        allows_context: fields["context"].as_str().is_none_or(|context| Some(context) == target.context.as_deref()),
        argument: shell::join(arguments),
        name,
    })
}

fn fetch<'a>(context: &Context, target: &'a Target, profiles: &[LocalProfile]) -> Result<Page<'a>> {
    let mut page = Page { target, namespaces: None, is_restricted: false, entries: Vec::new(), failed: Vec::new() };
    let mut namespaces = vec![target.namespace.clone()];
    let is_raw = context.kubeconfig().allows_raw_paths(target.context_name());
    if context.globals.namespace.is_none() {
        let replies = run_all(context, &listed::calls(target, None, is_raw))?;
        page.is_restricted = !replies[0].success() && replies[0].stderr.contains("is forbidden");
        if !page.is_restricted {
            page.add(&replies, profiles);
            return Ok(page);
        }
        let usable: Vec<_> = profiles.iter().filter(|profile| profile.allows_context).collect();
        if !usable.is_empty() {
            namespaces = usable.iter().map(|profile| profile.namespace.clone()).collect();
            namespaces.sort();
            namespaces.dedup();
        }
    }
    let calls: Vec<_> = namespaces.iter().flat_map(|name| listed::calls(target, Some(name), is_raw)).collect();
    for replies in run_all(context, &calls)?.chunks(KINDS.len()) {
        page.add(replies, profiles);
    }
    page.namespaces = Some(namespaces);
    Ok(page)
}

fn run_all(context: &Context, calls: &[CommandSpec]) -> Result<Vec<CommandOutput>> {
    context.tools.run_all(calls, &SecretStore::default()).into_iter().collect()
}

struct Page<'a> {
    target: &'a Target,
    /// `None` stands for all namespaces.
    namespaces: Option<Vec<String>>,
    /// The user lacks the permission to read all namespaces.
    is_restricted: bool,
    entries: Vec<Entry>,
    failed: Vec<FailedRead>,
}

impl Page<'_> {
    /// Adds the releases in the replies to `KINDS`. Without the `StatefulSets`, each release would seem to have none.
    fn add(&mut self, replies: &[CommandOutput], profiles: &[LocalProfile]) {
        let Some(sets) = self.read(0, replies) else { return };
        self.entries.extend(sets.iter().filter_map(|set| Entry::from_stateful_set(set, profiles)));
        for (index, state) in [(1, State::NoStatefulSet), (2, State::VolumesOnly)] {
            let Some(objects) = self.read(index, replies) else { return };
            for entry in objects.iter().filter_map(|object| Entry::from_remainder(object, state, profiles)) {
                if !self.entries.iter().any(|listed| listed.is_same_release(&entry)) {
                    self.entries.push(entry);
                }
            }
        }
    }

    fn read(&mut self, index: usize, replies: &[CommandOutput]) -> Option<Vec<Listed>> {
        listed::parse(KINDS[index].1, &replies[index]).map_err(|failed| self.failed.push(failed)).ok()
    }

    fn exit_code(&self) -> ExitCode {
        if self.failed.is_empty() { ExitCode::Success } else { ExitCode::Unreachable }
    }

    fn to_text(&self) -> String {
        let scope = self.namespaces.as_ref().map_or("all namespaces".to_owned(), |names| names.join(", "));
        let mut lines = vec![format!("{} / {scope}", self.target.context_name())];
        if self.is_restricted {
            lines.push("no permission to read all namespaces; for another one: mqctl list -n NAME".to_owned());
        }
        if !self.entries.is_empty() {
            let mut rows = vec![Entry::HEADINGS.map(str::to_owned).to_vec()];
            rows.extend(self.entries.iter().map(Entry::to_row));
            lines.extend(output::table(&rows));
            lines.push("\n`ready` counts ready pods. It does not show alarms or a split cluster.".to_owned());
            lines.extend(self.entries.iter().filter_map(|entry| Some(format!("next: {}", entry.next.as_ref()?))));
        } else if self.failed.is_empty() {
            lines.push("no RabbitMQ release found\nnext: mqctl check".to_owned());
        }
        lines.extend(verdict::lines(&self.failed));
        command_name::localize(&lines.join("\n")).into_owned()
    }

    fn to_json(&self) -> Value {
        json!({
            "apiVersion": "mqctl/v1", "kind": "ReleaseList", "context": self.target.context, "namespaces": self.namespaces,
            "restricted": self.is_restricted, "releases": self.entries, "failedReads": self.failed,
        })
    }
}

//! `mqctl list`: lists all RabbitMQ releases in the cluster.

use std::collections::BTreeSet;
use std::path::Path;

use anyhow::Result;
use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::Value;

use crate::commands::options::watch::{Frame, watch};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::kube::read::Objects;
use crate::kube::target::Target;
use crate::live::discovery::Workloads;
use crate::live::failed_read::{self, FailedRead};
use crate::profile::{self, draft};
use crate::system::process::Program;
use crate::text::{Style, mqctl, text};
use crate::ui::page::{Page, Table};
use entry::{ListedRelease, LocalProfile, State};
use listed::KINDS;

mod entry;
mod listed;

/// List all RabbitMQ releases in the Kubernetes cluster
///
/// Shows every StatefulSet and Deployment that runs RabbitMQ, with its image version, its health
/// and whether it has a profile. Leftover Services and volumes are listed too, as are profiles that
/// aren't installed.
///
/// Searches all namespaces unless you pass --namespace, and falls back to your profiles' namespaces
/// if you don't have permission. Exits with 69 if something couldn't be read. Health doesn't affect
/// the exit code.
#[derive(Debug, Args)]
#[command(after_help = "Examples:
  mqctl list                     list releases in all namespaces
  mqctl list -n shop -o json     list one namespace as JSON")]
pub struct ListArgs {
    /// Keep refreshing until you press Ctrl-C
    #[arg(short, long)]
    pub watch: bool,
    /// Search all namespaces (the default)
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,
}

pub(crate) fn run(args: &ListArgs, context: &Context) -> Result<ExitCode> {
    context.tools.require_installed(&Program::Kubectl)?;

    // Each suggested command specifies its own release's namespace.
    context.set_target_flags(None);
    let target = context.target(&draft::default_profile()?)?;
    let profiles = local_profiles(context, &target);

    if args.watch {
        return watch(context, &|| Ok(fetch(context, &target, &profiles).into_frame(context)));
    }

    let list = fetch(context, &target, &profiles);
    context.stop_if_interrupted()?;
    let exit_code = list.exit_code();
    list.into_frame(context).print();
    Ok(exit_code)
}

fn local_profiles(context: &Context, target: &Target) -> Vec<LocalProfile> {
    let mut profiles = Vec::new();
    if let Some(path) = &context.globals.profile {
        profiles.extend(read_profile(path, &["--profile", &path.to_string_lossy()], target));
    }
    for entry in profile::list(&context.search_path()) {
        profiles.extend(read_profile(&entry.path, &[&entry.name], target));
    }
    profiles
}

/// Reads just three fields, because full validation could require downloading the chart.
fn read_profile(path: &Path, arguments: &[&str], target: &Target) -> Option<LocalProfile> {
    #[derive(Deserialize)]
    struct Place {
        namespace: String,
        release: Option<String>,
        context: Option<String>,
    }

    let fields = Value::from(profile::Layers::of(path).ok()?.merged());
    let Place { namespace, release, context } = serde_json::from_value(fields).ok()?;
    let name = profile::name_of(path);
    Some(LocalProfile {
        namespace,
        release: release.unwrap_or_else(|| name.clone()),
        allows_context: context.is_none() || context == target.context,
        arguments: arguments.iter().map(|&word| word.to_owned()).collect(),
        name,
        path: path.to_owned(),
    })
}

fn fetch<'a>(context: &Context, target: &'a Target, profiles: &[LocalProfile]) -> ReleaseList<'a> {
    let mut list = fetch_objects(context, target, profiles);
    for entry in &mut list.entries {
        entry.examine(context, profiles);
    }

    // We only know that a release is missing if every read succeeded.
    for profile in profiles.iter().filter(|profile| profile.allows_context) {
        let was_read = list.failed.is_empty()
            && list.namespaces.as_ref().is_none_or(|names| names.contains(&profile.namespace));
        let entry = ListedRelease::not_installed(profile);
        if was_read && !list.entries.iter().any(|listed| listed.is_same_release(&entry)) {
            list.entries.push(entry);
        }
    }
    list
}

fn fetch_objects<'a>(
    context: &Context,
    target: &'a Target,
    profiles: &[LocalProfile],
) -> ReleaseList<'a> {
    let mut list = ReleaseList {
        target,
        namespaces: None,
        is_restricted: false,
        entries: Vec::new(),
        failed: Vec::new(),
    };

    // Try all namespaces first, then the profiles' namespaces, then the target's.
    let mut namespaces: BTreeSet<String> = BTreeSet::new();
    if context.globals.namespace.is_none() {
        let workloads = Workloads::read(&context.tools, target, None);
        list.is_restricted = workloads.is_forbidden("statefulsets");
        if !list.is_restricted {
            list.add(context, None, workloads, profiles);
            return list;
        }

        let usable = profiles.iter().filter(|profile| profile.allows_context);
        namespaces.extend(usable.map(|profile| profile.namespace.clone()));
    }
    if namespaces.is_empty() {
        namespaces.insert(target.namespace.clone());
    }

    for name in &namespaces {
        let workloads = Workloads::read(&context.tools, target, Some(name));
        list.add(context, Some(name), workloads, profiles);
    }
    list.namespaces = Some(namespaces.into_iter().collect());
    list
}

/// The result of `list`.
#[derive(Serialize, JsonSchema)]
pub(crate) struct ReleaseList<'a> {
    #[serde(rename = "context", serialize_with = "context_only")]
    #[schemars(with = "Option<String>")]
    target: &'a Target,
    /// `None` means all namespaces.
    namespaces: Option<Vec<String>>,
    /// The user doesn't have permission to read all namespaces.
    #[serde(rename = "restricted")]
    is_restricted: bool,
    #[serde(rename = "releases")]
    entries: Vec<ListedRelease>,
    #[serde(rename = "failedReads")]
    failed: Vec<FailedRead>,
}

fn context_only<S: Serializer>(target: &Target, serializer: S) -> Result<S::Ok, S::Error> {
    target.context.serialize(serializer)
}

impl ReleaseList<'_> {
    fn add(
        &mut self,
        context: &Context,
        namespace: Option<&str>,
        workloads: Objects,
        profiles: &[LocalProfile],
    ) {
        if let Err(failed) = self.try_add(context, namespace, workloads, profiles) {
            self.failed.push(failed);
        }
    }

    /// Stops at the first failed read. Otherwise, every release would appear to be missing that
    /// kind of object.
    fn try_add(
        &mut self,
        context: &Context,
        namespace: Option<&str>,
        workloads: Objects,
        profiles: &[LocalProfile],
    ) -> Result<(), FailedRead> {
        for workload in Workloads::parse(workloads)? {
            self.entries.push(ListedRelease::from_workload(workload, profiles));
        }

        let states = [State::NoStatefulSet, State::VolumesOnly];
        for (kind, state) in KINDS.into_iter().zip(states) {
            for object in &listed::fetch(&context.tools, self.target, namespace, kind)? {
                let Some(entry) = ListedRelease::from_leftover(object, state, profiles) else {
                    continue;
                };
                if !self.entries.iter().any(|listed| listed.is_same_release(&entry)) {
                    self.entries.push(entry);
                }
            }
        }
        Ok(())
    }

    fn exit_code(&self) -> ExitCode {
        if self.failed.is_empty() { ExitCode::Success } else { ExitCode::Unreachable }
    }

    fn into_frame(self, context: &Context) -> Frame {
        if context.json() { Frame::Json(self.into()) } else { Frame::Page(self.page()) }
    }

    fn page(&self) -> Page {
        let scope = match &self.namespaces {
            Some(names) => names.join(", "),
            None => "all namespaces".to_owned(),
        };

        let mut page = Page::new();
        page.line(format!("{} / {scope}", self.target.context_name()));
        if self.is_restricted {
            page.line(text![
                "No permission to read all namespaces. To try another: ",
                mqctl!["list", "-n", "NAME"]
            ]);
        }

        if !self.entries.is_empty() {
            let mut rows = vec![ListedRelease::HEADINGS.map(str::to_owned)];
            rows.extend(self.entries.iter().map(ListedRelease::to_row));
            page.table(Table::new(rows));

            if self.entries.iter().any(|entry| entry.next.is_some()) {
                page.blank();
            }
            for next in self.entries.iter().filter_map(|entry| entry.next.clone()) {
                page.labeled(Style::Label, "Next:", next);
            }
        } else if self.failed.is_empty() {
            page.line("No RabbitMQ releases found");
            page.labeled(Style::Label, "Next:", mqctl!["init"]);
        }

        page.append(failed_read::page(&self.failed));
        page
    }
}

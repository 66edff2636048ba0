//! The kubeconfig as kubectl sees it. mqctl never parses or merges the files itself, so whatever
//! works for kubectl works here too.

use std::path::{Component, Path, PathBuf};
use std::slice;
use std::sync::LazyLock;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use regex::Regex;
use serde::Deserialize;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::kubectl::{command, stderr};
use super::objects;
use super::target::Target;
use crate::error::{ErrorKind, Failure};
use crate::system::digest;
use crate::system::input_file::{self, Kind};
use crate::system::pattern::pattern;
use crate::system::process::{CommandOutput, CommandRunner};
use crate::text::printable::one_line;
use crate::text::{Command, Text, text};

/// The fields that hold paths, which kubectl prints as they were written. Source: client-go,
/// `ResolveLocalPaths`.
const PATHS: [(&str, &str); 5] = [
    ("clusters", "/cluster/certificate-authority"),
    ("users", "/user/client-certificate"),
    ("users", "/user/client-key"),
    ("users", "/user/tokenFile"),
    ("users", PLUGIN_COMMAND),
];
const PLUGIN_COMMAND: &str = "/user/exec/command";

const CERTIFICATE_FIELDS: [&str; 4] =
    ["client-certificate", "client-certificate-data", "client-key", "client-key-data"];

/// The merged kubeconfig, with absolute paths.
pub(crate) struct Kubeconfig {
    config: Value,
    /// The files that it came from, in order of precedence.
    files: Vec<PathBuf>,
}

impl Kubeconfig {
    pub(super) const EMPTY: &Self = &Self { config: Value::Null, files: Vec::new() };

    /// `flag` is `--kubeconfig`. `usual_files` are where kubectl looks unless it's wrapped.
    ///
    /// # Errors
    /// kubectl isn't installed, or rejects a file.
    #[expect(clippy::disallowed_methods, reason = "I/O boundary: checks which files exist")]
    pub(super) fn read(
        runner: &CommandRunner,
        flag: Option<&PathBuf>,
        usual_files: &[PathBuf],
    ) -> Result<Self, Failure> {
        let view = |file: Option<&PathBuf>, flags: &[&str]| {
            Self::view(runner, &Target { kubeconfig: file.cloned(), ..Target::default() }, flags)
        };

        // The names come from kubectl's log, whose wording may change.
        let mut merged = view(flag, &[])?;
        if merged.files.is_empty() {
            merged.files = usual_files.iter().filter(|file| file.exists()).cloned().collect();
        }

        // A wrapper script may pass its own `--context`, which only this view reflects. It fails if
        // there is no current context.
        if merged.contexts().len() > 1
            && let Ok(mut current) = view(flag, &["--minify"])
        {
            merged.config["current-context"] = current.config["current-context"].take();
        }

        // A path is relative to the first file that has its entry.
        let Self { config, files } = &mut merged;
        for (position, file) in files.iter().enumerate() {
            let mut paths = relative_paths(config);
            if !paths.is_empty() && position + 1 < files.len() {
                let own = view(Some(file), &[])?.config;
                paths.retain(|path| !find(&own, path.list, &path.entry).is_null());
            }
            for path in paths {
                path.resolve(config, file);
            }
        }
        Ok(merged)
    }

    /// Only the target's context, with its certificates inline.
    pub(super) fn read_context(runner: &CommandRunner, target: &Target) -> Result<Self, Failure> {
        Self::view(runner, target, &["--minify", "--flatten"])
    }

    fn view(runner: &CommandRunner, target: &Target, flags: &[&str]) -> Result<Self, Failure> {
        let call = command::view_config(target, flags);
        let reply = runner.off_the_record().run(&call).map_err(Failure::from_error)?;
        if !reply.success() {
            runner.stop_if_interrupted().map_err(Failure::from_error)?;
            return Err(rejection(&reply));
        }

        // A wrapper script may print something of its own before or after.
        let mut documents = reply.stdout.match_indices('{').filter_map(|(start, _)| {
            Value::deserialize(&mut serde_json::Deserializer::from_str(&reply.stdout[start..])).ok()
        });
        let Some(config) = documents.find(|document| document["kind"] == "Config") else {
            return Err(unusable("`kubectl config view` printed no kubeconfig".to_owned()));
        };

        let mut files = Vec::new();
        for line in reply.stderr.lines() {
            if let Some((_, file)) = line.split_once("] Config loaded from file: ") {
                files.push(file.trim_start().into());
            }
        }
        Ok(Self { config, files })
    }

    /// # Errors
    /// kubectl found no kubeconfig, neither in `usual_files` nor anywhere else.
    pub(crate) fn require_found(&self, usual_files: &[PathBuf]) -> Result<(), Failure> {
        if !self.files.is_empty() || !self.contexts().is_empty() {
            return Ok(());
        }

        let tried: Vec<_> = usual_files.iter().map(|file| file.to_string_lossy()).collect();
        let searched = if tried.is_empty() {
            "HOME is not set".to_owned()
        } else {
            format!("tried {}", tried.join(", "))
        };
        Err(unusable(format!("no kubeconfig found ({searched})")))
    }

    pub(crate) fn current_context(&self) -> Option<String> {
        self.config["current-context"]
            .as_str()
            .filter(|context| !context.is_empty())
            .map(str::to_owned)
    }

    /// The namespace that kubectl uses in this context without `--namespace`.
    pub(crate) fn namespace(&self, context: &str) -> &str {
        let entry = find(&self.config, "contexts", &context.into());
        entry["context"]["namespace"].as_str().unwrap_or("default")
    }

    pub(crate) fn contexts(&self) -> Vec<String> {
        entries(&self.config, "contexts")
            .filter_map(|context| context["name"].as_str().map(str::to_owned))
            .collect()
    }

    /// Returns the context's API server address and a digest of its CA. Together they tell apart
    /// clusters whose contexts share a name.
    pub(crate) fn cluster(&self, context: &str) -> Option<String> {
        let cluster = self.cluster_of(context);
        let authority = ["certificate-authority-data", "certificate-authority"]
            .map(|key| cluster[key].to_string());
        let digest = digest::sha256_prefix(authority.iter().map(String::as_bytes), 12);
        Some(format!("{} (authority {digest})", cluster["server"].as_str()?))
    }

    pub(super) fn server(&self, context: &str) -> &str {
        self.cluster_of(context)["server"].as_str().unwrap_or_default()
    }

    /// The path in the API server's URL, without a trailing slash. It's usually empty.
    pub(crate) fn server_path(&self, context: &str) -> &str {
        let url = self.server(context);
        let address = url.split_once("://").map_or(url, |(_, address)| address);
        address.find('/').map_or("", |start| address[start..].trim_end_matches('/'))
    }

    /// Returns the plugin that kubectl would run. It doesn't if the user has other credentials.
    pub(crate) fn credential_plugin(&self, context: &str) -> Option<CredentialPlugin> {
        let user = &self.user_of(context)["user"];
        if has_token_or_password(user) || has_any(user, &CERTIFICATE_FIELDS) {
            return None;
        }

        let plugin: CredentialPlugin = objects::parse(&user["exec"]).ok()?;
        Some(CredentialPlugin { cluster: cluster_for_plugin(self.cluster_of(context)), ..plugin })
    }

    /// Returns the user's settings if kubectl would get its token from an `auth-provider`.
    pub(super) fn user_with_auth_provider(&self, context: &str) -> Option<&Value> {
        let user = &self.user_of(context)["user"];
        (user["auth-provider"].is_object() && !has_token_or_password(user)).then_some(user)
    }

    fn user_of(&self, context: &str) -> &Value {
        let name = &find(&self.config, "contexts", &context.into())["context"]["user"];
        find(&self.config, "users", name)
    }

    fn cluster_of(&self, context: &str) -> &Value {
        let name = &find(&self.config, "contexts", &context.into())["context"]["cluster"];
        &find(&self.config, "clusters", name)["cluster"]
    }

    /// Returns the contents of the private copy that Helm and kubectl read, in which `plugin`
    /// replaces the user's own login. Returns `None` if there are no contexts, as in a pod.
    pub(crate) fn to_copy(
        &self,
        context: &str,
        plugin: Option<Value>,
    ) -> Option<Zeroizing<String>> {
        if self.contexts().is_empty() {
            return None;
        }

        let mut user = self.user_of(context).clone();
        if let Some(plugin) = plugin
            && let Some(fields) = user["user"].as_object_mut()
        {
            fields.retain(|key, _| key != "auth-provider" && !CERTIFICATE_FIELDS.contains(&&**key));
            fields.insert("exec".to_owned(), plugin);
        }

        let mut copy = self.config.clone();
        copy["users"] = if user.is_null() { json!([]) } else { json!([user]) };
        Some(Zeroizing::new(copy.to_string()))
    }
}

/// The `exec` section of a kubeconfig user.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(crate) struct CredentialPlugin {
    pub(crate) api_version: String,
    pub(crate) command: String,
    pub(crate) args: Vec<String>,
    pub(crate) env: Vec<PluginVariable>,
    pub(crate) install_hint: String,
    pub(crate) interactive_mode: String,
    pub(crate) provide_cluster_info: bool,
    /// What `provide_cluster_info` passes to the plugin.
    #[serde(skip)]
    pub(crate) cluster: Value,
}

#[derive(Default, Deserialize)]
#[serde(default)]
pub(crate) struct PluginVariable {
    pub(crate) name: String,
    pub(crate) value: String,
}

/// Source: client-go, `ConfigToExecCluster`.
fn cluster_for_plugin(cluster: &Value) -> Value {
    let mut fields = cluster.as_object().cloned().unwrap_or_default();
    if let Some(Value::String(file)) = fields.remove("certificate-authority")
        && let Ok(pem) = input_file::read_text(Path::new(&file), Kind::Settings)
    {
        fields.insert(
            "certificate-authority-data".to_owned(),
            STANDARD.encode(pem.as_bytes()).into(),
        );
    }

    fields.remove("extensions");
    let extension = find(cluster, "extensions", &"client.authentication.k8s.io/exec".into());
    fields.insert("config".to_owned(), extension["extension"].clone());
    fields.into()
}

fn entries<'a>(config: &'a Value, list: &str) -> slice::Iter<'a, Value> {
    config[list].as_array().map(Vec::as_slice).unwrap_or_default().iter()
}

fn find<'a>(config: &'a Value, list: &str, name: &Value) -> &'a Value {
    entries(config, list).find(|entry| entry["name"] == *name).unwrap_or(&Value::Null)
}

fn has_token_or_password(user: &Value) -> bool {
    has_any(user, &["token", "tokenFile", "username"])
}

fn has_any(user: &Value, keys: &[&str]) -> bool {
    keys.iter().any(|key| user[key].as_str().is_some_and(|value| !value.is_empty()))
}

/// Where a kubeconfig has a relative path.
struct RelativePath {
    list: &'static str,
    /// The entry's name.
    entry: Value,
    pointer: String,
}

impl RelativePath {
    fn resolve(&self, config: &mut Value, file: &Path) {
        if let Some(Value::String(path)) = config.pointer_mut(&self.pointer)
            && let Ok(file) = std::path::absolute(file)
        {
            // Like kubectl, apply `..` without following symlinks.
            let mut resolved = PathBuf::new();
            for component in file.with_file_name(&*path).components() {
                if component == Component::ParentDir {
                    resolved.pop();
                } else {
                    resolved.push(component);
                }
            }
            *path = resolved.to_string_lossy().into_owned();
        }
    }
}

fn relative_paths(config: &Value) -> Vec<RelativePath> {
    let mut paths = Vec::new();
    for (list, field) in PATHS {
        for (index, entry) in entries(config, list).enumerate() {
            let Some(path) = entry.pointer(field).and_then(Value::as_str) else { continue };

            let is_program_name = field == PLUGIN_COMMAND && !path.contains('/');
            if !path.starts_with('/') && !is_program_name {
                let pointer = format!("/{list}/{index}{field}");
                paths.push(RelativePath { list, entry: entry["name"].clone(), pointer });
            }
        }
    }
    paths
}

/// kubectl's complaint about a file may quote the credentials in it, so this only repeats the parts
/// that can't contain any.
fn rejection(reply: &CommandOutput) -> Failure {
    static FILE: LazyLock<Regex> =
        LazyLock::new(|| pattern(r#"error loading config file "([^"]*)": (.*)"#));
    static HARMLESS: LazyLock<Regex> = LazyLock::new(|| {
        pattern(r#"yaml: line \d+[a-z :]*|duplicate name "[^"]*"|is a directory|permission denied"#)
    });

    let Some(complaint) = FILE.captures(&reply.stderr) else {
        return stderr::from_output("kubectl config view", reply);
    };

    let mut message = format!("kubectl cannot read the kubeconfig `{}`", &complaint[1]);
    if let Some(reason) = HARMLESS.find(&complaint[2]) {
        message += &format!(": {}", reason.as_str().trim_end());
    }
    let view = Command::new(["kubectl", "--kubeconfig", &complaint[1], "config", "view"]);
    Failure::new(ErrorKind::Unreachable, one_line(&message))
        .hint(view.comment("prints the full error, which may quote credentials"))
}

fn unusable(text: String) -> Failure {
    Failure::new(ErrorKind::Unreachable, text).hint("pass --kubeconfig PATH, or set KUBECONFIG")
}

pub(crate) fn list_contexts() -> Command {
    Command::new(["kubectl", "config", "get-contexts"])
}

/// The first hint whenever a release doesn't seem to be the one that the profile describes.
pub(crate) fn check_context_hint() -> Text {
    text!["check that you're using the right kube context: ", list_contexts()]
}

/// Puts that hint before the others. An error has at most two, so it may have to go in the message.
pub(crate) fn suspect_context(failure: &mut Failure) {
    if failure.hints.len() < 2 {
        failure.hints.insert(0, check_context_hint());
    } else {
        failure.message += &format!("\n  first, {}", check_context_hint());
    }
}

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
    /// Kept whole, because Helm and kubectl get a copy.
    config: Value,
    contexts: Contexts,
    /// The files that it came from, in order of precedence.
    files: Vec<PathBuf>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Contexts {
    #[serde(rename = "current-context")]
    current: String,
    #[serde(rename = "contexts")]
    all: Vec<NamedContext>,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct NamedContext {
    name: String,
    context: Context,
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct Context {
    cluster: String,
    user: String,
    namespace: Option<String>,
}

impl Kubeconfig {
    pub(super) const EMPTY: &Self = &Self {
        config: Value::Null,
        contexts: Contexts { current: String::new(), all: Vec::new() },
        files: Vec::new(),
    };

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
            && let Ok(minified) = view(flag, &["--minify"])
        {
            merged.config["current-context"] = minified.contexts.current.as_str().into();
            merged.contexts.current = minified.contexts.current;
        }

        // A path is relative to the first file that has its entry.
        let Self { config, files, .. } = &mut merged;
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
        let contexts = objects::parse(&config).map_err(|_| {
            unusable("`kubectl config view` printed contexts that mqctl can't read".to_owned())
        })?;

        let mut files = Vec::new();
        for line in reply.stderr.lines() {
            if let Some((_, file)) = line.split_once("] Config loaded from file: ") {
                files.push(file.trim_start().into());
            }
        }
        Ok(Self { config, contexts, files })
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
        Some(self.contexts.current.clone()).filter(|context| !context.is_empty())
    }

    /// The namespace that kubectl uses in this context without `--namespace`.
    pub(crate) fn namespace(&self, context: &str) -> &str {
        self.context(context).and_then(|it| it.namespace.as_deref()).unwrap_or("default")
    }

    pub(crate) fn contexts(&self) -> Vec<String> {
        self.contexts.all.iter().map(|context| context.name.clone()).collect()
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
        let login = self.login(context)?;
        if login.has_token_or_password() || login.has_certificate() {
            return None;
        }

        let plugin = login.exec?;
        Some(CredentialPlugin { cluster: cluster_for_plugin(self.cluster_of(context)), ..plugin })
    }

    /// Returns the user's settings if kubectl would get its token from an `auth-provider`.
    pub(super) fn user_with_auth_provider(&self, context: &str) -> Option<Login> {
        self.login(context).filter(|it| it.auth_provider.is_some() && !it.has_token_or_password())
    }

    fn context(&self, name: &str) -> Option<&Context> {
        self.contexts.all.iter().find(|it| it.name == name).map(|it| &it.context)
    }

    fn login(&self, context: &str) -> Option<Login> {
        objects::parse(&self.user_of(context)["user"]).ok()
    }

    fn user_of(&self, context: &str) -> &Value {
        self.context(context).map_or(&Value::Null, |it| find(&self.config, "users", &it.user))
    }

    fn cluster_of(&self, context: &str) -> &Value {
        let Some(context) = self.context(context) else { return &Value::Null };
        &find(&self.config, "clusters", &context.cluster)["cluster"]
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

/// How a kubeconfig user logs in. It doesn't implement `Debug`, because it holds credentials.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
pub(super) struct Login {
    token: String,
    #[serde(rename = "tokenFile")]
    token_file: String,
    username: String,
    client_certificate: Option<String>,
    client_key: Option<String>,
    pub(super) client_certificate_data: Option<String>,
    pub(super) client_key_data: Option<String>,
    auth_provider: Option<AuthProvider>,
    exec: Option<CredentialPlugin>,
}

impl Login {
    /// The token that the `auth-provider` has saved.
    pub(super) fn provider_token(&self) -> Option<&str> {
        let tokens = &self.auth_provider.as_ref()?.config;
        tokens.id_token.as_deref().or(tokens.access_token.as_deref())
    }

    fn has_token_or_password(&self) -> bool {
        [&self.token, &self.token_file, &self.username].iter().any(|it| !it.is_empty())
    }

    fn has_certificate(&self) -> bool {
        let files = [&self.client_certificate, &self.client_key];
        let inline = [&self.client_certificate_data, &self.client_key_data];
        files.into_iter().chain(inline).flatten().any(|it| !it.is_empty())
    }
}

#[derive(Default, Deserialize)]
#[serde(default)]
struct AuthProvider {
    config: ProviderTokens,
}

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "kebab-case")]
struct ProviderTokens {
    id_token: Option<String>,
    /// Used by the `gcp` and `azure` providers, which kubectl had until 1.25.
    access_token: Option<String>,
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
    let extension = find(cluster, "extensions", "client.authentication.k8s.io/exec");
    fields.insert("config".to_owned(), extension["extension"].clone());
    fields.into()
}

fn entries<'a>(config: &'a Value, list: &str) -> slice::Iter<'a, Value> {
    config[list].as_array().map(Vec::as_slice).unwrap_or_default().iter()
}

fn find<'a>(config: &'a Value, list: &str, name: &str) -> &'a Value {
    entries(config, list).find(|entry| name_of(entry) == name).unwrap_or(&Value::Null)
}

fn name_of(entry: &Value) -> &str {
    entry["name"].as_str().unwrap_or_default()
}

/// Where a kubeconfig has a relative path.
struct RelativePath {
    list: &'static str,
    /// The entry's name.
    entry: String,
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
                paths.push(RelativePath { list, entry: name_of(entry).to_owned(), pointer });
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

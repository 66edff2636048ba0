//! Reads the same kubeconfig files as kubectl to find out which contexts and clusters exist.

use std::path::{Path, PathBuf};
use std::{io, mem, slice};

use anyhow::Result;
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde::Deserialize;
use serde_json::{Value, json};
use zeroize::Zeroizing;

use super::objects;
use crate::error::{ErrorKind, Failure};
use crate::system::input_file::{self, Kind};
use crate::system::{digest, yaml};
use crate::text::{Command, Text, text};

/// The lists of named entries in a kubeconfig.
const LISTS: [&str; 3] = ["clusters", "contexts", "users"];

/// Checks before the first command that there is a usable kubeconfig.
///
/// Like kubectl, this ignores a missing file if another file exists. In a pod, kubectl needs no
/// kubeconfig at all.
///
/// # Errors
/// No file exists, or a file cannot be read.
pub(crate) fn require(files: &[PathBuf], in_a_pod: bool) -> Result<()> {
    let mut missing = Vec::new();
    for file in files {
        match read_file(file) {
            Ok(_) => {}
            Err(FileError::Missing) => missing.push(file.display().to_string()),
            Err(FileError::Broken(reason)) => {
                return Err(unusable(format!("kubeconfig `{}`: {reason}", file.display())).into());
            }
        }
    }

    if missing.len() < files.len() || in_a_pod {
        return Ok(());
    }

    let searched = if missing.is_empty() {
        "HOME is not set".to_owned()
    } else {
        format!("tried {}", missing.join(", "))
    };
    Err(unusable(format!("no kubeconfig found ({searched})")).into())
}

fn unusable(text: String) -> Failure {
    Failure::new(ErrorKind::Unreachable, text).hint("pass --kubeconfig PATH, or set KUBECONFIG")
}

enum FileError {
    Missing,
    Broken(String),
}

fn read_file(file: &Path) -> Result<Value, FileError> {
    // Many scripts use `/dev/null` as an empty kubeconfig.
    if file == Path::new("/dev/null") {
        return Ok(json!({}));
    }

    let text = match input_file::read_text(file, Kind::Settings) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => return Err(FileError::Missing),
        read => read.map_err(|error| FileError::Broken(error.to_string()))?,
    };
    yaml::parse_lenient(&text).map_err(FileError::Broken)
}

/// The merged kubeconfig for a run. It's read once, so that editing the files mid-run can't
/// redirect mqctl to another cluster.
pub(crate) struct Kubeconfig(Value);

impl Kubeconfig {
    /// Merges the files the way kubectl does: the first entry with a given name wins, and relative
    /// paths resolve against their file's directory. Missing and broken files are skipped, because
    /// `require` already checked them.
    pub(crate) fn read(files: &[PathBuf]) -> Self {
        let mut merged = json!({"apiVersion": "v1", "kind": "Config", "current-context": ""});
        for file in files {
            let mut config = read_file(file).unwrap_or_default();
            make_absolute(&mut config, file);

            for list in LISTS {
                let mut added = config[list].as_array_mut().map(mem::take).unwrap_or_default();
                added.retain(|entry| find(&merged, list, &entry["name"]).is_null());
                merged[list] = entries(&merged, list).cloned().chain(added).collect();
            }

            if merged["current-context"] == "" && config["current-context"].is_string() {
                merged["current-context"] = config["current-context"].take();
            }
        }
        Self(merged)
    }

    pub(crate) fn current_context(&self) -> Option<String> {
        self.0["current-context"].as_str().filter(|context| !context.is_empty()).map(str::to_owned)
    }

    /// The namespace that kubectl uses in this context without `--namespace`.
    pub(crate) fn namespace(&self, context: &str) -> &str {
        let entry = find(&self.0, "contexts", &context.into());
        entry["context"]["namespace"].as_str().unwrap_or("default")
    }

    pub(crate) fn contexts(&self) -> Vec<String> {
        entries(&self.0, "contexts")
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

    /// The path in the API server's URL, without a trailing slash. It's usually empty.
    pub(crate) fn server_path(&self, context: &str) -> &str {
        let url = self.cluster_of(context)["server"].as_str().unwrap_or_default();
        let address = url.split_once("://").map_or(url, |(_, address)| address);
        address.find('/').map_or("", |start| address[start..].trim_end_matches('/'))
    }

    /// Returns the plugin that kubectl would run. It doesn't if the user has other credentials.
    pub(crate) fn credential_plugin(&self, context: &str) -> Option<CredentialPlugin> {
        let user = &self.user_of(context)["user"];
        let others =
            ["token", "tokenFile", "username", "client-certificate", "client-certificate-data"];
        if others.iter().any(|key| user[key].as_str().is_some_and(|value| !value.is_empty())) {
            return None;
        }

        let plugin: CredentialPlugin = objects::parse(&user["exec"]).ok()?;
        Some(CredentialPlugin { cluster: cluster_for_plugin(self.cluster_of(context)), ..plugin })
    }

    fn user_of(&self, context: &str) -> &Value {
        let name = &find(&self.0, "contexts", &context.into())["context"]["user"];
        find(&self.0, "users", name)
    }

    fn cluster_of(&self, context: &str) -> &Value {
        let name = &find(&self.0, "contexts", &context.into())["context"]["cluster"];
        &find(&self.0, "clusters", name)["cluster"]
    }

    /// Returns the contents of the private copy that Helm and kubectl read, in which `plugin`
    /// replaces the user's `exec` section. Returns `None` for a user with an `auth-provider`,
    /// because kubectl writes refreshed tokens back to the file and the old ones may stop working.
    pub(crate) fn to_copy(
        &self,
        context: &str,
        plugin: Option<Value>,
    ) -> Option<Zeroizing<String>> {
        let mut user = self.user_of(context).clone();
        if user["user"]["auth-provider"].is_object() || self.contexts().is_empty() {
            return None;
        }
        if let Some(plugin) = plugin {
            user["user"]["exec"] = plugin;
        }

        let mut copy = self.0.clone();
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

/// Makes a kubeconfig's relative paths absolute, like client-go's `ResolveLocalPaths`. An `exec`
/// plugin's command counts as a path only if it contains a slash.
fn make_absolute(config: &mut Value, file: &Path) {
    let Ok(file) = std::path::absolute(file) else { return };
    let Some(dir) = file.parent() else { return };

    for cluster in config["clusters"].as_array_mut().into_iter().flatten() {
        resolve_path(cluster, "/cluster/certificate-authority", dir);
    }

    for user in config["users"].as_array_mut().into_iter().flatten() {
        for key in ["client-certificate", "client-key", "tokenFile"] {
            resolve_path(user, &format!("/user/{key}"), dir);
        }
        if user["user"]["exec"]["command"].as_str().is_some_and(|command| command.contains('/')) {
            resolve_path(user, "/user/exec/command", dir);
        }
    }
}

fn resolve_path(entry: &mut Value, pointer: &str, dir: &Path) {
    if let Some(Value::String(path)) = entry.pointer_mut(pointer)
        && !path.is_empty()
    {
        *path = dir.join(&*path).to_string_lossy().into_owned();
    }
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

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests create their own fixture files")]
mod tests {
    use super::*;

    #[test]
    fn ignores_missing_files_but_rejects_invalid_ones() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, text: &str| {
            let path = dir.path().join(name);
            fs_err::write(&path, text).unwrap();
            path
        };
        let good = file("good", "{\"kind\": Config, \"current-context\": a}");
        let broken = file("broken", "a: [\n");
        let list = file("list", "- a\n");
        let missing = dir.path().join("missing");

        let refused = |files: &[&PathBuf], in_a_pod| {
            let files: Vec<PathBuf> = files.iter().map(|&file| file.clone()).collect();
            require(&files, in_a_pod).err().map(|error| error.to_string())
        };
        assert_eq!(refused(&[&missing, &good], false), None);
        assert_eq!(refused(&[&missing], true), None);
        assert!(refused(&[&missing], false).unwrap().starts_with("no kubeconfig found (tried "));
        assert!(refused(&[&good, &broken], true).unwrap().contains("not valid YAML"));
        assert!(refused(&[&list], false).unwrap().ends_with(": not a YAML mapping"));
        assert_eq!(Kubeconfig::read(&[missing, good]).current_context().as_deref(), Some("a"));
    }

    #[test]
    fn merges_files_like_kubectl() {
        let dir = tempfile::tempdir().unwrap();
        let file = |name: &str, server: &str, context: &str| {
            let path = dir.path().join(name).join("config");
            fs_err::create_dir_all(path.parent().unwrap()).unwrap();
            let text = format!(
                "current-context: {context}\n\
                 clusters:\n- name: c\n  cluster: {{server: {server}, \
                 certificate-authority: ca.crt}}\n\
                 contexts:\n- name: {context}\n  context: {{cluster: c, user: {name}}}\n\
                 users:\n- name: {name}\n  user: {{client-key: /k, tokenFile: t, \
                 exec: {{command: aws}}}}\n\
                 - name: plugin\n  user: {{exec: {{command: bin/login}}}}\n"
            );
            fs_err::write(&path, text).unwrap();
            path
        };

        let merged =
            Kubeconfig::read(&[file("a", "https://a", "one"), file("b", "https://b", "two")]);
        assert_eq!(
            (merged.current_context().unwrap().as_str(), merged.contexts().len()),
            ("one", 2)
        );
        assert!(
            merged.cluster("two").unwrap().starts_with("https://a (authority "),
            "the first cluster `c` wins"
        );

        let here = dir.path().display().to_string();
        let user = |name: &str| find(&merged.0, "users", &name.into())["user"].clone();
        assert_eq!(
            user("b"),
            json!({
                "client-key": "/k",
                "tokenFile": format!("{here}/b/t"),
                "exec": {"command": "aws"},
            })
        );
        assert_eq!(user("plugin")["exec"]["command"], format!("{here}/a/bin/login"));
        assert_eq!(
            merged.0["clusters"][0]["cluster"]["certificate-authority"],
            format!("{here}/a/ca.crt")
        );
    }
}

//! `kubectl proxy`. Each request becomes the [`Call`] that kubectl would need for the same thing,
//! so that one kind of rule covers both.

use std::cell::RefCell;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::path::Path;

use percent_encoding::percent_decode_str;
use serde_json::{Value, json};

use crate::cluster::Cluster;
use crate::{Call, Reply, status};

/// The kinds that mqctl has to look up, by API group.
const DISCOVERABLE: [(&str, &str); 8] = [
    ("argoproj.io", "Application"),
    ("argoproj.io", "ApplicationSet"),
    ("cert-manager.io", "Certificate"),
    ("helm.toolkit.fluxcd.io", "HelmRelease"),
    ("kustomize.toolkit.fluxcd.io", "Kustomization"),
    ("rabbitmq.com", "RabbitmqCluster"),
    ("rbac.authorization.k8s.io", "ClusterRole"),
    ("rbac.authorization.k8s.io", "ClusterRoleBinding"),
];

/// An HTTP status and a body.
type Response = (u16, String);

pub(crate) fn serve(world: &Path, started_as: &Call) {
    let listener = UnixListener::bind(started_as.value_of("--unix-socket").unwrap()).unwrap();
    std::thread::scope(|scope| {
        for client in listener.incoming().flatten() {
            // A thread costs more than the request, so only use one if the request may block.
            if world.join("hold").exists() {
                scope.spawn(move || serve_one(world, started_as, &client));
            } else {
                serve_one(world, started_as, &client);
            }
        }
    });
}

fn serve_one(world: &Path, started_as: &Call, mut client: &UnixStream) -> Option<()> {
    let mut reader = BufReader::new(client);
    let lines = reader.by_ref().lines().map_while(Result::ok);
    let head: Vec<String> = lines.take_while(|line| !line.is_empty()).collect();
    let length =
        head.iter().find_map(|line| line.strip_prefix("Content-Length: ")?.parse().ok())?;
    let body = std::io::read_to_string(reader.take(length)).ok()?;

    let mut words = head[0].split(' ');
    let (method, url) = (words.next()?, words.next()?);
    let (path, query) = url.split_once('?').unwrap_or((url, ""));
    let headers = RefCell::<String>::default();
    let (status, body) =
        Request { world, started_as, method, path, query, body, headers: &headers }.answer();

    let date = Cluster::of(world).text("date").map(|date| format!("Date: {date}\r\n"));
    let headers = headers.take() + &date.unwrap_or_default();
    let response = format!("HTTP/1.0 {status} -\r\n{headers}\r\n{body}");
    client.write_all(response.as_bytes()).ok()
}

struct Request<'a> {
    world: &'a Path,
    started_as: &'a Call,
    method: &'a str,
    path: &'a str,
    query: &'a str,
    body: String,
    /// The response's header lines.
    headers: &'a RefCell<String>,
}

impl Request<'_> {
    fn answer(&self) -> Response {
        let cluster = Cluster::of(self.world);
        if cluster.in_world("outage").is_some() {
            return (500, "dial tcp 192.0.2.1:6443: connect: connection refused".to_owned());
        }
        if cluster.in_world("starting").is_some() {
            // It hasn't loaded its RBAC rules yet.
            return match self.path {
                "/readyz" => (500, "[-]informer-sync failed".to_owned()),
                _ => response_for("Error from server (Forbidden): it is forbidden"),
            };
        }
        let prefix = cluster.text("path-prefix").unwrap_or_default();
        let Some(path) = self.path.strip_prefix(&prefix) else { return unknown_path() };

        let path = percent_decode_str(path).decode_utf8_lossy();
        let segments: Vec<&str> = path.split('/').skip(1).collect();
        let answer = match segments[..] {
            ["readyz"] => match cluster.in_world("failed-check") {
                Some(check) => Err((500, check)),
                None => Ok("ok".to_owned()),
            },
            [.., "selfsubjectaccessreviews"] => self.review_access(),
            [.., "selfsubjectreviews"] => {
                let name = cluster.text("username").ok_or_else(unknown_path);
                name.map(|name| json!({"status": {"userInfo": {"username": name}}}).to_string())
            }
            ["apis", group] => {
                Ok(json!({"versions": [{"groupVersion": format!("{group}/v0")}]}).to_string())
            }
            ["apis", group, version]
                if version == "v0" || DISCOVERABLE.iter().any(|(known, _)| *known == group) =>
            {
                Ok(resources_of(group))
            }
            ["api", _] | ["apis", _, _] => self.call(None, &["get", "--raw", &path]),
            ["api", _, ref rest @ ..] => self.resource(None, rest),
            ["apis", group, _, ref rest @ ..] => {
                let is_custom = group.contains('.') && !group.ends_with(".k8s.io");
                self.resource(is_custom.then_some(group), rest)
            }
            _ => Err(unknown_path()),
        };
        answer.map_or_else(|error| error, |body| (200, body))
    }

    fn resource(&self, custom_group: Option<&str>, path: &[&str]) -> Result<String, Response> {
        let (namespace, path) = match path {
            ["namespaces", namespace, rest @ ..] if !rest.is_empty() => (Some(*namespace), rest),
            _ => (None, path),
        };
        let custom_kind = custom_group.map(|group| format!("{}.{group}", path[0]));

        match *path {
            _ if self.method == "DELETE" => {
                self.call(namespace, &["delete", "--raw", self.path, "--filename", "-"])?;
                Ok("{}".to_owned())
            }
            _ if self.method != "GET" => {
                self.write(namespace, &custom_kind.unwrap_or(singular(path[0])), path.get(1))
            }
            [plural] => self.list(namespace, custom_kind.as_deref().unwrap_or(plural)),
            [plural, name] => self.get(namespace, &custom_kind.unwrap_or(singular(plural)), name),
            ["pods", pod, "log"] => self.log(namespace, pod),
            _ => Err(unknown_path()),
        }
    }

    fn write(
        &self,
        namespace: Option<&str>,
        kind: &str,
        name: Option<&&str>,
    ) -> Result<String, Response> {
        let name = name.copied().unwrap_or_default();
        let is_dry_run = self.parameter("dryRun").as_deref() == Some("All");
        let force = self.parameter("force").map(|force| format!("--force-conflicts={force}"));

        let words = match (self.method, is_dry_run, &force) {
            ("POST", false, _) => {
                vec!["create", "--validate=false", "--filename", "-", "--output", "json"]
            }
            ("POST", true, _) => {
                vec!["create", "--dry-run=server", "--validate=false", "--filename", "-"]
            }
            ("PUT", false, _) => {
                vec!["replace", "--validate=false", "--filename", "-", "--output", "json"]
            }
            ("PUT", true, _) => vec!["replace", "--dry-run=server", "--filename", "-"],
            (_, true, Some(force)) => {
                let rest = ["--field-manager", "helm", "--filename", "-"];
                [["apply", "--server-side", "--dry-run=server", force], rest].concat()
            }
            (_, true, None) => vec!["patch", kind, name, "--patch", &self.body, "--dry-run=server"],
            _ if kind == "lease" => {
                vec!["patch", kind, name, "--type", "json", "--patch", &self.body]
            }
            _ => vec!["patch", kind, name, "--type", "merge", "--patch-file", "/dev/stdin"],
        };
        let output = self.call(namespace, &words)?;

        // The API server responds with the object even where kubectl doesn't print it.
        Ok(match self.method {
            _ if !output.trim().is_empty() => output,
            "PATCH" if force.is_none() => json!({"metadata": {"name": name}}).to_string(),
            _ if is_dry_run => self.body.clone(),
            _ => output,
        })
    }

    fn get(&self, namespace: Option<&str>, kind: &str, name: &str) -> Result<String, Response> {
        let object = format!("{kind}/{name}");
        let output =
            self.call(namespace, &["get", "--ignore-not-found", "--output", "json", &object])?;
        let Some(found) = objects_of_kind(&output, kind) else { return Ok(output) };

        // A rule may respond with several objects at once.
        let is_wanted = |object: &&Value| found.len() == 1 || object["metadata"]["name"] == name;
        found.iter().find(is_wanted).map(Value::to_string).ok_or_else(|| not_found(name))
    }

    fn list(&self, namespace: Option<&str>, kind: &str) -> Result<String, Response> {
        let [labels, fields] = ["labelSelector", "fieldSelector"].map(|key| self.parameter(key));
        let mut args = vec!["get", kind];
        args.extend(labels.iter().flat_map(|labels| ["--selector", labels]));
        args.extend(fields.iter().flat_map(|fields| ["--field-selector", fields]));
        args.extend(["--output", "json"]);
        args.extend(namespace.is_none().then_some("--all-namespaces"));

        let output = self.call(namespace, &args)?;
        let items = objects_of_kind(&output, &singular(kind));
        Ok(items.map_or(output, |items| self.page(&items).to_string()))
    }

    /// The token for a page is the index of its first item.
    fn page(&self, items: &[Value]) -> Value {
        let number = |key| self.parameter(key)?.parse::<usize>().ok();
        let start = number("continue").unwrap_or(0);
        let end = number("limit").map_or(items.len(), |limit| items.len().min(start + limit));
        let next = if end < items.len() { end.to_string() } else { String::new() };
        json!({"metadata": {"continue": next}, "items": items[start..end]})
    }

    fn log(&self, namespace: Option<&str>, pod: &str) -> Result<String, Response> {
        let [container, tail] = ["container", "tailLines"].map(|key| self.parameter(key).unwrap());
        let mut args = vec!["logs", pod, "--container", &container, "--tail", &tail];
        args.extend(self.parameter("previous").map(|_| "--previous"));
        self.call(namespace, &args)
    }

    /// A rule only has to list the permissions that it denies.
    fn review_access(&self) -> Result<String, Response> {
        let permission = |review: &Value| {
            let attributes = &review["spec"]["resourceAttributes"];
            let part = |key| attributes[key].as_str().unwrap_or_default().to_owned();
            ["verb", "resource", "subresource"].map(part)
        };
        let asked: Value = serde_json::from_str(&self.body).unwrap();
        let namespace = asked["spec"]["resourceAttributes"]["namespace"].as_str();

        let output = self.call(namespace, &["create", "--filename", "-"])?;
        let Some(reviews) = objects_of_kind(&output, "selfsubjectaccessreview") else {
            return Ok(output);
        };
        let review = reviews.into_iter().find(|review| permission(review) == permission(&asked));
        Ok(review.unwrap_or(json!({"status": {"allowed": true}})).to_string())
    }

    fn parameter(&self, key: &str) -> Option<String> {
        let value = self.query.split('&').find_map(|it| it.strip_prefix(key)?.strip_prefix('='))?;
        Some(percent_decode_str(value).decode_utf8_lossy().into_owned())
    }

    fn call(&self, namespace: Option<&str>, words: &[&str]) -> Result<String, Response> {
        let global_flags = self.started_as.args.iter().take_while(|arg| *arg != "proxy");
        let mut args: Vec<&str> = global_flags.map(String::as_str).collect();
        args.extend(namespace.iter().flat_map(|name| ["--namespace", name]));
        args.extend(words);

        let call = Call {
            program: "kubectl".to_owned(),
            args: args.into_iter().map(str::to_owned).collect(),
            stdin: self.body.clone(),
            is_request: true,
        };
        let Reply { code, stdout, stderr } = crate::handle(self.world, &call);

        let mut headers = self.headers.borrow_mut();
        let mut error = String::new();
        for line in stderr.lines() {
            match line.strip_prefix("Warning: ") {
                Some(warning) => *headers += &format!("Warning: 299 - {}\r\n", json!(warning)),
                None => error += &format!("{line}\n"),
            }
        }
        if code == 0 {
            return Ok(stdout);
        }

        let (code, body) = response_for(error.trim());
        let status: Value = body.parse().unwrap_or_default();
        if let Some(seconds) = status["details"]["retryAfterSeconds"].as_u64() {
            *headers += &format!("Retry-After: {seconds}\r\n");
        }
        Err((code, body))
    }
}

/// The response that makes kubectl print this error.
fn response_for(error: &str) -> Response {
    if error.contains("doesn't have a resource type") {
        return unknown_path();
    }

    // The proxy reports a broken connection itself, as plain text.
    let lowercase = error.to_lowercase();
    if ["unable to connect", "was refused", "connection reset"]
        .iter()
        .any(|it| lowercase.contains(it))
    {
        return (500, error.trim_start_matches("Unable to connect to the server: ").to_owned());
    }

    let status = status::from_printed(error);
    (status["code"].as_u64().unwrap().try_into().unwrap(), status.to_string())
}

fn not_found(name: &str) -> Response {
    response_for(&format!("Error from server (NotFound): {name:?} not found"))
}

fn unknown_path() -> Response {
    (404, "404 page not found".to_owned())
}

fn resources_of(group: &str) -> String {
    let kinds = DISCOVERABLE.iter().filter(|(owner, _)| *owner == group);
    let resources = kinds.map(|(_, kind)| {
        let plural = kind.to_lowercase() + "s";
        json!({"kind": kind, "name": plural, "namespaced": !kind.starts_with("Cluster")})
    });
    json!({"resources": resources.collect::<Value>()}).to_string()
}

/// Returns `None` unless the output is a List or a stream of objects.
fn objects_of_kind(output: &str, kind: &str) -> Option<Vec<Value>> {
    let documents = serde_json::Deserializer::from_str(output).into_iter::<Value>();
    let mut objects: Vec<Value> = documents.collect::<Result<_, _>>().ok()?;
    if let Some(items) = objects.first()?["items"].as_array() {
        objects = items.clone();
    }

    objects
        .retain(|it| it["kind"].as_str().is_none_or(|own| kind.starts_with(&own.to_lowercase())));
    Some(objects)
}

pub(crate) fn singular(plural: &str) -> String {
    let endings = [("sses", "ss"), ("ies", "y"), ("s", "")];
    let shortened =
        endings.iter().find_map(|(many, one)| Some(plural.strip_suffix(many)?.to_owned() + one));
    shortened.unwrap_or_else(|| plural.to_owned())
}

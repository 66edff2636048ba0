//! What runs in a broker's container.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};

use crate::cluster::Cluster;
use crate::kubectl::pods_of;
use crate::membership::{self, Membership};
use crate::{Call, Reply};

pub(crate) fn answer(cluster: &Cluster, call: &Call) -> Option<Reply> {
    let pod = call.words().into_iter().skip(1).find(|word| !word.starts_with('-')).unwrap();
    if Membership::read(cluster).is_some() && !cluster.has(&format!("pod.{pod}")) {
        return Some(pod_not_found(pod));
    }
    if let Some(function) = call.function() {
        return Some(match call_function(cluster, pod, function, &call.input())? {
            Ok(json) => Reply::success(format!("mqctl {json}\n")),
            Err(failure) => failure,
        });
    }

    if call.is_probe() {
        let probe = membership::probe(cluster, pod);
        return Some(probe.map_or_else(|| Reply::failure("no probe"), Reply::success));
    }
    if call.stdin.contains("find_denied()") {
        let verdict = cluster.text(&format!("data-access.{pod}"));
        return Some(Reply::success(verdict.unwrap_or_else(|| "writable\n".to_owned())));
    }
    if call.stdin.contains("RABBITMQ_LOG_BASE") {
        let file = cluster.text(&format!("log-file.{pod}")).unwrap_or_default();
        let lines: Vec<&str> = file.split_inclusive('\n').collect();
        let tail = call.stdin.lines().next()?.rsplit_once("lines=")?.1;
        let start = if tail == "+1" { 0 } else { lines.len().saturating_sub(tail.parse().ok()?) };
        return Some(Reply::success(lines[start..].concat()));
    }
    if call.stdin.ends_with("kill -TERM 1") {
        cluster.start_all_brokers();
    }
    write_feature_flags(cluster, pod, &call.stdin);
    Some(Reply::default())
}

fn pod_not_found(pod: &str) -> Reply {
    Reply::failure(format!("Error from server (NotFound): pods \"{pod}\" not found"))
}

fn call_function(
    cluster: &Cluster,
    pod: &str,
    function: &str,
    input: &Value,
) -> Option<Result<Value, Reply>> {
    let (release, _ordinal) = pod.rsplit_once('-').unwrap();
    let ok = json!("ok");

    Some(Ok(match function {
        "mqctl_status:read" => return Some(status(cluster, pod, input)),
        "mqctl_service:measure" => service_level(cluster, pod, input),
        "mqctl_effective:read" => effective_setup(cluster, pod),
        "mqctl_queues:list" => queues(cluster, input["withCounts"] == true),
        "mqctl_backlog:read" => json!({
            "brokers": contents(cluster, release)["brokers"],
            "unreplicated": {"count": 0, "names": []},
        }),
        "mqctl_contents:read" => contents(cluster, release),
        "mqctl_activity:sample"
        | "mqctl_clients:list"
        | "mqctl_repair:repair"
        | "mqctl_members:sizes_to_restore" => json!([]),
        "mqctl_origins:list" => json!({"possible": ["invoices", "orders"], "next": []}),
        "mqctl_move:move" => json!({"moved": input["limit"]}),
        "mqctl_recreation_check:inspect" => inspect_recreation(cluster, input),
        "mqctl_recreation:advance" => advance_recreation(cluster, input),
        "mqctl_users:write" => json!({"problem": null}),
        "mqctl_backup:count" | "mqctl_users:read" | "mqctl_tls:log_in" => json!({}),

        "mqctl_data_id:write" => {
            let file = format!("answer.{pod}");
            cluster.change_json(&file, |status| status["dataId"] = input["id"].clone());
            ok
        }

        "mqctl_traffic:sample" => traffic(cluster, pod),
        "mqctl_streams:verify" | "mqctl_watchdog:renew" => json!(true),
        "mqctl_connections:close" => json!(1),

        "mqctl_credentials:open_users" => cluster.json("open-users").unwrap_or_else(|| json!([])),
        "mqctl_credentials:disclose" => {
            json!({"cookie": credential(cluster, "erlang-cookie"), "password": credential(cluster, "started-with")})
        }
        "mqctl_credentials:change_password" => {
            let password = STANDARD.encode(input["password"].as_str().unwrap());
            cluster
                .change_json("runs-with", |credentials| credentials["password"] = password.into());
            ok
        }

        "mqctl_definitions:export" if cluster.has("recreation") => {
            let refusal = Reply::failure(
                "Error: some queues are still being recreated\ncommand terminated with exit code 70",
            );
            return Some(Err(Reply { code: 70, ..refusal }));
        }
        "mqctl_definitions:export" => definitions(cluster, release),
        "mqctl_definitions:find_refused" => Value::Null,
        "mqctl_definitions:import" => {
            if release == "prodmq-next" {
                let mut imported = definitions(cluster, "prodmq");
                if let Some(policies) = input["definitions"].get("policies") {
                    imported["policies"] = policies.clone();
                }
                cluster.write("imported.json", &imported.to_string());
                advance_migration(cluster, "imported");
            }
            ok
        }

        "mqctl_migration:inventory" => {
            cluster.json(&format!("inventory.{release}")).unwrap_or_default()
        }
        "mqctl_migration:create_user" | "mqctl_migration:delete_user" => {
            for file in [cluster.files("prodmq."), vec!["inventory.prodmq".to_owned()]].concat() {
                cluster.change_json(&file, |inventory| {
                    inventory["hasMigrationUser"] = function.contains("create").into();
                });
            }
            ok
        }
        "mqctl_migration:create_shovels" => {
            advance_migration(cluster, "moved");
            ok
        }
        "mqctl_migration:delete_shovels" => {
            advance_migration(cluster, "free");
            ok
        }

        "mqctl_cluster:evidence" => json!({"running": true}),
        "mqctl_survivors:boot" => {
            cluster.create_pod(&format!("pod.{pod}"));
            ok
        }
        "mqctl_survivors:queues" => cluster.json("located-queues").unwrap_or_else(|| json!([])),
        "mqctl_fence:answering" => cluster.json("answering").unwrap_or_else(|| json!([])),
        "mqctl_khepri_migration:settle" => {
            for file in cluster.files("answer.") {
                cluster
                    .change_json(&file, |status| status["hasInterruptedMigration"] = false.into());
            }
            ok
        }
        "mqctl_cluster:force_load" | "mqctl_khepri_migration:load_mnesia" => {
            cluster.start_all_brokers();
            ok
        }
        "mqctl_backup:arm_watchdog"
        | "mqctl_cluster:await_safe_to_stop"
        | "mqctl_cluster:register_projections"
        | "mqctl_cluster:write_to_khepri"
        | "mqctl_definitions:delete"
        | "mqctl_fence:close"
        | "mqctl_fence:lift"
        | "mqctl_holds:hold"
        | "mqctl_holds:release"
        | "mqctl_members:forget"
        | "mqctl_members:forget_lost"
        | "mqctl_members:join"
        | "mqctl_members:leave"
        | "mqctl_members:place"
        | "mqctl_retained:keep"
        | "mqctl_survivors:take_over"
        | "mqctl_users:delete" => ok,
        _ => return None,
    }))
}

/// Reads `answer.POD`, filling in the `COOKIE` and `LOGIN` placeholders based on the broker's
/// credentials.
fn status(cluster: &Cluster, pod: &str, input: &Value) -> Result<Value, Reply> {
    if !cluster.has(&format!("pod.{pod}")) {
        return Err(pod_not_found(pod));
    }
    let unreachable = format!(
        "Error: unable to perform an operation on node 'rabbit@{pod}'. Please see diagnostics information"
    );
    let membership = Membership::read(cluster).filter(|_| !pod.starts_with("prodmq-next-"));
    let mut status = cluster
        .json(&format!("answer.{pod}"))
        .filter(|_| !membership.as_ref().is_some_and(|it| it.is_down(pod)))
        .ok_or(Reply { code: 69, ..Reply::failure(unreachable) })?;
    if let Some(membership) = membership {
        membership.report(&mut status, ["members", "up"]);
    }

    let decode = |key| {
        credential(cluster, key).map(|text| STANDARD.decode(text).unwrap()).unwrap_or_default()
    };
    if status["cookie"] == "COOKIE" {
        status["cookie"] = hex::encode(Sha256::digest(decode("erlang-cookie"))).into();
    }
    if input["details"] == json!(["applications", "listeners"]) && status["listeners"].is_null() {
        let open = [5671, 5672, 15672, 15692].map(|port| json!({"port": port}));
        status["listeners"] = json!({"open": open});
    }
    if status["login"] == "LOGIN" {
        status["login"] = json!(
            input["password"].as_str().map(|password| password.as_bytes() == decode("password"))
        );
    }
    Ok(status)
}

/// A healthy broker, with the fields in `service-level.POD` replaced. The baseline reads
/// `service-level-before.POD` instead, so a test can write both in advance.
fn service_level(cluster: &Cluster, pod: &str, input: &Value) -> Value {
    if !status(cluster, pod, input).is_ok_and(|status| status["running"] == true) {
        return Value::Null;
    }

    let mut level = json!({
        "peers": 2,
        "memory": {"bytes": 200 << 20, "limit": 600 << 20},
        "disk": {"bytes": 7_u64 << 30, "limit": 1 << 30},
        "listeners": [{"port": 5672, "protocol": "amqp"}],
        "login": {"reached": "confirm"},
    });

    let file = if input["clients"].is_null() { "service-level-before" } else { "service-level" };
    if let Some(Value::Object(fields)) = cluster.json(&format!("{file}.{pod}")) {
        level.as_object_mut().unwrap().extend(fields);
    }
    level
}

/// All brokers are alike, apart from the fields in `effective.POD` or `effective.trial`.
pub(crate) fn effective_setup(cluster: &Cluster, broker: &str) -> Value {
    let mut setup = json!({
        "service": {"version": "4.0.5"},
        "erlang": 26,
        "supportedFlags": [],
        "enabledFlags": [],
        "plugins": {},
        "hasGuest": false,
        "settings": {"rabbit": {}},
    });

    if let Some(Value::Object(fields)) = cluster.json(&format!("effective.{broker}")) {
        setup.as_object_mut().unwrap().extend(fields);
    }
    setup
}

/// Reads `traffic.POD`. Without that file, there are no clients, and the habits come from the
/// broker's status.
fn traffic(cluster: &Cluster, pod: &str) -> Value {
    cluster.json(&format!("traffic.{pod}")).unwrap_or_else(|| {
        let mut habits = json!({"settings": {}, "plugins": []});
        let status = cluster.json(&format!("answer.{pod}")).unwrap_or_default();
        for key in ["version", "khepri", "flagsOff", "settings", "plugins", "uses"] {
            if !status[key].is_null() {
                habits[key] = status[key].clone();
            }
        }
        json!({"members": [format!("rabbit@{pod}")], "hasStatistics": true, "habits": habits})
    })
}

/// Returns a base64-encoded credential from the `runs-with` file if the test wrote one, and
/// otherwise from the Secret.
fn credential(cluster: &Cluster, key: &str) -> Option<String> {
    let of_brokers =
        cluster.json("runs-with").and_then(|file| file[key].as_str().map(str::to_owned));
    of_brokers.or_else(|| {
        let mut secrets = cluster
            .files("secret.")
            .into_iter()
            .filter(|file| file.ends_with("-mqctl-credentials"));
        secrets.find_map(|file| cluster.object(&file)?.data.remove(key))
    })
}

/// Every pod that can reach its volume has a responsive broker,
/// and all queues are healthy. There are 37 queues with 1204
/// messages to count.
fn queues(cluster: &Cluster, with_counts: bool) -> Value {
    let mut pods = cluster.files("pod.");
    pods.retain(|file| !cluster.text(file).unwrap_or_default().contains("node affinity"));

    let brokers: Vec<String> =
        pods.iter().map(|file| file.replacen("pod.", "rabbit@", 1)).collect();
    let first = &brokers[..brokers.len().min(1)];

    let queue = |number: u32| {
        json!({
            "vhost": "/", "name": format!("q{number}"), "type": "classic", "durable": true,
            "leader": first.first(), "members": first, "online": first, "joining": [],
            "counts": {"ready": if number == 1 { 1204 } else { 0 }, "unacked": 0, "consumers": 0},
        })
    };
    let queues: Vec<Value> = (1..=37).filter(|_| with_counts).map(queue).collect();
    let mut listing = json!({"brokers": brokers, "running": brokers, "silent": [], "stoppedVhosts": [], "queues": queues});
    if let Some(membership) = Membership::read(cluster) {
        membership.report(&mut listing, ["brokers", "running"]);
    }
    listing
}

/// The same 37 queues, for the comparison before and after a change.
fn contents(cluster: &Cluster, release: &str) -> Value {
    let pods = pods_of(cluster, "cluster", release);
    let brokers: Vec<String> =
        pods.iter().map(|(_, file)| file.replacen("pod.", "rabbit@", 1)).collect();

    let names: Vec<String> = (1..=37).map(|number| format!("q{number}")).collect();
    let mut counts = vec![[0, 0]; names.len()];
    counts[0] = [1204, 0];
    let group = json!({
        "vhost": "/", "type": "classic", "broker": format!("rabbit@{release}-0"),
        "names": names, "counts": counts,
    });
    json!({"brokers": brokers, "vhosts": ["/"], "groups": [group], "activity": []})
}

/// Any queue can be recreated, unless `obstacles` lists it. `recreation` is an unfinished one.
fn inspect_recreation(cluster: &Cluster, input: &Value) -> Value {
    let unfinished = cluster.json("recreation");
    let taken = unfinished.as_ref().and_then(|it| it["queues"].as_array());
    let mut requests = input["queues"].as_array().unwrap().clone();
    requests.retain(|request| taken.is_none_or(|queues| !queues.contains(&request["queue"])));

    let describe = |request: &Value| {
        let kind = request["change"]["type"].as_str().unwrap_or("classic");
        json!({
            "queue": request["queue"], "messages": 12, "newType": kind,
            "changesPriorities": false, "getsDeliveryLimit": kind == "quorum",
        })
    };

    let mut obstacles = cluster.json("obstacles").unwrap_or_else(|| json!([]));
    let is_requested = |queue: &Value| requests.iter().any(|request| request["queue"] == *queue);
    obstacles.as_array_mut().unwrap().retain(|obstacle| is_requested(&obstacle["queue"]));
    json!({
        "unfinished": unfinished,
        "queues": requests.iter().map(describe).collect::<Vec<_>>(),
        "obstacles": obstacles,
        "connections": 2,
    })
}

/// Gets it all done in one call. The brokers then export `recreated.json`, if there is one.
fn advance_recreation(cluster: &Cluster, input: &Value) -> Value {
    let unfinished = cluster.json("recreation").unwrap_or_else(|| input.clone());
    cluster.remove("recreation");
    if let Some(definitions) = cluster.text("recreated.json").filter(|_| input["goal"] == "new") {
        cluster.write("definitions.json", &definitions);
    }

    let queues = unfinished["queues"].as_array().unwrap().len();
    json!({"outcome": "done", "queues": queues, "messages": 12 * queues, "closedMilliseconds": 1200})
}

/// A migration's new release exports whatever it imported.
fn definitions(cluster: &Cluster, release: &str) -> Value {
    let file = if release == "prodmq-next" { "imported.json" } else { "definitions.json" };
    cluster.json(file).unwrap_or_else(|| json!({"users": [{"name": "user"}]}))
}

/// Each `RELEASE.STAGE` file holds the inventory after that stage.
fn advance_migration(cluster: &Cluster, stage: &str) {
    for release in ["prodmq", "prodmq-next"] {
        if let Some(inventory) = cluster.text(&format!("{release}.{stage}")) {
            cluster.write(&format!("inventory.{release}"), &inventory);
        }
    }
}

/// If the script writes the feature flags file, the probe reports those flags from then on.
pub(crate) fn write_feature_flags(cluster: &Cluster, pod: &str, script: &str) {
    let Some((flags, _)) =
        script.split_once("<<'FLAGS'").and_then(|(_, rest)| rest.split_once("FLAGS"))
    else {
        return;
    };

    let file = format!("probe.{pod}");
    let probe = cluster.text(&file).unwrap();
    let (before, section) = probe.split_once("@@ flags\n").unwrap();
    let after = section.find("@@ ").map_or("", |next| &section[next..]);
    cluster.write(&file, &format!("{before}@@ flags\n{flags}\n{after}"));
}

//! `kubectl logs`.

use std::path::Path;
use std::time::Duration;

use crate::cluster::Cluster;
use crate::{Call, Reply};

pub(crate) fn answer(cluster: &Cluster, call: &Call) -> Reply {
    if call.fits("*mqctl/reader=*") {
        return of_helper_pods(cluster);
    }
    if cluster.in_world("crash-loop").is_some() {
        crash_again(cluster);
    }
    if call.has("--timestamps") {
        return stream(cluster, call);
    }

    let pod = call.words()[1];
    let tail = call.value_of("--tail").and_then(|lines| lines.parse().ok()).unwrap_or(usize::MAX);
    let container = call.value_of("--container").unwrap();
    let file = if call.has("--previous") { "previous" } else { "log" };
    let log = cluster.text(&format!("{file}.{pod}")).unwrap_or_default();

    // Each line says which container it's from, as with `kubectl logs --prefix`.
    let prefix = format!("[pod/{pod}/{container}] ");
    let lines: Vec<&str> =
        log.split_inclusive('\n').filter_map(|line| line.strip_prefix(&prefix)).collect();
    Reply::success(lines[lines.len().saturating_sub(tail)..].concat())
}

/// Time has to pass for a crash loop, and mqctl reads the log once per poll.
fn crash_again(cluster: &Cluster) {
    for file in cluster.files("pod.") {
        cluster.change(&file, |pod| {
            let restarts = &mut pod.status["containerStatuses"][0]["restartCount"];
            if let Some(so_far @ 1..) = restarts.as_u64() {
                *restarts = (so_far + 1).into();
            }
        });
    }
}

/// A helper pod prints what the probe finds on the volume with the same ordinal.
fn of_helper_pods(cluster: &Cluster) -> Reply {
    let mut output = String::new();
    for file in cluster.files("pod.") {
        let Some((_, ordinal)) = file.split_once("-mqctl-reader-") else { continue };
        let probe = crate::membership::probe(cluster, &format!("prodmq-{ordinal}"));
        for line in probe.unwrap_or_default().split_inclusive('\n') {
            output += &format!("[pod/{}/reader] {line}", &file["pod.".len()..]);
        }
    }
    Reply::success(output)
}

/// A pod's first container logged `said.POD.1`, and the next one `said.POD.2`. Each `--follow`
/// reads one of them.
fn stream(cluster: &Cluster, call: &Call) -> Reply {
    let pod = call.words()[1];
    let Some(log) = cluster.text(&next_log(cluster, pod)) else {
        return Reply::failure(format!("Error from server (NotFound): pods \"{pod}\" not found"));
    };

    if call.has("--follow") {
        cluster.append_to_world(&format!("followed.{pod}"), "\n");
    }
    Reply::success(log)
}

fn next_log(cluster: &Cluster, pod: &str) -> String {
    let followed = cluster.in_world(&format!("followed.{pod}")).unwrap_or_default().len();
    format!("said.{pod}.{}", followed + 1)
}

/// The last container's log never ends. The `followers` file lists the processes that are waiting
/// on it.
pub(crate) fn stay_if_followed(world: &Path, call: &Call, reply: &Reply) {
    let cluster = Cluster::of(world);
    if !call.has("--follow") || reply.code != 0 {
        return;
    }

    let pod = call.words()[1];
    if cluster.has(&format!("said.{pod}.1")) && !cluster.has(&next_log(&cluster, pod)) {
        cluster.append_to_world("followers", &format!("{}\n", std::process::id()));
        std::thread::sleep(Duration::from_secs(600));
    }
}

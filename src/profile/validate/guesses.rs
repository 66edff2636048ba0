//! Suggests the right line for a key that the user has guessed.

/// Keys that users tend to guess for common settings, and what to write instead.
const GUESSES: [(&[&str], &str); 10] = [
    (&["memory", "mem", "ram", "memorylimit", "limits"], "resources: {limits: {memory: 2Gi}}"),
    (&["cpu", "cpus", "cores", "requests"], "resources: {requests: {cpu: 500m}}"),
    (
        &["mqtt", "protocols", "extraplugins", "additionalplugins", "enabledplugins"],
        "plugins: [rabbitmq_mqtt]",
    ),
    (&["stomp"], "plugins: [rabbitmq_stomp]"),
    (&["stream", "streams"], "plugins: [rabbitmq_stream]"),
    (
        &["config", "conf", "rabbitmqconf", "extraconfiguration", "additionalconfig"],
        "configuration: \"KEY = VALUE\"",
    ),
    (&["ssl", "cert", "certificate", "amqps", "tlssecret"], "tls: {secret: NAME}"),
    (&["rabbitmqversion", "appversion"], "version: 4.3.8"),
    (&["disk", "volume", "persistence"], "storage: {size: 20Gi}"),
    (&["nodes", "brokers", "replicacount"], "replicas: 3"),
];

/// The line the user probably meant by an unknown key.
pub(super) fn line_for_guess(key: &str) -> Option<&'static str> {
    let key = key.to_lowercase().replace(['_', '-', '.'], "");
    GUESSES.iter().find(|(keys, _)| keys.contains(&key.as_str())).map(|(_, line)| *line)
}

//! `kubectl config view`, for a single file. The end-to-end tests cover merging and odd syntax.

use std::io::ErrorKind;

use serde_json::{Map, Value};

use crate::{Call, Reply};

pub(crate) fn view(call: &Call) -> Reply {
    let variable = std::env::var("KUBECONFIG").unwrap_or_default();
    let file = call.value_of("--kubeconfig").unwrap_or(&variable);
    let reject =
        |reason| Reply::failure(format!("error: error loading config file {file:?}: {reason}"));

    let text = match std::fs::read_to_string(file) {
        Ok(text) => text,
        Err(error) if error.kind() == ErrorKind::NotFound => return print(Map::new()),
        Err(error) => return reject(format!("read {file}: {}", error.kind())),
    };

    match serde_yaml::from_str::<Map<String, Value>>(&text) {
        Ok(config) => Reply {
            stderr: format!("I0101 00:00:00.0 1 loader.go:1] Config loaded from file:  {file}\n"),
            ..print(config)
        },
        // Some of the real errors quote the file too.
        Err(_) => reject(format!("yaml: line 2: did not find expected key {text:?}")),
    }
}

fn print(mut config: Map<String, Value>) -> Reply {
    config.insert("kind".to_owned(), "Config".into());
    Reply::success(Value::from(config).to_string())
}

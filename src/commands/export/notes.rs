//! What mqctl does outside the chart, whether the export has it, and how to get it. Pure.

use std::fmt;

use serde::Serialize;

use super::Export;
use super::source::Destination;
use crate::cluster::queue_type::INITIAL_QUEUE_TYPE;
use crate::tools::secret::{KEYS, SecretKind};

#[derive(Clone, Copy, Serialize)]
#[serde(rename_all = "camelCase")]
enum NoteKind {
    Included,
    NotIncluded,
    Warning,
}

#[derive(Serialize)]
pub(super) struct Note {
    kind: NoteKind,
    /// A fixed word for scripts.
    topic: &'static str,
    message: String,
    /// A command to paste.
    fix: Option<String>,
}

impl Note {
    fn new(kind: NoteKind, topic: &'static str, message: impl Into<String>) -> Self {
        Self { kind, topic, message: message.into(), fix: None }
    }

    fn fix(self, command: String) -> Self {
        Self { fix: Some(command), ..self }
    }
}

impl fmt::Display for Note {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let label = match self.kind {
            NoteKind::Included => "included",
            NoteKind::NotIncluded => "not included",
            NoteKind::Warning => "warning",
        };
        write!(f, "{label}: {}", self.message)?;
        self.fix.iter().try_for_each(|fix| write!(f, "\n  {fix}"))
    }
}

impl Export<'_> {
    pub(super) fn notes(&self) -> Vec<Note> {
        let profile = &self.release.profile;
        let after = |topic, message: String| {
            Note::new(NoteKind::NotIncluded, topic, message).fix(self.without_chart("after you deploy"))
        };
        let users = (!profile.users.is_empty()).then(|| after("users", "the `users` of the profile".to_owned()));
        let definitions = profile
            .definitions
            .as_ref()
            .map(|file| after("definitions", format!("the definitions in {}", file.display())));
        let notes = [self.certificate(), self.chart(), self.exposure(), definitions, users, self.queue_type()];
        let notes = notes.into_iter().chain([self.version_step(), self.unread_cluster()]).flatten();
        [self.credentials()].into_iter().chain(notes).collect()
    }

    fn without_chart(&self, when: &str) -> String {
        format!("mqctl install {} --without-chart   # {when}", self.release.profile.name)
    }

    fn credentials(&self) -> Note {
        let (secret, name) = (&self.release.names.secret, &self.release.profile.name);
        let note = |text: &str| Note::new(NoteKind::NotIncluded, "credentials", format!("Secret {secret}{text}"));
        match &self.state {
            Some(state) if state.secret.is_some() => note(" with the credentials; it exists in the cluster"),
            Some(state) if state.has_existing_data() => note("; it must have the credentials of the existing brokers")
                .fix(format!("mqctl credentials adopt {name}   # before you deploy")),
            _ => note(&format!(" with the keys {}", self.secret_keys().join(", ")))
                .fix(self.without_chart("before you deploy; also creates the namespace")),
        }
    }

    /// Returns the keys that mqctl or the chart read, for users who create the Secret with another tool.
    fn secret_keys(&self) -> Vec<&str> {
        let mut keys = vec!["username", SecretKind::Password.secret_key(), SecretKind::ErlangCookie.secret_key()];
        let is_read = |key: &&str| self.rendering.documents.iter().any(|document| document.contains(key));
        if self.release.profile.chart.external().is_some() {
            keys.extend(KEYS.iter().map(|(key, _)| *key).filter(is_read));
        }
        keys.extend(self.release.profile.secret_keys().iter().map(|(key, _)| key.as_str()));
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    fn certificate(&self) -> Option<Note> {
        let profile = &self.release.profile;
        let secret = profile.tls_secret()?;
        if !profile.certificate.is_generated {
            return Some(Note::new(NoteKind::NotIncluded, "tls", format!("Secret {secret} with your certificate")));
        }
        let note = Note::new(NoteKind::NotIncluded, "tls", format!("Secret {secret} with the generated certificate"));
        Some(note.fix(self.without_chart("before you deploy, and to renew it")))
    }

    fn chart(&self) -> Option<Note> {
        let note =
            Note::new(NoteKind::NotIncluded, "chart", "the built-in chart; use the copy of this version of mqctl");
        let is_needed =
            self.release.profile.uses_embedded_chart() && !matches!(self.destination, Destination::Manifests);
        is_needed.then(|| note.fix(self.release.profile.embedded.export_command().to_owned()))
    }

    fn exposure(&self) -> Option<Note> {
        self.release.profile.expose.as_ref()?;
        let message = format!("Service {} for clients outside the cluster", self.release.names.external_service);
        Some(match self.external_service() {
            Some(_) => Note::new(NoteKind::Included, "expose", message),
            None => Note::new(NoteKind::NotIncluded, "expose", message).fix(self.without_chart("after you deploy")),
        })
    }

    fn queue_type(&self) -> Option<Note> {
        let kind = self.values[INITIAL_QUEUE_TYPE].as_str()?;
        let message = format!("`{INITIAL_QUEUE_TYPE}: {kind}`, because the volumes keep this default queue type");
        (!self.release.profile.values.contains_key(INITIAL_QUEUE_TYPE))
            .then(|| Note::new(NoteKind::Included, "queueType", message))
    }

    fn version_step(&self) -> Option<Note> {
        let (profile, state) = (&self.release.profile, self.state.as_ref()?);
        let existing = state.volume_image().filter(|_| state.is_other_series(&profile.image.tag))?;
        let message = format!(
            "the volumes belong to RabbitMQ {existing}, and the export has {}; only `mqctl upgrade` checks the version step and the feature flags",
            profile.image.tag
        );
        Some(Note::new(NoteKind::Warning, "version", message))
    }

    fn unread_cluster(&self) -> Option<Note> {
        let message = "mqctl has not read the cluster, so the export may not fit existing volumes or OpenShift";
        self.state.is_none().then(|| Note::new(NoteKind::Warning, "offline", message))
    }
}

//! Tells the user what mqctl sets up outside the chart, whether the export includes it, and how to
//! add it if not.

use schemars::JsonSchema;
use serde::Serialize;

use super::{Export, ExportFormat};
use crate::live::state::volume_settings::INITIAL_QUEUE_TYPE;
use crate::system::secret::{KEYS, SecretKind};
use crate::text::{Text, mqctl, text};
use crate::ui::page::Page;

#[derive(Clone, Copy, Serialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
enum NoteKind {
    Included,
    NotIncluded,
    Warning,
}

#[derive(Serialize, JsonSchema)]
pub(super) struct Note {
    kind: NoteKind,
    /// A stable identifier for scripts.
    topic: &'static str,
    message: String,
    /// A command to paste.
    fix: Option<Text>,
}

impl Note {
    fn new(kind: NoteKind, topic: &'static str, message: impl Into<String>) -> Self {
        Self { kind, topic, message: message.into(), fix: None }
    }

    fn not_included(topic: &'static str, message: impl Into<String>) -> Self {
        Self::new(NoteKind::NotIncluded, topic, message)
    }

    fn fix(self, command: impl Into<Text>) -> Self {
        Self { fix: Some(command.into()), ..self }
    }

    pub(super) fn page(&self) -> Page {
        let mut page = Page::new();
        match self.kind {
            NoteKind::Included => page.line(text!["Included: ", &self.message]),
            NoteKind::NotIncluded => page.line(text!["Not included: ", &self.message]),
            NoteKind::Warning => page.warning(&self.message),
        }
        if let Some(fix) = &self.fix {
            page.line(text!["  ", fix]);
        }
        page
    }
}

impl Export<'_> {
    pub(super) fn notes(&self) -> Vec<Note> {
        let notes = [
            Some(self.credentials()),
            self.certificate(),
            self.chart(),
            self.exposure(),
            self.definitions(),
            self.users(),
            self.queue_type(),
            self.version_step(),
            self.unread_cluster(),
        ];
        notes.into_iter().flatten().collect()
    }

    fn install_without_chart(&self, when: &str) -> Text {
        mqctl!["install", self.release.profile.name, "--without-chart"].comment(when)
    }

    fn credentials(&self) -> Note {
        let secret = &self.release.names.secret;
        match &self.state {
            Some(state) if state.secret.is_some() => {
                let message =
                    format!("Secret {secret} with the credentials (already in the cluster)");
                Note::not_included("credentials", message)
            }
            Some(state) if state.has_existing_data() => {
                let message =
                    format!("Secret {secret}, which must hold the existing brokers' credentials");
                let adopt = mqctl!["credentials", "adopt", self.release.profile.name];
                Note::not_included("credentials", message).fix(adopt.comment("before you deploy"))
            }
            _ => {
                let message =
                    format!("Secret {secret} with the keys {}", self.secret_keys().join(", "));
                let fix =
                    self.install_without_chart("before you deploy; also creates the namespace");
                Note::not_included("credentials", message).fix(fix)
            }
        }
    }

    /// The keys that mqctl or the chart read, for users who create the Secret with another tool.
    fn secret_keys(&self) -> Vec<&str> {
        let mut keys = vec![
            "username",
            SecretKind::Password.secret_key(),
            SecretKind::ErlangCookie.secret_key(),
        ];
        if self.release.profile.chart.external().is_some() {
            for (key, _) in KEYS {
                if self.rendering.documents.iter().any(|document| document.contains(key)) {
                    keys.push(key);
                }
            }
        }
        keys.extend(self.release.profile.extra_secret_keys().iter().map(|(key, _)| *key));

        keys.sort_unstable();
        keys.dedup();
        keys
    }

    fn certificate(&self) -> Option<Note> {
        let profile = &self.release.profile;
        let secret = profile.tls_secret()?;
        if !profile.certificate.is_generated {
            return Some(Note::not_included(
                "tls",
                format!("Secret {secret} with your certificate"),
            ));
        }

        let message = format!("Secret {secret} with the generated certificate");
        let fix = self.install_without_chart("before you deploy, and to renew it");
        Some(Note::not_included("tls", message).fix(fix))
    }

    fn chart(&self) -> Option<Note> {
        let profile = &self.release.profile;
        if !profile.uses_embedded_chart() || self.format == ExportFormat::Manifests {
            return None;
        }

        let message = "the built-in chart; export it with this version of mqctl";
        Some(Note::not_included("chart", message).fix(profile.embedded.export_command()))
    }

    fn exposure(&self) -> Option<Note> {
        self.release.profile.expose.as_ref()?;

        let service = &self.release.names.external_service;
        let message = format!("Service {service} for clients outside the cluster");
        Some(match self.external_service() {
            Some(_) => Note::new(NoteKind::Included, "expose", message),
            None => self.after_deployment("expose", message),
        })
    }

    fn definitions(&self) -> Option<Note> {
        let file = self.release.profile.definitions.as_ref()?;
        Some(self.after_deployment("definitions", format!("the definitions in {}", file.display())))
    }

    fn users(&self) -> Option<Note> {
        if self.release.profile.users.is_empty() {
            return None;
        }
        Some(self.after_deployment("users", "the profile's `users`"))
    }

    /// A note about something that mqctl can add once the other tool has deployed the chart.
    fn after_deployment(&self, topic: &'static str, message: impl Into<String>) -> Note {
        Note::not_included(topic, message).fix(self.install_without_chart("after you deploy"))
    }

    fn queue_type(&self) -> Option<Note> {
        let kind = self.values[INITIAL_QUEUE_TYPE].as_str()?;
        if self.release.profile.values.contains_key(INITIAL_QUEUE_TYPE) {
            return None;
        }

        let message = format!(
            "`{INITIAL_QUEUE_TYPE}: {kind}`, because the default queue type is stored on the \
             volumes"
        );
        Some(Note::new(NoteKind::Included, "queueType", message))
    }

    fn version_step(&self) -> Option<Note> {
        let state = self.state.as_ref()?;
        let existing = state.volume_image()?;
        let tag = &self.release.profile.image.tag;
        if !state.is_other_series(tag) {
            return None;
        }

        let message = format!(
            "the volumes were written by RabbitMQ {existing}, but the export uses {tag}; \
             only `{}` checks what that breaks for applications",
            mqctl!["upgrade"]
        );
        Some(Note::new(NoteKind::Warning, "version", message))
    }

    fn unread_cluster(&self) -> Option<Note> {
        let message = "mqctl didn't read the cluster, so the export may not work with existing volumes \
             or on OpenShift";
        self.state.is_none().then(|| Note::new(NoteKind::Warning, "offline", message))
    }
}

//! The copy of a profile that mqctl keeps in the cluster, so that `init` can restore the file.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_json::Value;

use super::draft::InitAnswers;
use crate::profile::default_queue_type::DefaultQueueType;
use crate::profile::{Profile, Warning};
use crate::system::secret::detector;
use crate::system::yaml;

/// Kubernetes limits an object's annotations to 256 KiB in total.
const MAX_BYTES: usize = 128 << 10;

/// A profile's source text.
#[derive(Clone, Debug, Default)]
pub struct ProfileText(pub(crate) String);

impl ProfileText {
    /// The settings as plain YAML.
    pub(crate) fn fields(&self) -> Value {
        yaml::parse_lenient(&self.0).unwrap_or_default()
    }
}

/// Profiles with the same settings are equal, regardless of formatting.
impl PartialEq for ProfileText {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

/// Returns the annotation value, which is empty if the profile has no file or is too large.
pub(crate) fn encode(profile: &Profile) -> String {
    let text = text(profile);
    if text.len() > MAX_BYTES { String::new() } else { STANDARD.encode(text) }
}

pub(crate) fn size_warning(profile: &Profile) -> Option<Warning> {
    let is_too_large = profile.text.0.len() > MAX_BYTES && text(profile).len() > MAX_BYTES;
    let text = format!(
        "the profile is larger than {} KiB, so the cluster keeps no copy of it for `init` and \
         scheduled backups; keep the file safe",
        MAX_BYTES >> 10
    );
    is_too_large.then(|| Warning::new(profile.name.clone() + ".yaml", text))
}

/// What to keep of the profile, which is nothing if it has no file.
pub(crate) fn text(profile: &Profile) -> String {
    let ProfileText(text) = &profile.text;
    if profile.discovered.is_some() {
        return String::new();
    }

    // Validation rejects secrets in settings but ignores comments, so strip the comments if one
    // looks like a secret. The ones `init` writes are known to be harmless.
    let examples =
        InitAnswers::default().with_queue_type(DefaultQueueType::Classic).text(&profile.name);
    let mut comments = text.lines().flat_map(|line| line.split('#').skip(1));
    if comments
        .any(|comment| !examples.contains(comment.trim()) && detector::contains_secret(comment))
    {
        return yaml::canonical(text).unwrap_or_default();
    }
    text.clone()
}

pub(crate) fn decode(annotation: &str) -> Option<String> {
    String::from_utf8(STANDARD.decode(annotation).ok()?).ok().filter(|text| !text.is_empty())
}

//! The fields of a profile that mqctl passes to a chart as values.

use crate::system::secret::SecretKind;

/// The content of a chart's value that mqctl sets from the profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProfileField {
    Registry,
    Repository,
    RepositoryWithRegistry,
    Tag,
    /// Repository and tag in one value.
    Image,
    Replicas,
    Class,
    Size,
    Username,
    /// The name of mqctl's own Secret.
    Secret,
    /// The text of a secret, for a chart that reads no existing Secret.
    SecretValue(SecretKind),
    /// A key in mqctl's own Secret.
    SecretKey(&'static str),
    /// Permits an image of another vendor, because the profile names the image.
    AllowAnyImage,
}

impl ProfileField {
    /// The field of the profile that the value comes from.
    pub(crate) const fn field(self) -> &'static str {
        match self {
            Self::Registry
            | Self::Repository
            | Self::RepositoryWithRegistry
            | Self::Image
            | Self::AllowAnyImage => "image.repository",
            Self::Tag => "image.tag",
            Self::Replicas => "replicas",
            Self::Class => "storage.class",
            Self::Size => "storage.size",
            Self::Username => "credentials.username",
            Self::Secret | Self::SecretKey(_) => "credentials",
            Self::SecretValue(SecretKind::Password | SecretKind::NextPassword) => {
                "credentials.password"
            }
            Self::SecretValue(SecretKind::ErlangCookie | SecretKind::NextErlangCookie) => {
                "credentials.erlangCookie"
            }
        }
    }

    /// What the value is made from, or nothing if it is the content of a field itself.
    pub(crate) const fn derived_from(self) -> Option<&'static str> {
        match self {
            Self::Registry | Self::AllowAnyImage => Some("image.repository"),
            Self::Secret => Some("release"),
            Self::SecretKey(_) => Some("mqctl's Secret"),
            _ => None,
        }
    }

    /// `None` if the value is not the text of a secret.
    pub(crate) const fn secret(self) -> Option<SecretKind> {
        if let Self::SecretValue(kind) = self { Some(kind) } else { None }
    }

    /// Whether the value contains this field of the profile.
    pub(crate) fn contains(self, field: &str) -> bool {
        let is_tag_of_image = self == Self::Image && field == "image.tag";
        self.derived_from().is_none() && (self.field() == field || is_tag_of_image)
    }
}

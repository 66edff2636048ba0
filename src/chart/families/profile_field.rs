//! The fields of a profile that mqctl passes to a chart as values.

/// The content of a chart's value that mqctl sets from the profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProfileField {
    Registry,
    Repository,
    RepositoryWithRegistry,
    Tag,
    Replicas,
    Class,
    Size,
    Username,
    /// The name of mqctl's own Secret.
    Secret,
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
            | Self::AllowAnyImage => "image.repository",
            Self::Tag => "image.tag",
            Self::Replicas => "replicas",
            Self::Class => "storage.class",
            Self::Size => "storage.size",
            Self::Username => "credentials.username",
            Self::Secret | Self::SecretKey(_) => "credentials",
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
}

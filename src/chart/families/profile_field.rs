//! The profile fields that mqctl passes to a chart as values.

/// What mqctl puts in a chart value that it sets from the profile.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ProfileField {
    Registry,
    Repository,
    Tag,
    Replicas,
    Class,
    Size,
    Username,
    /// The name of mqctl's own Secret.
    Secret,
    /// A key in mqctl's own Secret.
    SecretKey(&'static str),
    /// Allows a third-party image, since the profile chooses the image.
    AllowAnyImage,
}

impl ProfileField {
    /// The profile field that the value comes from.
    pub(crate) const fn field(self) -> &'static str {
        match self {
            Self::Registry | Self::Repository | Self::AllowAnyImage => "image.repository",
            Self::Tag => "image.tag",
            Self::Replicas => "replicas",
            Self::Class => "storage.class",
            Self::Size => "storage.size",
            Self::Username => "credentials.username",
            Self::Secret | Self::SecretKey(_) => "credentials",
        }
    }
}

//! The commands below `mqctl profile`.

pub(crate) mod check;
pub(crate) mod edit;
pub(crate) mod list;
pub(crate) mod schema;

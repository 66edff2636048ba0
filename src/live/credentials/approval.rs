//! Asks the user before mqctl runs a command, or reads local files or variables, on behalf of a
//! file that someone else may have written.
//!
//! An approval is a file in the user's state folder, outside every checkout. Its name is a digest
//! of what was approved, so that any change needs a new one.

use std::path::PathBuf;

use anyhow::Result;

use crate::context::Context;
use crate::error::code::ErrorCode;
use crate::error::{ErrorKind, Failure};
use crate::system::atomic_file::{self, Readers};
use crate::system::digest;
use crate::text::Text;
use crate::ui::output;
use crate::ui::prompt::{self, Interactivity};

/// The approval of one thing on this computer, whether or not it has been given.
pub(crate) struct Approval {
    digest: String,
}

/// What the user is told.
pub(crate) struct Request<'a> {
    /// The line above the listing at a terminal.
    pub(crate) heading: &'a str,
    pub(crate) listing: String,
    pub(crate) question: &'a str,
    /// The line above the listing if mqctl can't ask.
    pub(crate) refusal: &'a str,
    /// How to get to the question.
    pub(crate) hint: Text,
}

impl Approval {
    /// `pieces` are everything that decides what the approved thing does.
    pub(crate) fn of(pieces: impl IntoIterator<Item = impl Into<Vec<u8>>>) -> Self {
        // The length of each piece keeps two lists with the same text apart.
        let mut sized = Vec::new();
        for piece in pieces {
            let piece: Vec<u8> = piece.into();
            sized.push(piece.len().to_le_bytes().to_vec());
            sized.push(piece);
        }
        Self { digest: digest::sha256_prefix(sized.iter().map(Vec::as_slice), 64) }
    }

    #[expect(clippy::disallowed_methods, reason = "door: looks for an approval")]
    pub(crate) fn is_given(&self, context: &Context) -> bool {
        context.globals.allow_commands || self.file(context).is_some_and(|file| file.is_file())
    }

    /// Asks the user, unless the approval has been given.
    ///
    /// # Errors
    /// The user declines, or mqctl runs non-interactively.
    pub(crate) fn require(&self, context: &Context, request: Request<'_>) -> Result<()> {
        if self.is_given(context) {
            return Ok(());
        }

        let Request { heading, listing, question, refusal, hint } = request;
        if context.interactivity == Interactivity::NonInteractive {
            let in_pipeline = "in a pipeline that trusts the profile: --allow-commands, or MQCTL_ALLOW_COMMANDS=1";
            let failure =
                Failure::before_changes(ErrorKind::Usage, format!("{refusal}\n{listing}"));
            return Err(failure.hint(hint).hint(in_pipeline).code(ErrorCode::Consent).into());
        }

        output::print_status_verbatim(&format!("{heading}:\n{listing}"));
        if !prompt::agrees(question)? {
            return Err(Failure::before_changes(ErrorKind::Failed, "it was not approved").into());
        }

        // Without a state folder mqctl asks again next time.
        if let Some(file) = self.file(context) {
            atomic_file::write(&file, &listing, Readers::OwnerOnly)?;
        }
        Ok(())
    }

    fn file(&self, context: &Context) -> Option<PathBuf> {
        Some(context.state_folder().ok()?.join("mqctl/.approved-commands").join(&self.digest))
    }
}

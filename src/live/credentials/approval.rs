//! Asks the user before mqctl runs a command, or reads local files or variables, on behalf of a
//! file that someone else may have written.
//!
//! An approval is a file in the user's state directory, outside any checkout. It's named after a
//! digest of what was approved, so any change requires a new approval.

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

/// An approval on this machine, which may or may not have been granted.
pub(crate) struct Approval {
    digest: String,
}

/// The wording of an approval request.
pub(crate) struct Request<'a> {
    /// The line above the listing when mqctl prompts.
    pub(crate) heading: &'a str,
    pub(crate) listing: String,
    pub(crate) question: &'a str,
    /// The line above the listing when mqctl can't prompt.
    pub(crate) refusal: &'a str,
    /// How to get the prompt.
    pub(crate) hint: Text,
}

impl Approval {
    /// `pieces` must cover everything that affects the behavior being approved.
    pub(crate) fn of(pieces: impl IntoIterator<Item = impl Into<Vec<u8>>>) -> Self {
        // Length prefixes keep ["ab", "c"] and ["a", "bc"] from colliding.
        let mut sized = Vec::new();
        for piece in pieces {
            let piece: Vec<u8> = piece.into();
            sized.push(piece.len().to_le_bytes().to_vec());
            sized.push(piece);
        }
        Self { digest: digest::sha256_prefix(sized.iter().map(Vec::as_slice), 64) }
    }

    #[expect(clippy::disallowed_methods, reason = "I/O boundary: checks for an approval")]
    pub(crate) fn is_given(&self, context: &Context) -> bool {
        context.globals.allow_commands || self.file(context).is_some_and(|file| file.is_file())
    }

    /// Prompts the user unless approval was already granted.
    ///
    /// # Errors
    /// The user declines, or mqctl is running non-interactively.
    pub(crate) fn require(&self, context: &Context, request: Request<'_>) -> Result<()> {
        if self.is_given(context) {
            return Ok(());
        }

        let Request { heading, listing, question, refusal, hint } = request;
        if context.interactivity == Interactivity::NonInteractive {
            let in_pipeline = "in a pipeline that trusts the profile, pass --allow-commands or set \
                 MQCTL_ALLOW_COMMANDS=1";
            let failure =
                Failure::before_changes(ErrorKind::Usage, format!("{refusal}\n{listing}"));
            return Err(failure.hint(hint).hint(in_pipeline).code(ErrorCode::Consent).into());
        }

        output::print_status_verbatim(&format!("{heading}:\n{listing}"));
        if !prompt::confirm(question)? {
            return Err(Failure::before_changes(ErrorKind::Failed, "approval was declined").into());
        }

        // Without a state directory, mqctl asks again next time.
        if let Some(file) = self.file(context) {
            atomic_file::write(&file, &listing, Readers::OwnerOnly)?;
        }
        Ok(())
    }

    fn file(&self, context: &Context) -> Option<PathBuf> {
        Some(context.state_dir().ok()?.join("mqctl/.approved-commands").join(&self.digest))
    }
}

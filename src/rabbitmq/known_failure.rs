//! The failures of mqctl's Erlang code that a caller acts on.
//!
//! A failed call reaches mqctl, and a support bundle, as a line of text. Only this file knows the
//! wording, and its test keeps that in step with the Erlang.

use strum::VariantArray;

#[derive(Clone, Copy, Debug, PartialEq, Eq, VariantArray)]
pub(crate) enum KnownFailure {
    /// The broker responded, but its RabbitMQ version lacks an internal function.
    MissingFunction,
    /// The broker responded, but mqctl doesn't recognize one of its records, tables or files.
    UnknownLayout,
    /// The Erlang VM is up, but RabbitMQ is booting or stopped.
    NotRunning,
    /// The call exceeded its memory limit.
    MemoryLimit,
    /// RabbitMQ 3.10 can't export some runtime parameters.
    UnexportableParameter,
    /// The definitions can't be read or changed until a recreation of queues has ended.
    Recreating,
}

impl KnownFailure {
    pub(crate) fn of(reason: &str) -> Option<Self> {
        Self::VARIANTS.iter().copied().find(|failure| reason.contains(failure.wording()))
    }

    fn wording(self) -> &'static str {
        match self {
            Self::MissingFunction => "lacks the internal function",
            Self::UnknownLayout => "has an unknown layout",
            Self::NotRunning => "the broker is not running",
            Self::MemoryLimit => "Mi of memory",
            Self::UnexportableParameter => "fails on parameters",
            Self::Recreating => "still being recreated",
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn recognizes_the_wording_that_the_broker_uses() {
        for failure in KnownFailure::VARIANTS {
            let source = match failure {
                KnownFailure::MissingFunction | KnownFailure::UnknownLayout => {
                    include_str!("erlang/mqctl_errors.erl")
                }
                KnownFailure::Recreating => include_str!("erlang/mqctl_recreation_record.erl"),
                KnownFailure::MemoryLimit => include_str!("erlang/mqctl_limits.erl"),
                KnownFailure::NotRunning | KnownFailure::UnexportableParameter => {
                    include_str!("erlang/mqctl_definitions.erl")
                }
            };
            assert!(source.contains(failure.wording()), "{failure:?}");
        }
    }
}

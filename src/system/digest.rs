//! SHA-256 hashes, shortened to the number of digits that a comparison needs.

use sha2::{Digest as _, Sha256};

/// Returns the first `digits` hexadecimal digits of the SHA-256 hash of all pieces, joined in this
/// order.
pub(crate) fn sha256_prefix<'a>(
    pieces: impl IntoIterator<Item = &'a [u8]>,
    digits: usize,
) -> String {
    let mut hash = Sha256::new();
    for piece in pieces {
        hash.update(piece);
    }

    let mut text = format!("{:x}", hash.finalize());
    text.truncate(digits);
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_sha256sum() {
        // printf abc | sha256sum
        assert_eq!(sha256_prefix([&b"a"[..], b"bc"], 12), "ba7816bf8f01");
    }
}

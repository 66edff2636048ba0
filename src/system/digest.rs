//! SHA-256 hashing: short digests for comparisons, and checksums for large files.

use sha2::{Digest as _, Sha256};

/// Returns the first `digits` hex digits of the SHA-256 hash of the concatenated pieces.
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

/// Returns the SHA-256 hash of all chunks in hexadecimal, as `sha256sum` prints it.
pub(crate) fn checksum(chunks: impl IntoIterator<Item = Vec<u8>>) -> String {
    hex::encode(chunks.into_iter().fold(Sha256::new(), Sha256::chain_update).finalize())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_sha256sum() {
        // printf abc | sha256sum
        assert_eq!(sha256_prefix([&b"a"[..], b"bc"], 12), "ba7816bf8f01");
        assert_eq!(checksum([b"a".to_vec(), b"bc".to_vec()]), sha256_prefix([&b"abc"[..]], 64));
    }
}

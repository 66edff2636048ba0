//! Measures what a file's aliases stand for, without expanding them.

use std::collections::HashMap;

use saphyr_parser::{Event, Parser};

/// In bytes, roughly as they'd be in memory.
const MAX_EXPANSION: usize = 16 << 20;
const BYTES_PER_NODE: usize = 64;

/// Whether a parser would need far more memory than the size of the text suggests.
pub(super) fn expand_too_far(text: &str) -> bool {
    if !(text.contains('&') && text.contains('*')) {
        return false;
    }

    let mut anchored: HashMap<usize, usize> = HashMap::new();
    // The anchor of each open collection, and the total before it.
    let mut open: Vec<(usize, usize)> = Vec::new();
    let (mut total, mut expansion) = (0, 0);

    for (event, _) in Parser::new_from_str(text).map_while(Result::ok) {
        match event {
            Event::Scalar(scalar, _, anchor, _) => {
                anchored.insert(anchor, BYTES_PER_NODE + scalar.len());
                total += BYTES_PER_NODE + scalar.len();
            }
            Event::SequenceStart(anchor, _) | Event::MappingStart(anchor, _) => {
                open.push((anchor, total));
                total += BYTES_PER_NODE;
            }
            Event::SequenceEnd | Event::MappingEnd => {
                anchored.extend(open.pop().map(|(anchor, before)| (anchor, total - before)));
            }
            Event::Alias(anchor) => {
                // An alias inside its own anchor never ends.
                let size = anchored.get(&anchor).copied().unwrap_or(MAX_EXPANSION);
                total += size;
                expansion += size;
                if expansion >= MAX_EXPANSION {
                    return true;
                }
            }
            _ => {}
        }
    }
    false
}

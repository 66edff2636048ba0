//! Every guarantee in the threat model is backed by a test.

use std::fs;
use std::path::Path;

use crate::program::REPOSITORY;
use crate::shown::Page;

/// The lists below this line contain guarantees.
const GUARANTEES: &str = "mqctl guarantees:\n\n";

/// Each guarantee has at least one comment such as `<!-- test: it/security/plans.rs NAME -->`.
#[test]
fn each_guarantee_names_a_test_that_exists() {
    let page = Page::read("docs/security.md");
    let lists = page.0.split(GUARANTEES).skip(1).filter_map(|rest| rest.split("\n\n").next());
    let guarantees: Vec<&str> = lists.flat_map(|list| list.split("\n- ")).collect();
    assert!(guarantees.len() > 15, "{guarantees:?}");

    for guarantee in guarantees {
        let comments: Vec<&str> = guarantee.split("<!-- test: ").skip(1).collect();
        assert!(!comments.is_empty(), "no test backs: {guarantee}");

        for comment in comments {
            let words: Vec<&str> = comment.split(' ').collect();
            let (file, test) = (words[0], words[1]);
            let source = fs::read_to_string(Path::new(REPOSITORY).join("tests").join(file));
            assert!(source.unwrap_or_default().contains(&format!("fn {test}(")), "{file}: {test}");
        }
    }
}

//! The documentation has no broken links.

use std::path::Path;

use crate::harness::repository_files::files_with_extension;
use crate::program::REPOSITORY;
use crate::shown::Page;

/// Returns the README and all pages in `docs`, relative to the repository.
pub fn all_pages() -> Vec<String> {
    let mut pages = vec!["README.md".to_owned()];
    for path in files_with_extension("docs", "md") {
        pages.push(path.strip_prefix(REPOSITORY).unwrap().display().to_string());
    }
    assert!(pages.len() > 15, "{pages:?}");
    pages
}

fn links(page: &Page) -> impl Iterator<Item = &str> {
    page.0.split("](").skip(1).filter_map(|rest| Some(rest.split_once(')')?.0))
}

fn has_heading(text: &str, anchor: &str) -> bool {
    let mut headings = text.lines().filter(|line| line.starts_with('#'));
    headings.any(|line| {
        let name = line.trim_start_matches(['#', ' ']).to_lowercase().replace(' ', "-");
        name.replace(|c: char| !c.is_alphanumeric() && c != '-', "") == anchor
    })
}

#[test]
fn links_lead_to_files_and_headings() {
    let mut broken = Vec::new();
    for file in all_pages().into_iter().chain([
        "CONTRIBUTING.md".into(),
        "tests/README.md".into(),
        "CHANGELOG.md".into(),
        "SECURITY.md".into(),
        "tests/charts/TRAPS.md".into(),
    ]) {
        let source = Path::new(REPOSITORY).join(&file);
        for link in links(&Page::read(&file)).filter(|link| !link.starts_with("https://")) {
            let (path, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if path.is_empty() { source.clone() } else { source.with_file_name(path) };
            let text = std::fs::read_to_string(&target).unwrap_or_default();
            if !(target.exists() && (anchor.is_empty() || has_heading(&text, anchor))) {
                broken.push(format!("{file}: {link}"));
            }
        }
    }
    assert_eq!(broken, [""; 0]);
}

#[test]
fn index_links_to_every_page() {
    let index = Page::read("docs/SUMMARY.md");
    let is_chapter = |file: &str| file != "README.md" && file != "docs/SUMMARY.md";
    for file in all_pages().iter().filter(|file| is_chapter(file)) {
        assert!(links(&index).any(|link| format!("docs/{link}") == *file), "{file}");
    }
}

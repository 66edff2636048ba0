//! Limits and conventions of the repository. A failed test prints the numbers.

use std::fmt::Write as _;
use std::path::{Path, PathBuf};

use syn::spanned::Spanned as _;
use syn::visit::{self, Visit};

const ROOT: &str = crate::program::REPOSITORY;

/// Returns all files in a folder of the repository, except for build output and Git data.
fn files_below(folder: &str) -> Vec<PathBuf> {
    let mut files = Vec::new();
    let mut folders = vec![Path::new(ROOT).join(folder)];
    while let Some(folder) = folders.pop() {
        for path in std::fs::read_dir(&folder).into_iter().flatten().map(|entry| entry.unwrap().path()) {
            let foreign = [".git", "target"].iter().any(|name| path == Path::new(ROOT).join(name));
            match path.is_dir() {
                true if !foreign => folders.push(path),
                _ if path.is_symlink() || foreign => {}
                _ => files.push(path),
            }
        }
    }
    files.sort();
    files
}

pub fn with_ending(folder: &str, ending: &str) -> Vec<PathBuf> {
    files_below(folder).into_iter().filter(|file| file.extension().is_some_and(|e| e == ending)).collect()
}

/// Returns the path relative to the repository.
fn short(path: &Path) -> String {
    path.strip_prefix(ROOT).unwrap_or(path).display().to_string()
}

/// The length and the name of each function in a file.
#[derive(Default)]
struct Bodies {
    found: Vec<(usize, String)>,
}

impl Bodies {
    /// Counts the lines between the braces, at least one.
    fn note(&mut self, name: &syn::Ident, block: &syn::Block) {
        let lines = block.span().end().line - block.span().start().line;
        self.found.push((lines.saturating_sub(1).max(1), name.to_string()));
    }
}

impl<'ast> Visit<'ast> for Bodies {
    fn visit_item_fn(&mut self, item: &'ast syn::ItemFn) {
        self.note(&item.sig.ident, &item.block);
        visit::visit_item_fn(self, item);
    }

    fn visit_impl_item_fn(&mut self, item: &'ast syn::ImplItemFn) {
        self.note(&item.sig.ident, &item.block);
        visit::visit_impl_item_fn(self, item);
    }

    fn visit_trait_item_fn(&mut self, item: &'ast syn::TraitItemFn) {
        if let Some(block) = &item.default {
            self.note(&item.sig.ident, block);
        }
        visit::visit_trait_item_fn(self, item);
    }
}

/// Returns length and name of each function in `src`, the longest first.
fn functions() -> Vec<(usize, String)> {
    let mut all = Vec::new();
    for file in with_ending("src", "rs") {
        let mut bodies = Bodies::default();
        bodies.visit_file(&syn::parse_file(&std::fs::read_to_string(&file).unwrap()).unwrap());
        all.extend(bodies.found.into_iter().map(|(lines, name)| (lines, format!("{}: {name}", short(&file)))));
    }
    all.sort_by(|a, b| b.cmp(a));
    all
}

#[test]
fn functions_are_short() {
    let all = functions();
    assert!(all.len() > 100, "only {} functions were found: the search is broken", all.len());
    let (median, tenth, longest) = (all[all.len() / 2].0, all[all.len() / 10].0, all[0].0);
    let mut figures =
        format!("{} functions: median {median} lines, 9 of 10 up to {tenth}, longest {longest}", all.len());
    for (lines, name) in all.iter().take(10) {
        write!(figures, "\n  {lines:>3}  {name}").unwrap();
    }
    println!("{figures}");
    assert!(median <= 8 && tenth <= 25 && longest <= 60, "{figures}");
}

/// Returns sources, tests and scripts, but no generated files.
fn written_by_hand() -> Vec<PathBuf> {
    let all = ["src", "tests", "benches", ".ci"].into_iter().flat_map(files_below);
    let endings = [".sum", ".mod", ".snap", "/known_keys.txt"];
    let generated = |file: &PathBuf| endings.iter().any(|ending| file.to_string_lossy().ends_with(ending));
    all.filter(|file| !generated(file)).collect()
}

#[test]
fn files_are_short() {
    let lines = |file: &PathBuf| std::fs::read_to_string(file).map_or(0, |text| text.lines().count());
    let all: Vec<(usize, String)> = written_by_hand().iter().map(|file| (lines(file), short(file))).collect();
    let large: Vec<_> = all.iter().filter(|(lines, _)| *lines > 400).collect();
    assert!(large.is_empty() && all.len() > 60, "of {} files more than 400 lines: {large:?}", all.len());
}

#[test]
fn root_of_src_has_at_most_16_entries() {
    let entries = std::fs::read_dir(format!("{}/src", crate::program::REPOSITORY)).unwrap().count();
    assert!(entries <= 16, "{entries} entries");
}

#[test]
fn file_names_are_specific() {
    let nothing = ["util", "utils", "helper", "helpers", "common", "manager", "misc"];
    let named = |file: &PathBuf| file.file_stem().is_some_and(|stem| nothing.iter().any(|name| stem == *name));
    let all: Vec<String> = written_by_hand().iter().filter(|file| named(file)).map(|file| short(file)).collect();
    assert!(all.is_empty(), "{all:?}");
}

#[test]
fn all_test_files_are_modules() {
    for file in with_ending("tests/it", "rs") {
        let module = if file.ends_with("mod.rs") { file.parent().unwrap() } else { &file };
        let name = module.file_stem().unwrap().to_string_lossy();
        let folder = module.parent().unwrap();
        let parent = folder.join(if folder.ends_with("tests/it") { "main.rs" } else { "mod.rs" });
        let is_listed = std::fs::read_to_string(&parent).unwrap().contains(&format!("mod {name};"));
        assert!(name == "main" || is_listed, "{} does not list {name}", short(&parent));
    }
}

#[test]
fn changelog_contains_this_version() {
    let text = std::fs::read_to_string(Path::new(ROOT).join("CHANGELOG.md")).unwrap();
    let version = env!("CARGO_PKG_VERSION");
    let headings: Vec<&str> = text.lines().filter(|line| line.starts_with("## ")).collect();
    assert!(headings.iter().any(|line| line.contains(version)), "no heading has {version}: {headings:?}");
}

/// Returns words for unfinished work and internal places. They are assembled here, so that this file does not contain
/// them.
fn forbidden() -> Vec<String> {
    let words = [
        ("TO", "DO"),
        ("FIX", "ME"),
        ("XX", "X"),
        ("to", "do!("),
        ("#[ig", "nore"),
        ("crates", ".io"),
        ("pypi", ".org"),
        ("proxy.golang", ".org"),
        ("deb.debian", ".org"),
        ("registry.npmjs", ".org"),
        ("files.python", "hosted.org"),
        ("/wo", "rk/"),
        ("../sha", "red"),
        ("mq", "dev"),
    ];
    words.iter().map(|(head, tail)| format!("{head}{tail}")).collect()
}

/// Returns all texts of the repository except for files that Cargo and Go generate.
fn texts() -> Vec<(String, String)> {
    let written = |file: &PathBuf| !["Cargo.lock", "go.sum", "go.mod"].iter().any(|name| file.ends_with(name));
    let read = |file: PathBuf| Some((short(&file), std::fs::read_to_string(&file).ok()?));
    files_below("").into_iter().filter(written).filter_map(read).collect()
}

#[test]
fn contains_no_forbidden_words() {
    let words = forbidden();
    let mut found = Vec::new();
    for (file, text) in texts() {
        for (number, line) in text.lines().enumerate() {
            // The six letters of a template for mktemp are no word.
            let line = line.replace(&"X".repeat(6), "");
            let word = words.iter().find(|word| line.contains(word.as_str()));
            found.extend(word.map(|word| format!("{file}:{}: {word}", number + 1)));
        }
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn each_dependency_has_a_comment() {
    let manifest = std::fs::read_to_string(Path::new(ROOT).join("Cargo.toml")).unwrap();
    let lines: Vec<&str> = manifest.lines().collect();
    let mut section = "";
    let mut seen = 0;
    for (number, line) in lines.iter().enumerate() {
        if line.starts_with('[') {
            section = line;
        }
        if section.ends_with("dependencies]") && line.contains(" = ") && !line.starts_with(['#', '[']) {
            seen += 1;
            let above = lines[number - 1].starts_with("# ");
            assert!(above || line.contains(" # "), "no reason for: {line}");
        }
    }
    assert!(seen > 20, "only {seen} dependencies were found: the search is broken");
}

/// The user may have another current context than the run that printed the command.
#[test]
fn suggested_commands_name_their_cluster() {
    for file in with_ending("src", "rs").iter().filter(|file| !file.ends_with("tools/target.rs")) {
        let text = std::fs::read_to_string(file).unwrap();
        for literal in ["kubectl --namespace", "helm --namespace"] {
            assert!(!text.contains(literal), "{}: `{literal}`: take `Target::kubectl` or `Target::helm`", short(file));
        }
    }
}

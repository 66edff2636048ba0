//! Import rules: a layer may only use the layers below it, an operation or a part of the
//! diagnosis may only use those listed after it, and commands may not use each other. No two
//! files may import each other.

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::sync::LazyLock;

use syn::visit::{self, Visit};

use crate::harness::repository_files::files_with_extension;
use crate::program;

/// The path of a module or item, from the crate root.
type CratePath = Vec<String>;

fn read(file: &str) -> String {
    std::fs::read_to_string(Path::new(program::REPOSITORY).join(file)).unwrap()
}

/// Collects what one file imports.
struct Imports {
    module: CratePath,
    found: Vec<CratePath>,
}

impl Imports {
    /// Ignores paths into other crates and into the module's own children.
    fn add(&mut self, path: &[String]) {
        let levels_up = path.iter().take_while(|segment| *segment == "super").count();
        if levels_up > 0 {
            let ancestor = &self.module[..self.module.len() - levels_up];
            self.found.push([ancestor, &path[levels_up..]].concat());
        } else if path[0] == "crate" {
            self.found.push(path[1..].to_vec());
        }
    }

    fn add_tree(&mut self, prefix: &[String], tree: &syn::UseTree) {
        let with = |segment: &syn::Ident| [prefix, &[segment.to_string()]].concat();
        match tree {
            syn::UseTree::Path(path) => self.add_tree(&with(&path.ident), &path.tree),
            syn::UseTree::Name(name) => self.add(&with(&name.ident)),
            syn::UseTree::Rename(rename) => self.add(&with(&rename.ident)),
            syn::UseTree::Glob(_) => self.add(prefix),
            syn::UseTree::Group(group) => {
                group.items.iter().for_each(|tree| self.add_tree(prefix, tree));
            }
        }
    }
}

impl<'ast> Visit<'ast> for Imports {
    fn visit_item_mod(&mut self, module: &'ast syn::ItemMod) {
        // Tests may use everything.
        if module.ident != "tests" {
            self.module.push(module.ident.to_string());
            visit::visit_item_mod(self, module);
            self.module.pop();
        }
    }

    fn visit_item_use(&mut self, item: &'ast syn::ItemUse) {
        self.add_tree(&[], &item.tree);
    }

    fn visit_path(&mut self, path: &'ast syn::Path) {
        let segments: CratePath = path.segments.iter().map(|it| it.ident.to_string()).collect();
        self.add(&segments);
        visit::visit_path(self, path);
    }
}

static IMPORTS: LazyLock<Vec<(CratePath, CratePath)>> =
    LazyLock::new(|| imports_in(&Path::new(program::REPOSITORY).join("src"), &[]));

/// Every import under `dir`, as the importing module and the imported path.
fn imports_in(dir: &Path, parent: &[String]) -> Vec<(CratePath, CratePath)> {
    let mut all = Vec::new();
    for entry in std::fs::read_dir(dir).unwrap() {
        let path = entry.unwrap().path();
        let module = match path.file_stem().unwrap().to_str().unwrap() {
            "tests" => continue,
            "mod" => parent.to_vec(),
            name => [parent, &[name.to_owned()]].concat(),
        };

        if path.is_dir() {
            all.extend(imports_in(&path, &module));
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            let mut imports = Imports { module: module.clone(), found: Vec::new() };
            imports.visit_file(&syn::parse_file(&std::fs::read_to_string(path).unwrap()).unwrap());
            all.extend(imports.found.into_iter().map(|imported| (module.clone(), imported)));
        }
    }
    all
}

/// The imports between the children of `parent` that `is_allowed(importer, imported)` rejects.
fn violations(parent: &[&str], is_allowed: impl Fn(&str, &str) -> bool) -> Vec<String> {
    let child_of = |path: &CratePath| {
        let (ancestors, rest) = path.split_at_checked(parent.len())?;
        if ancestors == parent { rest.first().cloned() } else { None }
    };

    let mut found = Vec::new();
    let mut checked = 0;
    for (module, imported) in &*IMPORTS {
        let (Some(from), Some(to)) = (child_of(module), child_of(imported)) else { continue };
        checked += 1;
        if from != to && !is_allowed(&from, &to) {
            found.push(format!("{} imports {}", module.join("::"), imported.join("::")));
        }
    }
    assert!(checked > 0, "found no imports in {parent:?}");
    found
}

/// Whether both names are listed, in this order.
fn precedes(list: &[&str], first: &str, second: &str) -> bool {
    list.iter().skip_while(|name| **name != first).any(|name| *name == second)
}

/// The modules that a file's own documentation lists.
fn listed_modules(source: &str) -> Vec<&str> {
    let rows = source.lines().filter_map(|line| line.strip_prefix("//! - `"));
    let names = rows.map(|row| row.split('`').next().unwrap());
    names.map(|name| name.trim_end_matches('/').trim_end_matches(".rs")).collect()
}

/// The modules that have a file of their own.
fn file_modules() -> BTreeSet<CratePath> {
    let src = Path::new(program::REPOSITORY).join("src");

    let mut modules = BTreeSet::new();
    for file in files_with_extension("src", "rs") {
        let path = file.strip_prefix(&src).unwrap().with_extension("");
        let segments = path.iter().map(|segment| segment.to_str().unwrap().to_owned());
        modules.insert(segments.filter(|segment| segment != "mod").collect());
    }
    modules
}

/// The files that each file imports from.
type Graph<'a> = BTreeMap<&'a [String], BTreeSet<&'a [String]>>;

/// Leaves out the imports between a `mod.rs` and the files below it.
fn imports_between(files: &BTreeSet<CratePath>) -> Graph<'_> {
    let mut graph = Graph::new();
    for (module, imported) in &*IMPORTS {
        let mut prefixes = (1..=imported.len()).rev().map(|length| &imported[..length]);
        let Some(file) = prefixes.find(|prefix| files.contains(*prefix)) else { continue };

        if !file.starts_with(module) && !module.starts_with(file) {
            graph.entry(module.as_slice()).or_default().insert(file);
        }
    }
    graph
}

fn imports_itself(graph: &Graph<'_>, start: &[String]) -> bool {
    let mut seen = BTreeSet::new();
    let mut pending = vec![start];
    while let Some(file) = pending.pop() {
        for &imported in graph.get(file).into_iter().flatten() {
            if seen.insert(imported) {
                pending.push(imported);
            }
        }
    }
    seen.contains(start)
}

#[test]
fn layers_import_only_from_lower_layers() {
    let source = read("src/lib.rs");
    let layers = listed_modules(&source);

    assert_eq!(violations(&[], |from, to| from == "lib" || precedes(&layers, from, to)), [""; 0]);
}

#[test]
fn modules_import_only_from_those_listed_after_them() {
    for directory in ["operations", "diagnosis", "diagnosis/doctor", "diagnosis/doctor/fixes"] {
        let source = read(&format!("src/{directory}/mod.rs"));
        let modules = listed_modules(&source);

        let parent: Vec<&str> = directory.split('/').collect();
        assert_eq!(violations(&parent, |from, to| precedes(&modules, from, to)), [""; 0]);
    }
}

#[test]
fn no_two_files_import_each_other() {
    let files = file_modules();
    let graph = imports_between(&files);
    assert!(!graph.is_empty(), "found no imports");

    let in_cycles = files.iter().filter(|file| imports_itself(&graph, file));
    let names: Vec<String> = in_cycles.map(|file| file.join("::")).collect();
    assert_eq!(names, [""; 0], "these modules are part of an import cycle");
}

#[test]
fn no_command_imports_another_command() {
    assert_eq!(violations(&["commands"], |_, to| to == "options"), [""; 0]);
}

//! Finds out which top-level modules of a crate use each other.
//!
//! Each path that starts with `crate` or `super` counts, in a `use` or elsewhere. A name that the crate's root imports counts for
//! the module from which it comes. The root itself is not a module in this sense, and neither are tests.

use std::collections::BTreeMap;
use std::path::Path;

use crate::repository;
use crate::tokens::{self, Token, is_in_word, item_length, starts_with};

/// For each top-level module, the others that it uses, each with the file and line of the first use.
pub type Imports = BTreeMap<String, BTreeMap<String, String>>;

/// The imports within the crate in `folder`: those of its library, or else those of its program.
pub fn of_crate(folder: &str) -> Imports {
    of_sources(folder, &|file| std::fs::read_to_string(repository::root().join(file)).ok())
}

/// Like [`of_crate`], with the files that `read` returns.
pub fn of_sources(folder: &str, read: &dyn Fn(&Path) -> Option<String>) -> Imports {
    let sources = Path::new(folder).join("src");
    let mut walk = Walk { sources: &sources, read, module_of: BTreeMap::new(), mentions: Vec::new() };
    walk.file(&[], ["lib.rs", "main.rs"].map(String::from));
    let mut imports = Imports::new();
    for Mention { module, name, location } in walk.mentions {
        assert!(name != "*", "{location}: a glob hides which modules this one uses; import the names");
        // A name that the root does not list comes from the root's glob, if there is one.
        let origin = walk.module_of.get(&name).or_else(|| walk.module_of.get("*"));
        if let Some(used) = origin.filter(|used| **used != module) {
            imports.entry(module).or_default().entry(used.clone()).or_insert(location);
        }
    }
    imports
}

/// A walk through the files of a crate, along their `mod` declarations.
struct Walk<'a> {
    sources: &'a Path,
    read: &'a dyn Fn(&Path) -> Option<String>,
    /// The origin of each name that the root declares as a module, or imports.
    module_of: BTreeMap<String, String>,
    mentions: Vec<Mention>,
}

/// A top-level module's mention of a name in the root.
struct Mention {
    module: String,
    name: String,
    location: String,
}

impl Walk<'_> {
    fn file(&mut self, module: &[&str], candidates: [String; 2]) {
        let files = candidates.map(|name| self.sources.join(name));
        let found = files.iter().find_map(|file| Some((file, (self.read)(file)?)));
        let (file, source) = found.unwrap_or_else(|| panic!("none of {files:?} exists"));
        self.items(module, file, &tokens::of_production_code(&source));
    }

    fn items(&mut self, module: &[&str], file: &Path, mut rest: &[Token<'_>]) {
        while let [first, second, ..] = rest {
            match first.text {
                "mod" if second.text.starts_with(is_in_word) => {
                    let (declaration, after) = rest.split_at(item_length(rest));
                    self.module(&[module, &[second.text]].concat(), file, &declaration[2..]);
                    rest = after;
                }
                // `pub(in crate::module)` uses nothing.
                "(" if second.text == "in" => rest = &rest[3..],
                "use" if module.is_empty() => {
                    rest = &rest[1..];
                    take_paths(&mut rest, Vec::new()).iter().for_each(|path| self.import_into_root(file, path));
                }
                "crate" | "super" if second.text == "::" => {
                    let paths = take_paths(&mut rest, Vec::new());
                    self.mentions.extend(paths.iter().filter_map(|path| mention(module, file, path)));
                }
                _ => rest = &rest[1..],
            }
        }
    }

    fn module(&mut self, module: &[&str], file: &Path, body: &[Token<'_>]) {
        self.module_of.insert(module[0].to_owned(), module[0].to_owned());
        if starts_with(body, &[";"]) {
            self.file(module, [".rs", "/mod.rs"].map(|ending| module.join("/") + ending));
        } else {
            self.items(module, file, body);
        }
    }

    fn import_into_root(&mut self, file: &Path, path: &[Token<'_>]) {
        let segments: Vec<_> = path.iter().filter(|segment| !["crate", "self"].contains(&segment.text)).collect();
        if let [origin, .., name] = segments[..] {
            let is_second_glob = name.text == "*" && self.module_of.contains_key("*");
            assert!(
                !is_second_glob,
                "{}:{}: a second glob hides where names come from; list them",
                file.display(),
                name.line
            );
            self.module_of.entry(name.text.to_owned()).or_insert_with(|| origin.text.to_owned());
        }
    }
}

/// The name in the root that `path` mentions, unless the path stays within its top-level module.
fn mention(module: &[&str], file: &Path, path: &[Token<'_>]) -> Option<Mention> {
    let steps_up = path.iter().take_while(|segment| ["crate", "super"].contains(&segment.text)).count();
    let name = path.get(steps_up).filter(|_| path[0].text == "crate" || steps_up == module.len())?;
    let location = format!("{}:{}", file.display(), name.line);
    Some(Mention { module: (*module.first()?).to_owned(), name: name.text.to_owned(), location })
}

/// Takes a path or a tree of paths from `rest`, and returns each path after `prefix`. A name after `as` is a last segment.
fn take_paths<'a>(rest: &mut &[Token<'a>], mut prefix: Vec<Token<'a>>) -> Vec<Vec<Token<'a>>> {
    if take(rest, "{") {
        let mut paths = Vec::new();
        while !rest.is_empty() && !take(rest, "}") {
            paths.extend(take_paths(rest, prefix.clone()));
            take(rest, ",");
        }
        return paths;
    }
    prefix.extend(rest.split_off_first());
    if take(rest, "::") {
        return take_paths(rest, prefix);
    }
    // In a cast, another path may follow.
    if take(rest, "as") && !starts_with(&rest[1..], &["::"]) {
        prefix.extend(rest.split_off_first());
    }
    vec![prefix]
}

fn take(rest: &mut &[Token<'_>], text: &str) -> bool {
    starts_with(rest, &[text]) && rest.split_off_first().is_some()
}

/// The modules that `a` uses, if its file and that of `a::inner` have these texts.
fn used_by(outer: &str, inner: &str) -> Vec<String> {
    let read = |file: &Path| match file.to_str()? {
        "src/lib.rs" => Some("mod a; mod b {} mod c {} pub use self::{b::B, c::{d::D as Renamed}}; fn own() {}".into()),
        "src/a/mod.rs" => Some(format!("mod inner; {outer}")),
        "src/a/inner.rs" => Some(inner.into()),
        _ => None,
    };
    of_sources("", &read).remove("a").unwrap_or_default().into_keys().collect()
}

#[test]
fn each_form_of_a_path_counts() {
    for (outer, inner, expected) in [
        ("use crate::b::B;", "", "b"),
        ("use crate::{\n b::{self, B as Other},\n c,\n};", "", "b c"),
        ("fn f() { crate::b::f::<super::c::C>() }", "", "b c"),
        ("const N: u8 = crate::b::N as crate::c::Byte;", "", "b c"),
        ("use crate::{B, Renamed};", "", "b c"),
        ("", "use super::super::b; use super::c;", "b"),
        ("mod inline { use super::b; } use super::c;", "", "c"),
    ] {
        assert_eq!(used_by(outer, inner).join(" "), expected, "{outer} {inner}");
    }
}

#[test]
fn tests_comments_and_items_of_the_root_do_not_count() {
    let outer = "/// [`crate::b`]\n pub(crate) use crate::{a::A, own}; #[cfg(test)] mod tests;";
    assert!(used_by(outer, "#[cfg(test)] mod tests { use crate::c; }").is_empty());
}

#[test]
#[should_panic = "src/a/mod.rs:1: a glob hides"]
fn a_glob_of_the_root_is_refused() {
    used_by("use super::*;", "");
}

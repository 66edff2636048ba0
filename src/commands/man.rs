//! `mqctl man [DIR]`

use std::path::Path;

use anyhow::{Context as _, Result};
use clap::Command;
use clap_mangen::Man;
use serde_json::json;

use crate::cli::{self, Manual};
use crate::context::Context;
use crate::error::exit_code::ExitCode;
use crate::terminal::output;

pub(crate) fn run(args: &Manual, context: &Context) -> Result<ExitCode> {
    let Some(folder) = &args.folder else {
        output::print_verbatim(rendered(&page(cli::command()))?.trim_end());
        return Ok(ExitCode::Success);
    };
    let pages = pages(cli::command());
    if !context.globals.dry_run {
        write(&pages, folder).with_context(|| format!("cannot write manual pages into `{}`", folder.display()))?;
    }
    let names: Vec<String> = pages.iter().map(Man::get_filename).collect();
    if context.json() {
        let written = json!({
            "apiVersion": "mqctl/v1", "kind": "Manual", "path": folder, "written": !context.globals.dry_run, "pages": names,
        });
        output::print_result(&output::to_json_text(&written));
    } else {
        let verb = if context.globals.dry_run { "would be written" } else { "written" };
        output::print_result(&format!(
            "{} manual pages {verb} to {}: {}",
            names.len(),
            folder.display(),
            names.join(", ")
        ));
    }
    Ok(ExitCode::Success)
}

/// Returns the page of the program, and one for each command.
fn pages(command: Command) -> Vec<Man> {
    let mut pages = Vec::new();
    collect(command, &mut pages);
    pages
}

fn collect(command: Command, pages: &mut Vec<Man>) {
    let inner: Vec<Command> = command.get_subcommands().cloned().collect();
    pages.push(page(command));
    for command in inner {
        collect(command, pages);
    }
}

/// Creates a page. Its footer names the program instead of the command.
fn page(command: Command) -> Man {
    Man::new(command).source(concat!("mqctl ", env!("CARGO_PKG_VERSION")))
}

fn rendered(page: &Man) -> Result<String> {
    let mut text = Vec::new();
    page.render(&mut text)?;
    Ok(String::from_utf8(text)?)
}

#[expect(clippy::disallowed_methods, reason = "door: writes the manual pages, which hold no secret")]
fn write(pages: &[Man], folder: &Path) -> Result<()> {
    fs_err::create_dir_all(folder)?;
    for page in pages {
        fs_err::write(folder.join(page.get_filename()), rendered(page)?)?;
    }
    Ok(())
}

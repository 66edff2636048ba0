//! Stops the build on Windows with one clear message instead of a screen of compiler errors.

#[expect(clippy::disallowed_methods, reason = "Cargo describes the target in variables")]
fn main() {
    println!("cargo::rerun-if-env-changed=CARGO_CFG_UNIX");
    if std::env::var_os("CARGO_CFG_UNIX").is_none() {
        println!("cargo::error=mqctl needs Linux or macOS. On Windows, build and run it in WSL.");
    }
}

//! The `mqctl` binary.

fn main() -> std::process::ExitCode {
    mqctl::main()
}

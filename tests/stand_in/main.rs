//! Plays helm or kubectl, whichever name it was started under.

fn main() -> std::process::ExitCode {
    stand_in::run()
}

//! The program `synod`, with the built-in adapters.

fn main() -> std::process::ExitCode {
    synod::main(&synod::kits())
}

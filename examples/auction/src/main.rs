//! The program `synod`, with auctions beside the built-in adapters.

fn main() -> std::process::ExitCode {
    let mut kits = synod::kits();
    kits.push(synod_auction::kit());
    synod::main(&kits)
}
